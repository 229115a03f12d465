/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how Redis URLs are parsed: each part, and all that is refused.
 */

#include "daemon/config/url.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

Suite *test_url_suite(void);

static const struct url_row {
    const char *text;
    const char *unix_path, *host;
    int port; /* 0: none is given */
    int64_t db;
    const char *username, *password, *shown;
} urls[] = {
    {"redis://h", NULL, "h", 0, 0, NULL, NULL, "redis://h"},
    {"redis://h/", NULL, "h", 0, 0, NULL, NULL, "redis://h/"},
    {"redis://h:1/15", NULL, "h", 1, 15, NULL, NULL, "redis://h:1/15"},
    {"redis://10.0.0.1:65535", NULL, "10.0.0.1", 65535, 0, NULL, NULL, "redis://10.0.0.1:65535"},
    {"redis://[::1]", NULL, "::1", 0, 0, NULL, NULL, "redis://[::1]"},
    {"redis://[fe80::2]:7/3", NULL, "fe80::2", 7, 3, NULL, NULL, "redis://[fe80::2]:7/3"},
    {"redis://u@h", NULL, "h", 0, 0, "u", NULL, "redis://h"},
    {"redis://:p@h", NULL, "h", 0, 0, NULL, "p", "redis://h"},
    {"redis://u:p:q@h", NULL, "h", 0, 0, "u", "p:q", "redis://h"},
    {"redis://u:p@q@h", NULL, "h", 0, 0, "u", "p@q", "redis://h"},
    {"redis://u:%2f%25@h", NULL, "h", 0, 0, "u", "/%", "redis://h"},
    {"rediss://u:p@h:1/2", NULL, "h", 1, 2, "u", "p", "rediss://h:1/2"},
    {"redis://@h", NULL, "h", 0, 0, NULL, NULL, "redis://h"},
    {"unix:///a/b.sock", "/a/b.sock", NULL, 0, 0, NULL, NULL, "unix:///a/b.sock"},
    {"unix:///a%20b?db=9", "/a b", NULL, 0, 9, NULL, NULL, "unix:///a%20b?db=9"},
    {"unix://u:p@/a", "/a", NULL, 0, 0, "u", "p", "unix:///a"},
    {"unix:///a#b@c", "/a#b@c", NULL, 0, 0, NULL, NULL, "unix:///a#b@c"},
    {"redis://u:p?db=1#+@h", NULL, "h", 0, 0, "u", "p?db=1#+", "redis://h"},
    {"redis://u:p?auth=x@h", NULL, "h", 0, 0, "u", "p?auth=x", "redis://h"},
    {"redis://u:1?a=b@h", NULL, "h", 0, 0, "u", "1?a=b", "redis://h"},
    {"redis://:a,password=b@h", NULL, "h", 0, 0, NULL, "a,password=b", "redis://h"},
    /* as providers and other clients write them */
    {"REDIS://h", NULL, "h", 0, 0, NULL, NULL, "redis://h"},
    {"valkey://h/1/", NULL, "h", 0, 1, NULL, NULL, "redis://h/1"},
    {"valkeys://default:p@h:1", NULL, "h", 1, 0, "default", "p", "rediss://h:1"},
    {"redis+ssl://h", NULL, "h", 0, 0, NULL, NULL, "rediss://h"},
    {"redis://h?", NULL, "h", 0, 0, NULL, NULL, "redis://h"},
    {"redis://h?db=2", NULL, "h", 0, 2, NULL, NULL, "redis://h/2"},
    {"redis://[::1]:1/?db=2&", NULL, "::1", 1, 2, NULL, NULL, "redis://[::1]:1/2"},
    {"redis://h/2?db=2&dbindex=2", NULL, "h", 0, 2, NULL, NULL, "redis://h/2"},
    {"redis://:p=@h:1?ssl=True", NULL, "h", 1, 0, NULL, "p=", "rediss://h:1"},
    {"redis://h?ssl=false", NULL, "h", 0, 0, NULL, NULL, "redis://h"},
    {"redis://h?ssl_cert_reqs=required&ssl=1", NULL, "h", 0, 0, NULL, NULL, "rediss://h"},
    {"rediss://h/0?ssl_cert_reqs=CERT_REQUIRED", NULL, "h", 0, 0, NULL, NULL, "rediss://h/0"},
    {"rediss://h?ssl_check_hostname=True&skip_verify=false&verifyPeer=FULL", NULL, "h", 0, 0, NULL,
     NULL, "rediss://h"},
    {"tls://h?database=3&username=u&password=a%40+b&ssl%5Bverify_peer%5D=1", NULL, "h", 0, 3, "u",
     "a@ b", "rediss://h/3"},
    {"redis://h?socket_timeout=5&pool_size=9&max_retries=3&family=0&protocol=3&clientName=a", NULL,
     "h", 0, 0, NULL, NULL, "redis://h"},
    {"redis+socket:///a?virtual_host=4", "/a", NULL, 0, 4, NULL, NULL, "unix:///a?db=4"},
    {"unix://u@/a?db=1&password=p", "/a", NULL, 0, 1, "u", "p", "unix:///a?db=1"},
};

static void same_text(const char *got, const char *wanted)
{
    if (wanted == NULL) {
        ck_assert_ptr_null(got);
    } else {
        ck_assert_str_eq(got, wanted);
    }
}

START_TEST(urls_are_taken_apart)
{
    const struct url_row *row = &urls[_i];
    struct url url;
    ck_assert_msg(url_parse(row->text, &url) == 0, "refused: %s", row->text);
    same_text(url.unix_path, row->unix_path);
    ck_assert_str_eq(url.hosts.list[0].host, row->host != NULL ? row->host : "");
    ck_assert_int_eq(url.hosts.list[0].port, row->port);
    ck_assert_int_eq(url.is_tls, strncmp(row->shown, "rediss:", 7) == 0);
    ck_assert_int_eq(url.db, row->db);
    same_text(url.username, row->username);
    same_text(url.password, row->password);
    same_text(url.shown, row->shown);
    url_deinit(&url);
}
END_TEST

START_TEST(bad_urls_are_refused)
{
    static const char *const texts[] = {
        "",
        "redis",
        "redis:",
        "redis://",
        "redis:///0",
        "redis://:6379",
        "redis://u:p@",
        "redis://h:6379?password=p@ss",
        "redis://h:6379?db=1&password=p@ss",
        "redis://h:",
        "redis://h:0",
        "redis://h:65536",
        "redis://h:99999999999",
        "redis://h:1a",
        "redis://h:-1",
        "redis://h/a",
        "redis://h/-1",
        "redis://h/1000001",
        "redis://h/1/2",
        "redis://h/0#x",
        "redis://[::1",
        "redis://::1",
        "redis://[]",
        "redis://[::1]x",
        "redis://[h]",
        "redis://a,",
        "redis://,a",
        "redis://a,,b",
        "redis://a/0,b/0",
        "redis://a:1,b:x",
        "redis://1,2,3,4,5,6,7,8,9,10",
        "redis://a b",
        "redis://h%20",
        "redis://u%@h",
        "redis://u%4@h",
        "redis://u%zz@h",
        "redis://u:%00@h",
        "unix://",
        "unix:///",
        "unix://a/b",
        "unix:///a?db=",
        "unix:///a?db=x",
        "unix:///a?x=1",
        "unix:///a?db=1&x=2",
        "unix:///a%",
        "h:6379",
        "redisss://h",
        "rediss:///a",
        "unix:///"
        "012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789"
        "0123456789"
        "0123456",
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct url url;
        ck_assert_msg(url_parse(texts[i], &url) == URL_E_BAD, "accepted: %s", texts[i]);
    }
}
END_TEST

#define INSECURE "set [tls] ca_file to it or to its authority, and if it is for another name, set"

static const char *const refusals[][2] = {
    {"rediss://:s3cret@h?ssl_cert_reqs=none", INSECURE},
    {"rediss://h?ssl_cert_reqs=CERT_NONE", INSECURE},
    {"rediss://h?ssl_cert_reqs=optional", INSECURE},
    {"rediss://h?ssl_cert_reqs=1", INSECURE},
    {"rediss://h?ssl_cert_reqs=", INSECURE},
    {"rediss://h?ssl_cert_reqs=required&SSL_CERT_REQS=%6eone", INSECURE},
    {"rediss://h?ssl_check_hostname=false", INSECURE},
    {"rediss://h?skip_verify=true", INSECURE},
    {"rediss://h?noverify=1", INSECURE},
    {"rediss://h?verify_ssl=false", INSECURE},
    {"rediss://h?tls_insecure_skip_verify=1", INSECURE},
    {"rediss://h?insecure", INSECURE},
    {"rediss://h?verify_peer=0", INSECURE},
    {"rediss://h?ssl[verify_peer_name]=0", INSECURE},
    {"rediss://h?ssl[allow_self_signed]=1", INSECURE},
    {"rediss://h?verifyPeer=CA", INSECURE},
    {"rediss://h?tls.rejectUnauthorized=false", INSECURE},
    {"rediss://h/#insecure", INSECURE},
    {"rediss://h:1?db=1#insecure", INSECURE},
    {"redis://h?ssl_cert_reqs=required", "does not use TLS: begin it with rediss://"},
    {"rediss://h?ssl=false", "contradicts itself about TLS"},
    {"redis://h?ssl=false&tls=true", "contradicts itself about TLS"},
    {"unix:///a?ssl=true", "contradicts itself about TLS"},
    {"redis://h?tls=maybe", "true or false"},
    {"redis://h/1?db=2", "two different databases"},
    {"redis://h/0?database=2", "two different databases"},
    {"redis://h?db=1&db=2", "two different databases"},
    {"redis://:s3cret@h?password=s3cret2", "two different users or passwords"},
    {"rediss://h?ssl_ca_certs=/ca", "ssl_ca_certs: remove it, and set [tls] ca_file"},
    {"rediss://h?ssl_password=s3cret", "does not know, ssl_password: remove it"},
    {"redis://h?keyPrefix=a", "set [lease] prefix"},
    {"redis://h?master_name=m", "[sentinel] master"},
    {"redis-sentinel://s3cret@a,b/0", "[sentinel] master"},
    {"h:6380,password=s3cret=,ssl=True", "connection string for .NET"},
    {"rediss://h:6380,password=s3cret,ssl=True", "connection string for .NET"},
    {"redis://h?password=a&s3cret", "does not know: remove it"},
    {"redis://h?password=a&secret", "does not know: remove it"},
    {"redis://:s3cret/x@h", "%2F for /"},
    {"redis://u:1/?timeout=s3cret@h", "%2F for /"},
    {"redis://:s3cret%@h", "%25 for %"},
    /* The text after the @, or the whole parameter, must not count as a host. */
    {"redis://h:6379?auth=a@s3cret", "%40 for @"},
    {"redis://h?pass=a@s3cret", "%40 for @"},
    {"redis://[::1]:6379?db=1&Password=a@s3cret", "%40 for @"},
    {"redis://h:6379?username=me@example.org", "%40 for @"},
    {"redis://h:6379?user=me@example.org&password=s3cret", "%40 for @"},
    {"rediss://h:6380,password=a@s3cret", "%40 for @"},
    {"redis://h:6379?client_name=app@web1&password=s3cret", "must be redis[s]://"},
    {"redis://h&password=s3cret", "must be redis[s]://"},
    {"redis://h;password=s3cret", "must be redis[s]://"},
};

START_TEST(refusal_names_the_remedy)
{
    char fault[URL_FAULT_CAP];
    const char *text = refusals[_i][0];
    ck_assert_msg(url_explain(text, fault) != NULL, "accepted: %s", text);
    ck_assert_msg(strstr(fault, refusals[_i][1]) != NULL, "%s: %s", text, fault);
    ck_assert_ptr_null(strstr(fault, "s3cret"));
}
END_TEST

/* The shown URL must name the same place, and nothing secret. */
static void check_shown(const struct url *url, const char *text)
{
    struct url again;
    ck_assert_msg(strstr(url->shown, "secret") == NULL, "%s is shown as %s", text, url->shown);
    ck_assert_msg(url_parse(url->shown, &again) == 0, "%s is shown as %s", text, url->shown);
    ck_assert(again.is_tls == url->is_tls && again.db == url->db && again.password == NULL);
    ck_assert_mem_eq(&again.hosts, &url->hosts, sizeof(url->hosts));
    url_deinit(&again);
}

START_TEST(random_passwords_are_never_quoted)
{
    static const char *const frames[][2] = {
        {"redis://u:", "@h/1"},
        {"valkeys://:", "@h?db=2"},
        {"unix://u:", "@/a"},
        {"redis://h/1?password=", ""},
        {"redis://h?db=1&password=", "&ssl=true"},
        {"redis://h:1?auth=", ""},
        {"redis://h:1?user=a@b&PASS=", ""},
    };
    static const char *const pieces[] = {"secret", "secret", "/",        "?", "#",   "@",
                                         ":",      "&",      "=",        "%", "%41", ",",
                                         "1",      "db=1",   "timeout=", "+"};
    unsigned seed = 1;
    for (int round = 0; round < 20000; round++) {
        const char *const *frame = frames[(size_t)round % (sizeof(frames) / sizeof(frames[0]))];
        char text[256], fault[URL_FAULT_CAP];
        char *end = stpcpy(text, frame[0]);
        for (int n = 1 + rand_r(&seed) % 6; n > 0; n--) {
            end = stpcpy(end, pieces[(size_t)rand_r(&seed) % (sizeof(pieces) / sizeof(pieces[0]))]);
        }
        stpcpy(end, frame[1]);
        struct url url;
        if (url_parse(text, &url) != 0) {
            ck_assert_msg(strstr(url_explain(text, fault), "secret") == NULL, "%s: %s", text,
                          fault);
            continue;
        }
        /* A password with an unescaped @/ is a valid URL for another socket. */
        if (url.unix_path == NULL || strchr(url.shown, '@') == NULL) {
            check_shown(&url, text);
        }
        url_deinit(&url);
    }
}
END_TEST

Suite *test_url_suite(void)
{
    Suite *suite = suite_create("url");
    TCase *tcase = tcase_create("parse");
    tcase_add_loop_test(tcase, urls_are_taken_apart, 0, sizeof(urls) / sizeof(urls[0]));
    tcase_add_test(tcase, bad_urls_are_refused);
    tcase_add_loop_test(tcase, refusal_names_the_remedy, 0, sizeof(refusals) / sizeof(refusals[0]));
    tcase_add_test(tcase, random_passwords_are_never_quoted);
    suite_add_tcase(suite, tcase);
    return suite;
}
