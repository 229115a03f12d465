/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that passwords, tokens and the values of locks stay secret: they are not in the log, at any
 * level, nor readable in the traffic to Redis over TLS.
 */

#include "tests/lib/fake/wiretap.h"
#include "tests/lib/fixtures/session.h"
#include "tests/lib/port.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_secrets_suite(void);

enum { SECRETS_HOUR_S = 3600 };

static struct authority *authority;

#define SECRETS_PASSWORD "kindergeheimnis"
#define SECRETS_WRONG "hochverrat"

/* Starts a Redis with a password; `option` is how it uses its port. */
static int secrets_start_redis(const char *option)
{
    struct certificate certificate;
    char port[8];
    authority = authority_new();
    authority_issue(authority, "IP:127.0.0.1", SECRETS_HOUR_S, &certificate);
    snprintf(port, sizeof(port), "%d", port_reserve());
    scene.redis = redis_server_start("--bind", "127.0.0.1", option, port, "--tls-cert-file",
                                     certificate.cert_path, "--tls-key-file", certificate.key_path,
                                     "--tls-ca-cert-file", authority_path(authority),
                                     "--tls-auth-clients", "no", NULL);
    redis_server_mark_used(scene.redis);
    struct redisContext *probe = probe_open(redis_server_socket(scene.redis));
    probe_set_user(probe, "probe on nopass ~* &* +@all");
    probe_set_user(probe, "default on resetpass >" SECRETS_PASSWORD " ~* &* +@all");
    probe_close(probe);
    return atoi(port);
}

/* Connects the daemon to that port through the wiretap, with the most detailed log. */
static void secrets_start_daemon(const char *scheme, int port, const char *password)
{
    char path[SCRATCH_PATH_CAP], text[1024];
    FILE *file = fopen(scratch_path(path, "password"), "we");
    fprintf(file, "%s\n", password);
    fclose(file);
    ck_assert_int_eq(chmod(path, 0600), 0);
    scene.rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nurl = %s://127.0.0.1:%d\npassword_file = %s\n%s%s\n"
             "[log]\nlevel = debug\n",
             scene.rlockd->socket_path, scheme, wiretap_start(port), path,
             strcmp(scheme, "rediss") == 0 ? "[tls]\nca_file = " : "",
             strcmp(scheme, "rediss") == 0 ? authority_path(authority) : "");
    rlockd_configure_text(scene.rlockd, text);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void secrets_close(void)
{
    scene_close();
    authority_free(authority);
}

/* Resumes a session, renews a lock and passes it on. Then Redis forgets the scripts, and a
 * connection breaks. Returns the random part of the lock's value. */
static char *secrets_live(struct session_name *ret_name)
{
    struct redisContext *probe = scene.probe;
    struct client *client = session_client(ret_name, SESSION_LONG_MS), *next = scene_client();
    (void)session_lock(client, 1, "parlament");
    int id = client_ask_lock(next, "parlament");
    char *value = probe_get(probe, "parlament");
    value[36] = '\0';
    client_call(client, "refresh", "{'key':'parlament'}");
    session_cut(client);
    client = session_return(*ret_name);
    probe_do(probe, "SCRIPT FLUSH");
    client_call(client, "refresh", "{'key':'parlament'}");
    client_call(client, "unlock", "{'key':'parlament'}");
    (void)client_expect_result(next, id);
    int64_t n_connects = scene_stat("redis_connects");
    probe_do(probe, "CLIENT KILL TYPE normal");
    AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
    client_call(next, "unlock", "{'key':'parlament'}");
    return value;
}

static const struct secrets_way {
    const char *option, *scheme;
    const char *saved; /* the password file, before its last newline */
    bool is_clear;
} secrets_ways[] = {
    {"--tls-port", "rediss", SECRETS_PASSWORD, false},
    {"--port", "redis", SECRETS_PASSWORD, true},
    {"--port", "redis", "\ufeff" SECRETS_PASSWORD "\r\n\r\n\r", true},
};

/* Without TLS the wiretap records everything except the session's name. This shows that the wiretap
 * works. */
START_TEST(test_who_listens)
{
    const struct secrets_way *way = &secrets_ways[_i];
    struct session_name name;
    int port = secrets_start_redis(way->option);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "AUTH probe x");
    secrets_start_daemon(way->scheme, port, way->saved);
    AWAIT(scene_stat("redis_up") == 1);
    char *value = secrets_live(&name);
    ck_assert(rlockd_log_has(scene.rlockd, "event: "));
    ck_assert(!rlockd_log_has(scene.rlockd, SECRETS_PASSWORD));
    ck_assert(!rlockd_log_has(scene.rlockd, name.text));
    ck_assert(!rlockd_log_has(scene.rlockd, value));
    ck_assert_uint_gt(wiretap_heard_len(), 0);
    ck_assert(wiretap_heard(SECRETS_PASSWORD) == way->is_clear);
    ck_assert(wiretap_heard(value) == way->is_clear);
    ck_assert(wiretap_heard("parlament") == way->is_clear);
    ck_assert(!wiretap_heard(name.text));
    free(value);
}
END_TEST

static const char *const secrets_refusals[][3] = {
    {NULL},                                  /* a password that is wrong */
    {"--rename-command", "AUTH", "anmelden"} /* Redis quotes commands that it does not know */
};

/* Errors about a password do not contain it. */
START_TEST(test_a_password_is_refused)
{
    scene.redis = redis_server_start("--requirepass", SECRETS_PASSWORD, secrets_refusals[_i][0],
                                     secrets_refusals[_i][1], secrets_refusals[_i][2], NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    char path[SCRATCH_PATH_CAP], extra[256];
    FILE *file = fopen(scratch_path(path, "password"), "we");
    fputs(SECRETS_WRONG "\n", file);
    fclose(file);
    ck_assert_int_eq(chmod(path, 0600), 0);
    snprintf(extra, sizeof(extra), "password_file = %s\n[log]\nlevel = debug\n", path);
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), extra);
    struct client *client = scene_client();
    const json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"),
                                             4, "unavailable");
    ck_assert_ptr_null(strstr(member_text(data, "last_error"), "hoch"));
    AWAIT(rlockd_log_has(scene.rlockd, member_text(data, "last_error")));
    ck_assert(!rlockd_log_has(scene.rlockd, "hoch"));
}
END_TEST

Suite *test_secrets_suite(void)
{
    Suite *suite = suite_create("system: secrets");
    /* These tests have their own users in Redis. */
    TCase *heard = tcase_create("heard");
    tcase_add_checked_fixture(heard, skip_unless_all_rights, secrets_close);
    tcase_add_loop_test(heard, test_who_listens, 0, 3);
    suite_add_tcase(suite, heard);
    tcase_add_loop_test(scene_case(suite, "refused", skip_unless_all_rights),
                        test_a_password_is_refused, 0, 2);
    return suite;
}
