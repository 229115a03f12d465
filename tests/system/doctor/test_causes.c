/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `rlock doctor` gives each cause of an unusable Redis its own remedy, that the remedy
 * names the right file, and that the finding goes when the cause is removed.
 */

#include "tests/lib/fake/evil_redis.h"
#include "tests/lib/fake/names_page.h"
#include "tests/lib/fixtures/diagnosis.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_causes_suite(void);

enum { TEXT_CAP = 1024 };

static void open_redis(void)
{
    skip_unless_all_rights();
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}

/* `login` is "" or ends with "@", and `query` is "" or begins with "?". */
static void start_daemon(const char *login, const char *query, const char *extra)
{
    char url[TEXT_CAP];
    (void)snprintf(url, sizeof(url), "unix://%s%s%s", login, redis_server_socket(scene.redis),
                   query);
    diagnosis_start_daemon(url, extra);
}

static void expect_text(const char *remedy, const char *text)
{
    ck_assert_msg(strstr(remedy, text) != NULL, "no \"%s\" in: %s", text, remedy);
}

/* Expects this advice, and none that fits only a Redis that is down or a packaged daemon. */
static void expect_remedy(const char *remedy, const char *advice)
{
    static const char *const untrue[] = {"start Redis", "/etc/rlockd", "systemctl", "redis-cli"};
    expect_text(remedy, advice);
    for (size_t i = 0; i < sizeof(untrue) / sizeof(untrue[0]); i++) {
        ck_assert_msg(strstr(remedy, untrue[i]) == NULL, "%s", remedy);
    }
}

/* --- the state of Redis ----------------------------------------------------------------------- */

static const struct {
    const char *cause, *cure; /* commands for Redis */
    const char *id, *error, *advice;
} states[] = {
    {"CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0", "lock_failed", "OOM", "its maxmemory"},
    {"CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0", "lock_failed",
     "NOREPLICAS", "bring back the replicas"},
    {"CONFIG SET maxclients 1", "CONFIG SET maxclients 100", "redis_unusable", "max number",
     "raise maxclients"},
    {"ACL SETUSER default >secret", "ACL SETUSER default nopass", "redis_unusable", "NOAUTH",
     "set [redis] password_file"},
    {"SET rlockd:hosts text", "DEL rlockd:hosts", "lock_failed", "WRONGTYPE", "\"rlockd:\""},
    {"HSET rlock-doctor a b", "DEL rlock-doctor", "lock_failed", "WRONGTYPE", "key of this test"},
};

START_TEST(test_state)
{
    if (strcmp(states[_i].error, "NOREPLICAS") == 0) {
        skip_unless_redis(scene.probe, 700); /* earlier scripts ignore min-replicas-to-write */
    }
    probe_do(scene.probe, states[_i].cause);
    start_daemon("", "", REDIS_PATIENT);
    expect_remedy(diagnosis_await(states[_i].id, states[_i].error), states[_i].advice);
    probe_do(scene.probe, states[_i].cure);
    diagnosis_await_cure();
}
END_TEST

/* Commands work, but Redis has no room for the connection for messages. */
START_TEST(test_room_for_one_connection)
{
    start_daemon("", "", REDIS_PATIENT);
    AWAIT(probe_n_listening(scene.probe) == 1);
    probe_do(scene.probe, "CONFIG SET maxclients 2");
    probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
    expect_remedy(diagnosis_await("no_messages", ""), "raise maxclients");
    probe_do(scene.probe, "CONFIG SET maxclients 100");
    diagnosis_await_cure();
}
END_TEST

START_TEST(test_redis_cannot_save)
{
    char path[TEXT_CAP];
    (void)snprintf(path, sizeof(path), "%s/dump.rdb", scratch_dir());
    ck_assert_int_eq(mkdir(path, 0700), 0);
    start_daemon("", "", REDIS_PATIENT);
    diagnosis_await_cure();
    probe_do(scene.probe, "CONFIG SET save %s", "3600 1");
    probe_do(scene.probe, "BGSAVE");
    expect_remedy(diagnosis_await("lock_failed", "MISCONF"), "cannot save");
    probe_do(scene.probe, "CONFIG SET save %s", "");
    diagnosis_await_cure();
}
END_TEST

START_TEST(test_redis_is_down)
{
    redis_server_kill(scene.redis);
    start_daemon("", "", REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_unusable", "refused");
    expect_text(remedy, "start Redis");
    expect_text(remedy, "\nonly after that change: restart the daemon\n");
    char *said = rlock_says(1, "doctor", NULL);
    expect_text(said, ", version unknown, ");
    expect_text(said, "\nremedy start Redis");
    free(said);
    redis_server_restart(scene.redis);
    diagnosis_await_cure();
}
END_TEST

/* Services that restrict scripts have errors of their own. */
START_TEST(test_scripts_are_refused)
{
    char url[64];
    struct evil_redis *redis = evil_redis_start(NULL);
    evil_redis_answer(redis, "SCRIPT", EVIL_ALWAYS, "-ERR not in your plan\r\n");
    evil_redis_answer(redis, "lock", EVIL_ALWAYS,
                      "-ERR This Redis command is not allowed from script script: 9f\r\n");
    (void)snprintf(url, sizeof(url), "redis://127.0.0.1:%d", evil_redis_port(redis));
    diagnosis_start_daemon(url, REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_denies", "SCRIPT");
    expect_remedy(remedy, "ERR not in your plan");
    ck_assert(rlockd_log_has(scene.rlockd, "ERR not in your plan"));
    expect_remedy(diagnosis_await("lock_failed", "not allowed from script"), "restricts scripts");
    evil_redis_stop(redis);
}
END_TEST

/* --- the daemon's configuration --------------------------------------------------------------- */

static const struct {
    const char *login, *query, *error, *advice;
} urls[] = {
    {"nobody:secret@", "", "WRONGPASS", "[redis] username"},
    {":secret@", "", "AUTH", "remove the password"},
    {"", "?db=99", "out of range", "number of the database"},
};

START_TEST(test_url)
{
    start_daemon(urls[_i].login, urls[_i].query, REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_unusable", urls[_i].error);
    expect_remedy(remedy, urls[_i].advice);
    expect_text(remedy, scene.rlockd->conf_path);
}
END_TEST

/* A change in the main file would have no effect. */
START_TEST(test_later_file_overrides)
{
    char path[TEXT_CAP];
    if (_i == 1) {
        setenv("container", "oci", 1); /* such a file is mounted, and not part of the image */
    }
    start_daemon("nobody:secret@", "", REDIS_PATIENT);
    (void)snprintf(path, sizeof(path), "%s.d", scene.rlockd->conf_path);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    (void)snprintf(path, sizeof(path), "%s.d/redis.conf", scene.rlockd->conf_path);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs("[redis]\nstrict = yes\n", file), 0);
    ck_assert_int_eq(fclose(file), 0);
    rlockd_reload(scene.rlockd);
    const char *remedy = diagnosis_await("redis_unusable", "WRONGPASS");
    expect_text(remedy, path);
    expect_text(remedy, "\nput the new setting in "); /* the old one is in the main file */
}
END_TEST

static void write_private(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
    ck_assert_int_eq(chmod(path, 0600), 0);
}

/* The daemon reads the file for each new connection. */
START_TEST(test_new_password_needs_no_reload)
{
    char path[SCRATCH_PATH_CAP];
    char extra[TEXT_CAP];
    write_private(scratch_path(path, "password"), "old");
    probe_do(scene.probe, "ACL SETUSER default >new");
    (void)snprintf(extra, sizeof(extra), REDIS_PATIENT "password_file = %s\n", path);
    start_daemon("", "", extra);
    const char *remedy = diagnosis_await("redis_unusable", "WRONGPASS");
    expect_remedy(remedy, path);
    expect_text(remedy, "\nonly after that change: reload the daemon");
    write_private(path, "new");
    diagnosis_await_cure();
}
END_TEST

/* The image sets `container`. No file overrides a variable. */
static const char *const environments[][2] = {
    {"container", "oci"},
    {"RLOCKD_REDIS_TIMEOUT", "1m"},
};

START_TEST(test_variable_instead_of_file)
{
    setenv(environments[_i][0], environments[_i][1], 1);
    start_daemon("", "?db=99", REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_unusable", "out of range");
    expect_remedy(remedy, "RLOCKD_REDIS_URL");
    expect_text(remedy, "new environment");
    ck_assert_msg(strstr(remedy, scene.rlockd->conf_path) == NULL, "%s", remedy);
}
END_TEST

/* The daemon reads its variables only when it starts. */
START_TEST(test_variable_needs_a_restart)
{
    setenv("container", "oci", 1);
    start_daemon(":secret@", "", REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_unusable", "AUTH");
    expect_remedy(remedy, "RLOCKD_REDIS_USERNAME");
    ck_assert_msg(strstr(remedy, "reload") == NULL, "%s", remedy);
}
END_TEST

START_TEST(test_name_lookup)
{
    struct names_page *names = preload_begin("names", NAMES_PAGE_VARIABLE, sizeof(*names));
    names->is_hanging = 1;
    char url[64];
    (void)snprintf(url, sizeof(url), "redis://redis.test:%d", port_reserve());
    diagnosis_start_daemon(url, "connect_timeout = 50ms\n");
    preload_end(NAMES_PAGE_VARIABLE);
    expect_remedy(diagnosis_await("redis_unusable", "host name"), "resolve the name");
    names->is_hanging = 0;
}
END_TEST

static const struct {
    const char *scheme, *names;
    bool is_trusted;
    const char *advice;
} certificates[] = {
    {"rediss", "IP:127.0.0.1", false, "set [tls] ca_file"},
    {"rediss", "DNS:other.test", true, "set [tls] server_name"},
    {"rediss", "IP:127.0.0.1", true, "set [tls] cert_file"},
    {"redis", "IP:127.0.0.1", true, "with rediss://"},
};

START_TEST(test_tls)
{
    char port[16];
    char url[64];
    char text[TEXT_CAP];
    struct certificate own;
    struct authority *authority = authority_new();
    struct authority *stranger = authority_new();
    authority_issue(authority, certificates[_i].names, /* ends_in_s= */ 3600, &own);
    (void)snprintf(port, sizeof(port), "%d", port_reserve());
    scene.redis = redis_server_start("--bind", "127.0.0.1", "--tls-port", port, "--tls-cert-file",
                                     own.cert_path, "--tls-key-file", own.key_path,
                                     "--tls-ca-cert-file", authority_path(authority), NULL);
    (void)snprintf(url, sizeof(url), "%s://127.0.0.1:%s", certificates[_i].scheme, port);
    (void)snprintf(text, sizeof(text), REDIS_PATIENT "[tls]\nca_file = %s\n",
                   authority_path(certificates[_i].is_trusted ? authority : stranger));
    bool has_tls = strcmp(certificates[_i].scheme, "rediss") == 0;
    diagnosis_start_daemon(url, has_tls ? text : REDIS_PATIENT);
    const char *remedy = diagnosis_await("redis_unusable", has_tls ? "certificate" : "");
    expect_remedy(remedy, certificates[_i].advice);
    expect_text(remedy, ": reload the daemon");

    char cured[4 * TEXT_CAP];
    (void)snprintf(cured, sizeof(cured),
                   "[listen]\nsocket = %s\n[redis]\nurl = rediss://127.0.0.1:%s\n" REDIS_PATIENT
                   "[tls]\nca_file = %s\ncert_file = %s\nkey_file = %s\nserver_name = %s\n",
                   scene.rlockd->socket_path, port, authority_path(authority), own.cert_path,
                   own.key_path, strchr(certificates[_i].names, ':') + 1);
    rlockd_configure_text(scene.rlockd, cured);
    rlockd_reload(scene.rlockd);
    diagnosis_await_cure();
    authority_free(authority);
    authority_free(stranger);
}
END_TEST

/* Neither finding is a problem, because locks work. */
START_TEST(test_no_journal)
{
    start_daemon("", "", REDIS_PATIENT "[session]\njournal = /no/such/directory/journal\n");
    expect_text(diagnosis_await("no_journal", "/no/such/directory/journal"),
                "then, when no job here holds a lock: restart the daemon\n");
    diagnosis_await_cure();
}
END_TEST

START_TEST(test_journal_is_off)
{
    start_daemon("", "", REDIS_PATIENT "[session]\njournal = none\n");
    ck_assert_str_eq(diagnosis_await("journal_off", ""), "");
    diagnosis_await_cure();
}
END_TEST

Suite *test_causes_suite(void)
{
    Suite *suite = suite_create("causes");
    TCase *tcase = scene_case(suite, "socket", open_redis);
    tcase_add_loop_test(tcase, test_state, 0, sizeof(states) / sizeof(states[0]));
    tcase_add_test(tcase, test_room_for_one_connection);
    tcase_add_test(tcase, test_redis_cannot_save);
    tcase_add_test(tcase, test_redis_is_down);
    tcase_add_test(tcase, test_scripts_are_refused);
    tcase_add_loop_test(tcase, test_url, 0, sizeof(urls) / sizeof(urls[0]));
    tcase_add_loop_test(tcase, test_later_file_overrides, 0, 2);
    tcase_add_test(tcase, test_new_password_needs_no_reload);
    tcase_add_loop_test(tcase, test_variable_instead_of_file, 0, 2);
    tcase_add_test(tcase, test_variable_needs_a_restart);
    tcase_add_test(tcase, test_name_lookup);
    tcase_add_test(tcase, test_no_journal);
    tcase_add_test(tcase, test_journal_is_off);

    tcase = scene_case(suite, "tls", NULL);
    tcase_add_loop_test(tcase, test_tls, 0, sizeof(certificates) / sizeof(certificates[0]));
    return suite;
}
