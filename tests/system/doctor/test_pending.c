/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `rlock doctor` names what a restart of the daemon would change. The default password
 * is in tests/release/dist/test_password.py, and under systemd in tests/release/service/checks.sh.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <grp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_pending_suite(void);

enum { TEXT_CAP = 1024 };

#define SECRET "s3cret"
#define LEAVES "would leave the other hosts"

static struct rlockd *other_host; /* without it, doctor exits with 1 */

static void open_hosts(void)
{
    scene_open(REDIS_PATIENT);
    other_host = scene_add_host(REDIS_PATIENT);
}

static void close_hosts(void)
{
    rlockd_free(other_host);
    scene_close();
}

static void write_private(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
    ck_assert_int_eq(chmod(path, 0600), 0);
}

/* Writes a further file of the configuration. `value` replaces the first ~ in the text. */
static void configure(const char *text, const char *value)
{
    char path[TEXT_CAP], content[TEXT_CAP];
    const char *mark = strchrnul(text, '~');
    (void)snprintf(content, sizeof(content), "%.*s%s%s", (int)(mark - text), text,
                   *mark != '\0' ? value : "", *mark != '\0' ? mark + 1 : "");
    (void)snprintf(path, sizeof(path), "%s.d", scene.rlockd->conf_path);
    (void)mkdir(path, 0700);
    (void)snprintf(path, sizeof(path), "%s.d/local.conf", scene.rlockd->conf_path);
    write_private(path, content);
}

static void expect_report(const char *text, bool is_expected)
{
    char *said = rlock_says(0, "doctor", "--json", NULL);
    ck_assert_msg((strstr(said, text) != NULL) == is_expected, "\"%s\": %s", text, said);
    ck_assert_msg(strstr(said, SECRET) == NULL, "%s", said);
    free(said);
}

enum effect { BY_RELOAD, BY_RESTART, LEAVES_THE_OTHERS };

static const struct {
    const char *text, *names;
    enum effect effect;
} changes[] = {
    {"[redis]\nurl = unix://~.new\n", "redis.url", LEAVES_THE_OTHERS},
    {"[redis]\nurl = unix://:" SECRET "@~?db=1\n", "redis.url, redis.password", LEAVES_THE_OTHERS},
    {"[lease]\nprefix = new:\n", "lease.prefix", LEAVES_THE_OTHERS},
    {"[sentinel]\nmaster = unused\n", "sentinel.master", BY_RESTART},
    {"[session]\njournal = none\n[listen]\nbacklog = 9\n", "listen.backlog, session.journal",
     BY_RESTART},
    {"[redis]\nurl = unix://:" SECRET "@~\n", "redis.password", BY_RELOAD},
    {"[lease]\nttl = 1m\n[limits]\nline = 32k\n", "lease.ttl, limits.line", BY_RELOAD},
    {"[acl]\nadmin = root\nallow = * *\n", "acl.allow, acl.admin", BY_RELOAD},
};

START_TEST(test_change)
{
    enum effect effect = changes[_i].effect;
    expect_report("pending_", false);
    configure(changes[_i].text, redis_server_socket(scene.redis));
    expect_report(changes[_i].names, true);
    expect_report("pending_reload", effect == BY_RELOAD);
    expect_report("pending_restart", effect != BY_RELOAD);
    expect_report(LEAVES, effect == LEAVES_THE_OTHERS);

    rlockd_reload(scene.rlockd);
    expect_report(changes[_i].names, effect != BY_RELOAD);
    configure("", "");
    expect_report("pending_", effect == BY_RELOAD);
}
END_TEST

START_TEST(test_group_of_the_socket)
{
    configure("[listen]\ngroup = ~\n", getgrgid(getegid())->gr_name);
    expect_report("listen.group", true);
    scene_close_clients();
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    scene_await_subscriptions(2);
    expect_report("pending_", false);
    configure("", "");
    expect_report("listen.group", true);
}
END_TEST

/* Any client can call doctor, so it must not be able to fill the log. */
START_TEST(test_same_settings_in_other_words)
{
    configure("\ufeff# note\r\n[Lease]\r\nttl=120000ms\r\nprefix = \"\"\r\n[acl]\r\nallow =\r\n",
              "");
    expect_report("pending_", false);
    ck_assert(!rlockd_log_has(scene.rlockd, "local.conf"));
    rlockd_reload(scene.rlockd);
    ck_assert(rlockd_log_has(scene.rlockd, "local.conf")); /* the warning about the empty rule */
}
END_TEST

static const struct {
    const char *text;
    bool is_reported;
} pauses[] = {
    {"[redis]\nfailover_pause = 30s\n", true},
    {"[redis]\nfailover_pause = 30s\n[lease]\nttl = 30s\n", false},
    {"[redis]\nfailover_pause = 2m\n", false},
    {"[redis]\nfailover_pause = auto\n", false},
    {"[redis]\nfailover_pause = 0\n", false},
};

START_TEST(test_pause_below_the_ttl)
{
    for (size_t i = 0; i < sizeof(pauses) / sizeof(pauses[0]); i++) {
        configure(pauses[i].text, "");
        rlockd_reload(scene.rlockd);
        expect_report("failover_pause: is shorter than [lease] ttl", pauses[i].is_reported);
    }
}
END_TEST

/* The error would quote a password that was pasted into the file. */
START_TEST(test_invalid_file)
{
    configure("[redis]\n" SECRET "==\n", "");
    expect_report("pending_error", true);
    expect_report("local.conf:2", true);
    configure("[redis]\nurl = rediss://127.0.0.1:1\n[tls]\nca_file = /no/such/file\n", "");
    expect_report("local.conf:4", true);
}
END_TEST

/* The daemon reads a password_file for each connection, so a new token needs no action. */
START_TEST(test_token_rotates)
{
    char path[SCRATCH_PATH_CAP];
    write_private(scratch_path(path, "token"), "old");
    configure("[redis]\npassword_file = ~\n", path);
    expect_report("redis.password_file", true);
    rlockd_reload(scene.rlockd);
    write_private(path, SECRET);
    expect_report("pending_", false);
    expect_report("new_password", true);
    write_private(path, "old");
    expect_report("new_password", false);
    ck_assert_int_eq(unlink(path), 0);
    expect_report("pending_error", true);
}
END_TEST

/* As with `rlockd -c <(...)`. Opening the pipe would block the daemon. */
START_TEST(test_pipe_is_not_read_again)
{
    ck_assert_int_eq(unlink(scene.rlockd->conf_path), 0);
    ck_assert_int_eq(mkfifo(scene.rlockd->conf_path, 0600), 0);
    expect_report("pending_", false);
}
END_TEST

Suite *test_pending_suite(void)
{
    Suite *suite = suite_create("pending");
    TCase *tcase = tcase_create("pending");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_change, 0, sizeof(changes) / sizeof(changes[0]));
    tcase_add_test(tcase, test_group_of_the_socket);
    tcase_add_test(tcase, test_same_settings_in_other_words);
    tcase_add_test(tcase, test_pause_below_the_ttl);
    tcase_add_test(tcase, test_invalid_file);
    tcase_add_test(tcase, test_token_rotates);
    tcase_add_test(tcase, test_pipe_is_not_read_again);
    suite_add_tcase(suite, tcase);
    return suite;
}
