/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests Redis behind TLS: no server is trusted without a valid certificate, and each error is one
 * sentence. test_servers.c tests that locks work the same with TLS.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/skip.h"

#include <arpa/inet.h>
#include <openssl/pem.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_tls_suite(void);

enum { TLS_HOUR_S = 3600, TLS_RECONNECTS = 50 };

static struct authority *authority, *stranger;
static struct certificate server_cert, client_cert;
static char port[8] = "6379";

static int tls_bind(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, len), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    snprintf(port, sizeof(port), "%d", ntohs(address.sin_port));
    return fd;
}

/* `clients`: whether clients need certificates, in Redis's words. */
static void tls_start_redis(const char *clients, const char *protocols)
{
    snprintf(port, sizeof(port), "%d", port_reserve());
    scene.redis = redis_server_start(
        "--bind", "127.0.0.1", "--tls-port", port, "--tls-cert-file", server_cert.cert_path,
        "--tls-key-file", server_cert.key_path, "--tls-ca-cert-file", authority_path(authority),
        "--tls-auth-clients", clients, "--tls-protocols", protocols, NULL);
    redis_server_mark_used(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}

/* `tls` follows in the section [tls]. */
static void tls_configure(struct rlockd *rlockd, const char *tls)
{
    char text[1024];
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nurl = rediss://127.0.0.1:%s\nreconnect_min = 1ms\n"
             "reconnect_max = 5ms\n" REDIS_PATIENT "[tls]\nca_file = %s\n%s",
             rlockd->socket_path, port, authority_path(authority), tls);
    rlockd_configure_text(rlockd, text);
}

static struct rlockd *tls_start_daemon(const char *tls)
{
    struct rlockd *rlockd = rlockd_prepare_text("");
    tls_configure(rlockd, tls);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

static const char *tls_show(const struct certificate *certificate)
{
    static char text[2 * SCRATCH_PATH_CAP + 32];
    snprintf(text, sizeof(text), "cert_file = %s\nkey_file = %s\n", certificate->cert_path,
             certificate->key_path);
    return text;
}

static void tls_make_papers(void)
{
    authority = authority_new();
    stranger = authority_new();
    authority_issue(authority, "IP:127.0.0.1", TLS_HOUR_S, &server_cert);
    authority_issue(authority, "DNS:client", TLS_HOUR_S, &client_cert);
}

static void tls_open(void)
{
    tls_make_papers();
    tls_start_redis("no", "TLSv1.2 TLSv1.3");
    scene.rlockd = tls_start_daemon("");
    AWAIT(scene_stat("redis_up") == 1);
}

static void tls_open_older(void)
{
    tls_make_papers();
    tls_start_redis("yes", "TLSv1.2");
    scene.rlockd = tls_start_daemon(tls_show(&client_cert));
    AWAIT(scene_stat("redis_up") == 1);
}

static void tls_close(void)
{
    scene_close();
    authority_free(authority);
    authority_free(stranger);
}

/* --- connections that work -------------------------------------------------------------------- */

/* A batch that needs many TLS records in both directions. */
START_TEST(test_much_at_once)
{
    struct client *client = scene_client();
    int ids[500];
    for (int i = 0; i < 500; i++) {
        ids[i] = client_ask(client, "lock", "{'key':'%0400d'}", i);
    }
    for (int i = 0; i < 500; i++) {
        (void)client_expect_result(client, ids[i]);
    }
}
END_TEST

START_TEST(test_reconnects)
{
    int n_fds = 0;
    for (int i = 0; i < TLS_RECONNECTS; i++) {
        int64_t n_connects = scene_stat("redis_connects");
        probe_do(scene.probe, "CLIENT KILL TYPE normal");
        probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
        AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
        AWAIT(probe_n_listening(scene.probe) == 1);
        n_fds = i == 0 ? rlockd_n_fds(scene.rlockd) : n_fds;
    }
    AWAIT(rlockd_n_fds(scene.rlockd) <= n_fds);
}
END_TEST

/* A new connection is not usable before its first roll call, and must not look so for a moment. The
 * monitor sends its requests ahead, so that the daemon has some in every turn. */
START_TEST(test_redis_up_does_not_flicker)
{
    enum { N_AHEAD = 200 };
    tls_make_papers();
    tls_start_redis("no", "TLSv1.2 TLSv1.3");
    ck_assert_int_eq(kill(redis_server_pid(scene.redis), SIGSTOP), 0);
    scene.rlockd = tls_start_daemon("");
    struct client *monitor = scene_client();
    for (int i = 0; i < N_AHEAD; i++) {
        (void)client_ask(monitor, "stats", "{}");
    }
    ck_assert_int_eq(kill(redis_server_pid(scene.redis), SIGCONT), 0);
    for (int n_up = 0; n_up < N_AHEAD;) {
        int id = client_ask(monitor, "stats", "{}") - N_AHEAD;
        bool is_up = member_int(client_expect_result(monitor, id), "redis_up") == 1;
        ck_assert(is_up || n_up == 0);
        n_up += is_up;
    }
    tls_close();
}
END_TEST

/* --- certificates that are refused ------------------------------------------------------------ */

static bool tls_is_refused_with(struct client *client, const char *text)
{
    int id = client_ask(client, "lock", "{'key':'k','fail_fast':true}");
    const json_t *data = client_expect_error(client, id, 4, "unavailable");
    return strstr(member_text(data, "last_error"), text) != NULL;
}

/* The client's error, and the line in the log. Single attempts can fail for another reason. */
static void tls_expect_refusal(const char *text)
{
    struct client *client = scene_client();
    AWAIT(rlockd_log_has(scene.rlockd, text));
    AWAIT(tls_is_refused_with(client, text));
}

static const struct refusal_row {
    const char *names; /* in the certificate of Redis */
    long ends_in_s;
    bool is_stranger; /* its authority is unknown to the daemon */
    const char *tls;
    const char *text;
} refusals[] = {
    {"IP:127.0.0.1", -60, false, "", "the server's certificate has expired"},
    {"IP:127.0.0.2,DNS:127.0.0.1", TLS_HOUR_S, false, "",
     "the server's certificate is not for 127.0.0.1; see [tls] server_name"},
    {"IP:127.0.0.1,DNS:a.b", TLS_HOUR_S, false, "server_name = a.c\n",
     "the server's certificate is not for a.c"},
    {"IP:127.0.0.1", TLS_HOUR_S, true, "",
     "the server's certificate is from an unknown authority; see [tls] ca_file"},
    {"IP:127.0.0.1", TLS_HOUR_S, false, "ciphersuites = TLS_AES_128_CCM_SHA256\nmin_version = 1.3",
     "the server rejects the TLS handshake: handshake failure"},
};

START_TEST(test_refusals)
{
    const struct refusal_row *row = &refusals[_i];
    tls_make_papers();
    authority_issue(row->is_stranger ? stranger : authority, row->names, row->ends_in_s,
                    &server_cert);
    tls_start_redis("no", "TLSv1.2 TLSv1.3");
    scene.rlockd = tls_start_daemon(row->tls);
    tls_expect_refusal(row->text);
    tls_close();
}
END_TEST

/* The certificate must be for server_name, whatever the address is. */
START_TEST(test_server_name)
{
    tls_make_papers();
    authority_issue(authority, "DNS:redis.example.net", TLS_HOUR_S, &server_cert);
    tls_start_redis("no", "TLSv1.2 TLSv1.3");
    scene.rlockd = tls_start_daemon("server_name = redis.example.net\n");
    AWAIT(scene_stat("redis_up") == 1);
    tls_close();
}
END_TEST

START_TEST(test_min_version)
{
    tls_make_papers();
    tls_start_redis("no", "TLSv1.2");
    scene.rlockd = tls_start_daemon("min_version = 1.3\n");
    tls_expect_refusal("the server rejects the TLS handshake: protocol version");
    tls_close();
}
END_TEST

/* Redis knows only the root of the authority that has issued the client's certificate. */
START_TEST(test_client_certificate_with_its_chain)
{
    tls_make_papers();
    struct authority *below = authority_new_below(authority);
    authority_issue(below, "DNS:client", TLS_HOUR_S, &client_cert);
    tls_start_redis("yes", "TLSv1.2 TLSv1.3");
    scene.rlockd = tls_start_daemon(tls_show(&client_cert));
    AWAIT(scene_stat("redis_up") + scene_stat("redis_failures") > 0);
    ck_assert_msg(scene_stat("redis_up") == 1, "%s", rlockd_log(scene.rlockd));
    authority_free(below);
    tls_close();
}
END_TEST

/* TLS 1.3 reports this after the handshake, 1.2 during it */
START_TEST(test_client_certificate_is_wanted)
{
    tls_make_papers();
    tls_start_redis("yes", _i == 0 ? "TLSv1.3" : "TLSv1.2");
    scene.rlockd = tls_start_daemon("");
    tls_expect_refusal("the server requires a client certificate; see [tls] cert_file");
    tls_close();
}
END_TEST

START_TEST(test_client_certificate_is_refused)
{
    tls_make_papers();
    authority_issue(stranger, "DNS:client", TLS_HOUR_S, &client_cert);
    tls_start_redis("yes", "TLSv1.2 TLSv1.3");
    scene.rlockd = tls_start_daemon(tls_show(&client_cert));
    tls_expect_refusal("the server rejects the client certificate: unknown CA");
    tls_close();
}
END_TEST

/* A server that never answers gets a TLS greeting, and no password. So does a Redis without TLS,
 * which waits for the end of a line. */
START_TEST(test_plain_text)
{
    skip_unless_localhost();
    char text[1024], heard[4096];
    tls_make_papers();
    int listener = tls_bind();
    ck_assert_int_eq(listen(listener, 8), 0);
    scene.rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nurl = rediss://alice:geheim@localhost:%s\n"
             "connect_timeout = 200ms\n[tls]\nca_file = %s\n",
             scene.rlockd->socket_path, port, authority_path(authority));
    rlockd_configure_text(scene.rlockd, text);
    ck_assert_int_eq(chmod(scene.rlockd->conf_path, 0600), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    int fd;
    do { /* on a slow machine, an attempt can time out before its greeting */
        fd = accept(listener, NULL, NULL);
    } while (recv(fd, heard, 1, MSG_PEEK) == 0);
    tls_expect_refusal("no answer from Redis within 200 ms; the port might not use TLS");
    ssize_t len = recv(fd, heard, sizeof(heard), 0);
    ck_assert_int_gt(len, 0);
    ck_assert_int_eq(heard[0], 22); /* a record of the handshake */
    ck_assert_ptr_null(memmem(heard, (size_t)len, "geheim", 6));
    ck_assert_ptr_null(memmem(heard, (size_t)len, "alice", 5));
    ck_assert_int_eq(recv(fd, heard, sizeof(heard), 0), 0);
    client_close_all();
    rlockd_free(scene.rlockd);
}
END_TEST

/* --- files ------------------------------------------------------------------------------------ */

static void tls_write(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    fclose(file);
}

/* New files are used for the next connection. An unusable one changes nothing. */
START_TEST(test_reload)
{
    char missing[SCRATCH_PATH_CAP], text[SCRATCH_PATH_CAP + 64];
    int64_t n_connects = scene_stat("redis_connects");
    struct client *client = scene_client();
    client_lock(client, "k");
    snprintf(text, sizeof(text), "cert_file = %s\nkey_file = /x\n",
             scratch_path(missing, "none.pem"));
    tls_configure(scene.rlockd, text);
    rlockd_signal(scene.rlockd, SIGHUP);
    snprintf(text, sizeof(text), "[tls] cert_file: %s: No such file or directory", missing);
    AWAIT(rlockd_log_has(scene.rlockd, text));

    rename(authority_path(authority), missing);
    ck_assert_int_eq(link(authority_path(stranger), authority_path(authority)), 0);
    tls_configure(scene.rlockd, "");
    rlockd_reload(scene.rlockd);
    client_call(client, "refresh", "{'key':'k'}");
    ck_assert_int_eq(scene_stat("redis_connects"), n_connects);
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    AWAIT(rlockd_log_has(
        scene.rlockd, "the server's certificate is from an unknown authority; see [tls] ca_file"));

    rename(missing, authority_path(authority));
    rlockd_reload(scene.rlockd);
    AWAIT(scene_stat("redis_up") == 1);
    client_call(client, "refresh", "{'key':'k'}");
    ck_assert_int_eq(scene_stat("redis_connects"), n_connects + 1);
}
END_TEST

static const struct file_row {
    const char *tls; /* %s: a file with nonsense */
    const char *fault;
} files[] = {
    {"cert_file = %s\nkey_file = /x", "[tls] cert_file: %s: contains no certificate in PEM format"},
    {"cert_file = %s\n", "[tls] cert_file: requires key_file"},
    {"ca_path = %s\n", "[tls] ca_path: %s: is not a directory"},
    {"ciphersuites = %s\n", "[tls] ciphersuites: must name ciphersuites such as"},
    {"ciphers = %s\n", "[tls] ciphers: must name ciphers"},
    {"key_file = %s\n", "[tls] key_file: requires cert_file"},
    {"min_version = 1.1\n", "[tls] min_version: must be 1.2 or 1.3"},
};

static void tls_expect_fault(const char *tls, const char *fault)
{
    tls_configure(scene.rlockd, tls);
    rlockd_spawn(scene.rlockd, "-t");
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 1);
    ck_assert_msg(rlockd_log_has(scene.rlockd, fault), "%s", rlockd_log(scene.rlockd));
}

/* The key has another type than the certificate. */
static void tls_write_other_type(const char *path)
{
    FILE *file = fopen(path, "we");
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    ck_assert(file != NULL && key != NULL);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0);
    ck_assert_int_eq(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
    fclose(file);
    EVP_PKEY_free(key);
}

/* `rlockd -t` finds them. */
START_TEST(test_bad_files)
{
    char path[SCRATCH_PATH_CAP], tls[512], fault[512];
    struct certificate other;
    tls_make_papers();
    authority_issue(authority, "DNS:client", TLS_HOUR_S, &other);
    tls_write(scratch_path(path, "nonsense"), "nonsense\n");
    scene.rlockd = rlockd_prepare_text("");
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        const char *end = strstr(files[i].tls, "%s"), *gap = strstr(files[i].fault, "%s");
        snprintf(tls, sizeof(tls), "%.*s%s%s\n", (int)strcspn(files[i].tls, "%"), files[i].tls,
                 end != NULL ? path : "", end != NULL ? end + 2 : "");
        snprintf(fault, sizeof(fault), "%.*s%s%s", (int)strcspn(files[i].fault, "%"),
                 files[i].fault, gap != NULL ? path : "", gap != NULL ? gap + 2 : "");
        tls_expect_fault(tls, fault);
    }
    snprintf(tls, sizeof(tls), "cert_file = %s\nkey_file = %s\n", client_cert.cert_path,
             other.key_path);
    tls_expect_fault(tls, "is not the key of cert_file");
    tls_write_other_type(other.key_path);
    tls_expect_fault(tls, "is not the key of cert_file");
    ck_assert_int_eq(chmod(client_cert.key_path, 0644), 0);
    tls_expect_fault(tls_show(&client_cert), "[tls] key_file: must name a file that others cannot");
    rlockd_free(scene.rlockd);
}
END_TEST

Suite *test_tls_suite(void)
{
    Suite *suite = suite_create("system: tls");
    TCase *standing = tcase_create("what stands");
    tcase_add_checked_fixture(standing, tls_open, tls_close);
    tcase_add_test(standing, test_much_at_once);
    tcase_add_test(standing, test_reconnects);
    tcase_add_test(standing, test_reload);
    suite_add_tcase(suite, standing);
    TCase *older = tcase_create("TLS 1.2");
    tcase_add_checked_fixture(older, tls_open_older, tls_close);
    tcase_add_test(older, test_much_at_once);
    suite_add_tcase(suite, older);
    TCase *first = tcase_create("first connection");
    tcase_add_test(first, test_redis_up_does_not_flicker);
    suite_add_tcase(suite, first);
    TCase *refused = tcase_create("refused");
    tcase_add_loop_test(refused, test_refusals, 0, sizeof(refusals) / sizeof(refusals[0]));
    tcase_add_test(refused, test_server_name);
    tcase_add_test(refused, test_min_version);
    tcase_add_test(refused, test_client_certificate_with_its_chain);
    tcase_add_loop_test(refused, test_client_certificate_is_wanted, 0, 2);
    tcase_add_test(refused, test_client_certificate_is_refused);
    tcase_add_test(refused, test_plain_text);
    tcase_add_test(refused, test_bad_files);
    suite_add_tcase(suite, refused);
    return suite;
}
