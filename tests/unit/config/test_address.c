/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how listen addresses are parsed: the result, whether other hosts can reach them, and
 * invalid ones.
 */

#include "daemon/config/address.h"

#include <arpa/inet.h>
#include <check.h>
#include <string.h>

Suite *test_address_suite(void);

static const struct address_row {
    const char *text;
    int family;
    const char *place; /* the host or the path */
    int port;
    bool is_private;
} addresses[] = {
    {"127.0.0.1:9477", AF_INET, "127.0.0.1", 9477, true},
    {"127.9.9.9:1", AF_INET, "127.9.9.9", 1, true},
    {"0.0.0.0:65535", AF_INET, "0.0.0.0", 65535, false},
    {"10.0.0.1:80", AF_INET, "10.0.0.1", 80, false},
    {"localhost:9477", AF_INET, "127.0.0.1", 9477, true},
    {"LocalHost:80", AF_INET, "127.0.0.1", 80, true},
    {":9477", AF_INET6, "::", 9477, false},
    {"[::1]:9477", AF_INET6, "::1", 9477, true},
    {"[::]:9477", AF_INET6, "::", 9477, false},
    {"[fe80::2]:9477", AF_INET6, "fe80::2", 9477, false},
    {"unix:///run/rlockd/metrics.sock", AF_UNIX, "/run/rlockd/metrics.sock", 0, true},
};

START_TEST(addresses_are_taken_apart)
{
    const struct address_row *row = &addresses[_i];
    struct address address;
    char place[sizeof(address.local.sun_path)] = "";
    ck_assert_msg(address_parse(row->text, &address) == 0, "refused: %s", row->text);
    ck_assert_int_eq(address.any.sa_family, row->family);
    ck_assert(address_is_private(&address) == row->is_private);
    if (row->family == AF_UNIX) {
        ck_assert_str_eq(address.local.sun_path, row->place);
        return;
    }
    const void *host = row->family == AF_INET ? (const void *)&address.v4.sin_addr
                                              : (const void *)&address.v6.sin6_addr;
    ck_assert_ptr_nonnull(inet_ntop(row->family, host, place, sizeof(place)));
    ck_assert_str_eq(place, row->place);
    ck_assert_int_eq(ntohs(row->family == AF_INET ? address.v4.sin_port : address.v6.sin6_port),
                     row->port);
}
END_TEST

START_TEST(what_is_no_address)
{
    static const char *const texts[] = {
        "",
        ":",
        ":0",
        ":65536",
        ":9477/metrics",
        "localhost",
        "localhost.example:80",
        "127.0.0.1",
        "127.0.0.1:",
        "127.0.0.1:0",
        "9477",
        "127.1:9477",
        "127.0.0.1:65536",
        "web1:80",
        "127.0.0.1:9477/metrics",
        "::1:9477",
        "[::1]",
        "[::1:9477",
        "[]:9477",
        "http://127.0.0.1:9477",
        "unix://run",
        "unix:///",
        "unix:/run/x",
        "127.0.0.1:+80",
        "[127.0.0.1]:80",
    };
    struct address address;
    char path[8 + sizeof(address.local.sun_path)] = "unix:///";
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        ck_assert_msg(address_parse(texts[i], &address) == ADDRESS_E_BAD, "%s", texts[i]);
    }
    memset(path + 8, 'x', sizeof(path) - 9); /* a byte more than a socket's path may have */
    ck_assert_int_eq(address_parse(path, &address), ADDRESS_E_BAD);
    path[sizeof(path) - 2] = '\0';
    ck_assert_int_eq(address_parse(path, &address), 0);
}
END_TEST

Suite *test_address_suite(void)
{
    Suite *suite = suite_create("address");
    TCase *tcase = tcase_create("address");
    tcase_add_loop_test(tcase, addresses_are_taken_apart, 0,
                        sizeof(addresses) / sizeof(addresses[0]));
    tcase_add_test(tcase, what_is_no_address);
    suite_add_tcase(suite, tcase);
    return suite;
}
