/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests one side of a TLS connection without a socket, against OpenSSL as the server. The test
 * carries all bytes by hand, so they can come one at a time, or not at all.
 */

#include "daemon/redis/connection/tls.h"
#include "tests/lib/real/authority.h"

#include <check.h>
#include <openssl/ssl.h>
#include <string.h>

Suite *test_tls_records_suite(void);

enum { RECORDS_HOUR_S = 3600 };

static struct authority *authority;
static SSL_CTX *client_context, *server_context;
static SSL *server;
static struct tls *tls;
static struct buf plain;
static size_t step; /* so many bytes at a time */
static char heard[65536];
static size_t heard_len;
static bool is_broken;

static void records_open(void)
{
    struct certificate cert;
    authority = authority_new();
    authority_issue(authority, "DNS:redis.example.net", RECORDS_HOUR_S, &cert);
    client_context = SSL_CTX_new(TLS_client_method());
    server_context = SSL_CTX_new(TLS_server_method());
    ck_assert_int_eq(SSL_CTX_load_verify_locations(client_context, authority_path(authority), NULL),
                     1);
    ck_assert_int_eq(SSL_CTX_use_certificate_chain_file(server_context, cert.cert_path), 1);
    ck_assert_int_eq(SSL_CTX_use_PrivateKey_file(server_context, cert.key_path, SSL_FILETYPE_PEM),
                     1);
    server = SSL_new(server_context);
    SSL_set_bio(server, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_accept_state(server);
    tls = tls_new(client_context, "redis.example.net");
    buf_init(&plain);
    step = 1;
}

static void records_close(void)
{
    tls_free(tls);
    buf_deinit(&plain);
    SSL_free(server);
    SSL_CTX_free(client_context);
    SSL_CTX_free(server_context);
    authority_free(authority);
}

static void records_hear(const char *bytes, size_t len)
{
    ssize_t n_read;
    tls_feed(tls, bytes, len);
    while ((n_read = tls_read(tls, heard + heard_len, sizeof(heard) - heard_len)) > 0) {
        heard_len += (size_t)n_read;
    }
    is_broken = n_read < 0;
}

/* Carries bytes between the client and the server until both are silent. Returns how many the
 * client has written. */
static size_t records_exchange(void)
{
    char bytes[65536];
    size_t n_written = 0;
    bool is_more = true;
    while (is_more && !is_broken) {
        struct buf *sealed = tls_seal(tls, &plain);
        n_written += sealed->len;
        is_more = sealed->len > 0;
        ck_assert_ptr_null(memmem(buf_bytes(sealed), sealed->len, "geheim", 6));
        if (is_more) {
            BIO_write(SSL_get_rbio(server), buf_bytes(sealed), (int)sealed->len);
        }
        buf_clear(sealed);
        if (!SSL_is_init_finished(server)) {
            (void)SSL_do_handshake(server);
        }
        int len = BIO_read(SSL_get_wbio(server), bytes, sizeof(bytes));
        for (size_t i = 0; len > 0 && i < (size_t)len && !is_broken; i += step) {
            records_hear(bytes + i, (size_t)len - i < step ? (size_t)len - i : step);
        }
        is_more = is_more || len > 0;
    }
    return n_written;
}

static void records_expect_at_server(const char *text)
{
    char got[64] = "";
    ck_assert_int_eq(SSL_read(server, got, sizeof(got) - 1), (int)strlen(text));
    ck_assert_str_eq(got, text);
}

#define LONG_NAME "my-release-redis-node-0.my-release-redis-headless.default.svc.cluster.local"

/* OpenSSL 4 refuses to check some of these names. */
static const char *const names[][2] = {
    {"redis.example.net.", ""},
    {LONG_NAME, "the server's certificate is not for " LONG_NAME "; see [tls] server_name"},
    {"a..b/c", "the server's certificate is not for a..b/c; see [tls] server_name"},
    {".", "the server's certificate is not for .; see [tls] server_name"},
};

START_TEST(test_name_of_the_server)
{
    tls_free(tls);
    tls = tls_new(client_context, names[_i][0]);
    (void)records_exchange();
    ck_assert_str_eq(tls_fault(tls), names[_i][1]);
    ck_assert_int_eq(tls_is_up(tls), names[_i][1][0] == '\0');
}
END_TEST

/* Data that is written before the end of the handshake is sent after it. */
START_TEST(test_byte_by_byte)
{
    ck_assert_int_eq(SSL_set_min_proto_version(server, TLS1_2_VERSION), 1);
    ck_assert_int_eq(SSL_set_max_proto_version(server, _i == 0 ? TLS1_2_VERSION : TLS1_3_VERSION),
                     1);
    buf_append(&plain, "AUTH geheim", 11);
    ck_assert_str_eq(tls_hint(tls), "; the port might not use TLS");
    records_exchange();
    ck_assert(tls_is_up(tls));
    ck_assert_str_eq(tls_hint(tls), "");
    ck_assert_uint_eq(plain.len, 0);
    records_expect_at_server("AUTH geheim");
    ck_assert_int_eq(SSL_write(server, "+OK\r\n", 5), 5);
    ck_assert_int_eq(SSL_write(server, "+PONG\r\n", 7), 7);
    records_exchange();
    ck_assert_uint_eq(heard_len, 12);
    ck_assert_int_eq(memcmp(heard, "+OK\r\n+PONG\r\n", 12), 0);
}
END_TEST

/* Data of one or many records in both directions. */
START_TEST(test_large)
{
    static char text[50000];
    memset(text, 'x', sizeof(text));
    step = 10000;
    records_exchange();
    ck_assert_int_eq(SSL_write(server, text, sizeof(text)), sizeof(text));
    buf_append(&plain, text, sizeof(text));
    ck_assert_uint_gt(records_exchange(), sizeof(text));
    ck_assert_uint_eq(heard_len, sizeof(text));
    ck_assert_int_eq(memcmp(heard, text, sizeof(text)), 0);
    for (size_t n_read = 0, more; n_read < sizeof(text); n_read += more) {
        ck_assert_int_eq(SSL_read_ex(server, text, sizeof(text), &more), 1);
    }
}
END_TEST

/* The server changes its key in the middle, and the client must answer, although it has nothing to
 * send. */
START_TEST(test_key_update)
{
    records_exchange();
    ck_assert_int_eq(SSL_key_update(server, SSL_KEY_UPDATE_REQUESTED), 1);
    ck_assert_int_eq(SSL_write(server, "+OK\r\n", 5), 5);
    buf_append(&plain, "PING", 4);
    records_exchange();
    ck_assert_uint_eq(heard_len, 5);
    ck_assert(!tls_is_due(tls));
    records_expect_at_server("PING");
    buf_append(&plain, "PING", 4);
    records_exchange();
    records_expect_at_server("PING");
}
END_TEST

START_TEST(test_close)
{
    records_exchange();
    ck_assert_int_eq(SSL_write(server, "-ERR\r\n", 6), 6);
    (void)SSL_shutdown(server);
    step = 1000;
    records_exchange();
    ck_assert_uint_eq(heard_len, 6); /* its last words */
    ck_assert(is_broken);
    ck_assert_str_eq(tls_fault(tls), "Redis closed the connection");
}
END_TEST

/* An invalid answer, and one that was changed on its way. */
START_TEST(test_nonsense)
{
    char bytes[64];
    if (_i == 0) {
        (void)tls_seal(tls, &plain);
        records_hear("-ERR unknown command\r\n", 22);
        ck_assert_str_eq(tls_fault(tls), "the port does not use TLS");
    } else {
        records_exchange();
        ck_assert_int_eq(SSL_write(server, "+OK\r\n", 5), 5);
        int len = BIO_read(SSL_get_wbio(server), bytes, sizeof(bytes));
        bytes[len - 1] ^= 1;
        records_hear(bytes, (size_t)len);
        ck_assert_str_eq(tls_fault(tls), "TLS failed: decryption failed or bad record mac");
        ck_assert(tls_is_due(tls)); /* it says so */
    }
    ck_assert(is_broken);
    ck_assert_uint_eq(heard_len, 0);
}
END_TEST

Suite *test_tls_records_suite(void)
{
    Suite *suite = suite_create("tls_records");
    TCase *tcase = tcase_create("records");
    tcase_add_checked_fixture(tcase, records_open, records_close);
    tcase_add_loop_test(tcase, test_name_of_the_server, 0, sizeof(names) / sizeof(names[0]));
    tcase_add_loop_test(tcase, test_byte_by_byte, 0, 2);
    tcase_add_test(tcase, test_large);
    tcase_add_test(tcase, test_key_update);
    tcase_add_test(tcase, test_close);
    tcase_add_loop_test(tcase, test_nonsense, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
