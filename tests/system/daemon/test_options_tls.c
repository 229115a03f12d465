/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of each option of [tls]: with one value the daemon and Redis agree on a
 * connection, and with the other they do not. See effect.h.
 */

#include "tests/lib/fixtures/effect.h"
#include "tests/lib/real/authority.h"

#include <openssl/pem.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_options_tls_suite(void);

enum { HOUR_S = 3600 };

#define OVER_TLS "[redis]\nurl = rediss://127.0.0.1:$PORT\n"
#define TRUSTING OVER_TLS "[tls]\nca_file = $GOOD_CA"

static void set_variable(const char *owner, const char *name, const char *value)
{
    char variable[32];
    (void)snprintf(variable, sizeof(variable), "%s_%s", owner, name);
    setenv(variable, value, 1);
}

/* Makes a directory with this authority, as `openssl rehash` does. */
static const char *make_hashed_dir(const char *ca_path, char ret[SCRATCH_PATH_CAP])
{
    char link_path[SCRATCH_PATH_CAP + 32];
    FILE *file = fopen(ca_path, "re");
    ck_assert_ptr_nonnull(file);
    X509 *certificate = PEM_read_X509(file, NULL, NULL, NULL);
    ck_assert_ptr_nonnull(certificate);
    ck_assert_int_eq(mkdir(scratch_path(ret, "authorities"), 0700), 0);
    (void)snprintf(link_path, sizeof(link_path), "%s/%08lx.0", ret,
                   X509_subject_name_hash(certificate));
    ck_assert_int_eq(symlink(ca_path, link_path), 0);
    X509_free(certificate);
    (void)fclose(file);
    return ret;
}

/* Makes an authority and a certificate of it: $OWNER_CA, $OWNER_DIR, $OWNER_CERT, $OWNER_KEY. */
static void make_papers(const char *owner)
{
    char dir[SCRATCH_PATH_CAP];
    struct certificate certificate;
    struct authority *authority = authority_new();
    authority_issue(authority, "IP:127.0.0.1,DNS:redis.example.net", HOUR_S, &certificate);
    set_variable(owner, "CA", authority_path(authority));
    set_variable(owner, "DIR", make_hashed_dir(authority_path(authority), dir));
    set_variable(owner, "CERT", certificate.cert_path);
    set_variable(owner, "KEY", certificate.key_path);
    authority_free(authority);
}

/* Replaces the scene's Redis by one with TLS. It knows only the authority GOOD. */
static void start_redis(const char *protocol, const char *wants_certificate)
{
    make_papers("GOOD");
    make_papers("BAD");
    probe_close(scene.probe);
    redis_server_stop(scene.redis);
    scene.redis = redis_server_start(
        "--bind", "127.0.0.1", "--tls-port", effect_reserve_port("PORT"), "--tls-cert-file",
        getenv("GOOD_CERT"), "--tls-key-file", getenv("GOOD_KEY"), "--tls-ca-cert-file",
        getenv("GOOD_CA"), "--tls-auth-clients", wants_certificate, "--tls-protocols", protocol,
        "--tls-ciphers", "CHACHA20", "--tls-ciphersuites", "TLS_AES_256_GCM_SHA384", NULL);
    redis_server_mark_used(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}

static void start_1_2(void)
{
    start_redis("TLSv1.2", "no");
}

static void start_1_3(void)
{
    start_redis("TLSv1.3", "no");
}

static void start_mutual(void)
{
    start_redis("TLSv1.2", "yes");
}

static const struct effect_row rows[] = {
    {"tls.ca_file", "$GOOD_CA", "$BAD_CA", effect_reconnects, OVER_TLS, .prepare = start_1_3},
    {"tls.ca_path", "$GOOD_DIR", "$BAD_DIR", effect_reconnects, OVER_TLS, .prepare = start_1_3},
    /* A certificate and its key can only change together. */
    {"tls.cert_file", "$GOOD_CERT\nkey_file = $GOOD_KEY", "$BAD_CERT\nkey_file = $BAD_KEY",
     effect_reconnects, TRUSTING, .prepare = start_mutual},
    {"tls.key_file", "$GOOD_KEY\ncert_file = $GOOD_CERT", "", effect_reconnects, TRUSTING,
     .prepare = start_mutual},
    {"tls.server_name", "redis.example.net", "other.example.net", effect_reconnects, TRUSTING,
     .prepare = start_1_3},
    {"tls.ciphers", "CHACHA20", "AESGCM", effect_reconnects, TRUSTING, .prepare = start_1_2},
    {"tls.ciphersuites", "TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256", effect_reconnects,
     TRUSTING, .prepare = start_1_3},
    {"tls.min_version", "1.2", "1.3", effect_reconnects, TRUSTING, .prepare = start_1_2},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
}
END_TEST

Suite *test_options_tls_suite(void)
{
    Suite *suite = suite_create("system: options tls");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
