/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock doctor`: what it finds. The other host is a second daemon. test_causes.c and
 * test_remedies.c test its remedies.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_doctor_suite(void);

static struct rlockd *doctor_other;
static bool doctor_has_silent_host; /* the test has stopped a daemon */

/* Starts the other host with this configuration, whose Redis may have a database: "?db=1". */
static void doctor_start_other(const char *database, const char *extra)
{
    char url[SCRATCH_PATH_CAP + 8];
    snprintf(url, sizeof(url), "%s%s", redis_server_socket(scene.redis), database);
    doctor_other = rlockd_start(url, extra);
    AWAIT(probe_n_listening(scene.probe) == 2);
}

static void doctor_open(void)
{
    scene_open("");
    (void)preload_begin("host", "RLOCK_TEST_HOST", 1);
    setenv("RLOCK_TEST_HOST", "other-host", 1);
    doctor_start_other("", "");
    preload_end("RLOCK_TEST_HOST");
}

static void doctor_close(void)
{
    if (doctor_other != NULL) {
        rlockd_free(doctor_other);
    }
    scene_close();
}

/* Returns what rlock doctor prints; the caller frees it. `option` can be NULL. The other daemons
 * have only half a second to answer, so they are asked until they have answered in time. */
static char *doctor_run(const char *socket, const char *option, int status)
{
    const char *const argv[] = {rlock_program(), "doctor", option, NULL};
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    setenv("RLOCK_SOCKET", socket, 1);
    for (;;) {
        struct command *command = command_start(argv);
        command_expect_end(command);
        char *said = strdup(command->said);
        int ended = command_wait(command);
        bool is_complete = strstr(said, "(no answer)") == NULL && strstr(said, "no_answer") == NULL;
        if (is_complete || doctor_has_silent_host) {
            ck_assert_msg(ended == status, "%s", said);
            return said;
        }
        ck_assert_msg(await_now_ms() < end_ms, "%s", said);
        free(said);
    }
}

/* Only a line with nothing but a command or a path is allowed to be wider than a terminal. */
static void doctor_expect_narrow_remedies(const char *said)
{
    const size_t title_len = strlen("remedy ");
    for (const char *line = said; *line != '\0'; line = strchr(line, '\n') + 1) {
        bool is_remedy = line[0] == ' ' || strncmp(line, "remedy ", title_len) == 0;
        if (is_remedy && strcspn(line, "\n") > 80) {
            const char *text = line + title_len + strspn(line + title_len, " ");
            ck_assert_msg(text[0] == '/' || strstr(text, "redis-cli ") == text, "%s", line);
        }
    }
}

static char *doctor_says(const struct rlockd *rlockd, int status)
{
    char *said = doctor_run(rlockd->socket_path, NULL, status);
    doctor_expect_narrow_remedies(said);
    return said;
}

/* Runs it, and expects this text, or with NULL that all is well. */
static void doctor_expect_at(const struct rlockd *rlockd, const char *text)
{
    char *said = doctor_says(rlockd, text != NULL);
    ck_assert_msg(strstr(said, text != NULL ? text : "shared with ") != NULL, "%s", said);
    ck_assert_msg((strstr(said, "wrong") != NULL) == (text != NULL), "%s", said);
    free(said);
}

static void doctor_expect(const char *text)
{
    doctor_expect_at(scene.rlockd, text);
}

/* Returns the report of --json; the caller frees it. */
static json_t *doctor_report(const char *socket, int status)
{
    char *said = doctor_run(socket, "--json", status);
    json_t *report = json_loads(said, 0, NULL);
    ck_assert_msg(json_object_size(report) == 5, "%s", said);
    ck_assert(json_is_true(json_object_get(report, "ok")) == (status == 0));
    free(said);
    return report;
}

/* Expects that the report has exactly one finding, and that the finding has a remedy. */
static void doctor_expect_finding(const json_t *report, const char *id, const char *severity)
{
    const json_t *findings = json_object_get(report, "findings");
    const json_t *finding = json_array_get(findings, 0);
    ck_assert_uint_eq(json_array_size(findings), 1);
    ck_assert_str_eq(member_text(finding, "id"), id);
    ck_assert_str_eq(member_text(finding, "severity"), severity);
    ck_assert_str_ne(member_text(finding, "message"), "");
    ck_assert(json_is_string(json_array_get(json_object_get(finding, "remedy"), 0)));
}

/* A first host is not called wrong, and gets a short remedy, but scripts still see a problem. */
static void doctor_expect_alone(void)
{
    char *said = doctor_says(scene.rlockd, 1);
    ck_assert_msg(strstr(said, "\nalone  no other host uses this Redis, which is on this host") !=
                      NULL,
                  "%s", said);
    const char *remedy = strstr(said, "\nremedy set up the second host");
    ck_assert_msg(remedy != NULL, "%s", said);
    const char *second_line = strchr(remedy + 1, '\n') + 1;
    ck_assert_msg(strcspn(second_line, "\n") + 1 == strlen(second_line), "too long: %s", said);
    ck_assert_msg(strstr(said, "wrong") == NULL, "%s", said);
    free(said);
    json_t *report = doctor_report(scene.rlockd->socket_path, 1);
    doctor_expect_finding(report, "no_other_host", "problem");
    json_decref(report);
}

START_TEST(test_all_is_well)
{
    char *said = doctor_says(scene.rlockd, 0), *line = strstr(said, "locks  ");
    ck_assert_msg(strstr(said, "shared with other-host (") != NULL, "%s", said);
    ck_assert_msg(strstr(said, "advice") == NULL, "%s", said);
    ck_assert_ptr_nonnull(line);
    line[strcspn(line, "\n")] = '\0';
    char *said_there = doctor_says(doctor_other, 0);
    ck_assert_msg(strstr(said_there, line) != NULL, "%s", said_there); /* the same name */
    free(said);
    free(said_there);
}
END_TEST

START_TEST(test_json)
{
    json_t *report = doctor_report(scene.rlockd->socket_path, 0);
    const json_t *other = json_array_get(json_object_get(report, "others"), 0);
    ck_assert_int_eq(member_int(json_object_get(report, "server"), "database"), 0);
    ck_assert_str_eq(member_text(json_object_get(report, "redis"), "address"),
                     redis_server_socket(scene.redis));
    ck_assert_str_eq(member_text(other, "name"), "other-host");
    ck_assert(json_is_true(json_object_get(other, "shares_locks")));
    ck_assert(json_is_null(json_object_get(other, "error")));
    ck_assert_uint_eq(json_array_size(json_object_get(report, "findings")), 0);
    json_decref(report);

    probe_do(scene.probe, "CONFIG SET maxmemory-policy allkeys-lru");
    probe_do(scene.probe, "CONFIG SET maxmemory 100mb");
    report = doctor_report(scene.rlockd->socket_path, 0);
    doctor_expect_finding(report, "eviction", "advice");
    json_decref(report);

    report = doctor_report("/no/such/socket\xff", 69);
    doctor_expect_finding(report, "no_daemon", "problem");
    ck_assert(json_is_null(json_object_get(report, "server")));
    json_decref(report);
}
END_TEST

/* Nothing is left of the lock that it takes as a test, and another doctor may run at the same
 * time. */
START_TEST(test_two_at_once)
{
    struct command *first = rlock_start("doctor", NULL), *second = rlock_start("doctor", NULL);
    ck_assert_int_eq(command_wait(first), 0);
    ck_assert_int_eq(command_wait(second), 0);
    AWAIT(!probe_has(scene.probe, "rlock-doctor")); /* the lease can linger */
}
END_TEST

START_TEST(test_eviction)
{
    probe_do(scene.probe, "CONFIG SET maxmemory-policy allkeys-lru");
    doctor_expect(NULL); /* without a limit, Redis evicts nothing */
    probe_do(scene.probe, "CONFIG SET maxmemory 100mb");
    char *said = doctor_says(scene.rlockd, 0); /* with room, it only gets advice */
    ck_assert_msg(strstr(said, "maxmemory-policy is allkeys-lru\n") != NULL, "%s", said);
    free(said);
}
END_TEST

/* The address leads to a replica, whose master is named. */
START_TEST(test_replica)
{
    char wanted[128];
    int port = port_reserve();
    snprintf(wanted, sizeof(wanted), "is a replica, not a master; the master is 127.0.0.1:%d\n",
             port);
    probe_do(scene.probe, "REPLICAOF 127.0.0.1 %d", port);
    AWAIT(scene_stat("redis_up") == 0);
    doctor_expect(wanted);
    probe_do(scene.probe, "REPLICAOF NO ONE");
    AWAIT(scene_stat("redis_up") == 1);
}
END_TEST

START_TEST(test_redis_is_gone)
{
    redis_server_kill(scene.redis);
    AWAIT(scene_stat("redis_up") == 0);
    doctor_expect("wrong  the daemon cannot use Redis: ");
    redis_server_restart(scene.redis);
}
END_TEST

/* Redis has forgotten all, and a host that may have locks does not answer. */
START_TEST(test_new_locks_wait)
{
    doctor_expect_at(doctor_other, NULL); /* its lock means that the other daemon knows it */
    rlockd_signal(doctor_other, SIGSTOP);
    doctor_has_silent_host = true;
    probe_do(scene.probe, "FLUSHALL");
    doctor_expect("remedy nothing: new locks are granted when ");
    rlockd_signal(doctor_other, SIGCONT);
}
END_TEST

/* --- hosts that do not exclude each other ----------------------------------------------------- */

START_TEST(test_another_database)
{
    doctor_start_other("?db=1", "");
    doctor_expect("uses database 1 of this Redis, and this host database 0");
    doctor_expect_at(doctor_other, "uses database 0 of this Redis, and this host database 1");
}
END_TEST

START_TEST(test_another_prefix)
{
    doctor_start_other("", "[lease]\nprefix = a\xc2\x9b:\n");
    doctor_expect("uses the prefix \"a?:\", and this host \"\"");
}
END_TEST

START_TEST(test_a_redis_of_its_own)
{
    struct redis_server *redis = redis_server_start(NULL);
    doctor_other = rlockd_start(redis_server_socket(redis), "");
    doctor_expect_alone();
    rlockd_free(doctor_other);
    doctor_other = NULL;
    redis_server_stop(redis);
}
END_TEST

START_TEST(test_same_host_name)
{
    char wanted[300];
    doctor_start_other("", "");
    json_t *report = doctor_report(scene.rlockd->socket_path, 0);
    const json_t *other = json_array_get(json_object_get(report, "others"), 0);
    doctor_expect_finding(report, "same_host_name", "advice");
    snprintf(wanted, sizeof(wanted), "shared with %s#%.8s (", member_text(other, "host"),
             member_text(other, "instance"));
    char *said = doctor_says(scene.rlockd, 0);
    ck_assert_msg(strstr(said, wanted) != NULL, "%s", said);
    free(said);
    json_decref(report);
}
END_TEST

/* A host can be alone in a sandbox, but the variable excuses no daemon outside of its folder. */
START_TEST(test_sandbox)
{
    char folder[SCRATCH_PATH_CAP];
    snprintf(folder, sizeof(folder), "%s", scene.rlockd->socket_path);
    char *slash = strrchr(folder, '/');
    *slash = '\0';
    setenv("RLOCK_SANDBOX", folder, 1);
    free(doctor_says(scene.rlockd, 0));
    slash[-1] = '\0';
    setenv("RLOCK_SANDBOX", folder, 1);
    doctor_expect_alone();
}
END_TEST

/* A daemon that does not answer delays the reply for half a second, and is named. */
START_TEST(test_no_answer)
{
    doctor_expect_at(doctor_other, NULL); /* its lock means that it has announced its name */
    rlockd_signal(doctor_other, SIGSTOP);
    doctor_has_silent_host = true;
    char *said = doctor_says(scene.rlockd, 0);
    ck_assert_msg(strstr(said, "shared with other-host (no answer)\n") != NULL, "%s", said);
    free(said);
    rlockd_signal(doctor_other, SIGCONT);
}
END_TEST

/* One of three daemons ends. That is no fault. A killed one stays on the list of hosts for a
 * while. */
START_TEST(test_stopped_daemon)
{
    doctor_start_other("", "");
    struct rlockd *third = rlockd_start(redis_server_socket(scene.redis), "");
    doctor_expect_at(third, NULL); /* its lock means that it is on the list */
    rlockd_signal(third, _i == 0 ? SIGTERM : SIGKILL);
    (void)rlockd_wait(third);
    doctor_has_silent_host = true;
    char *said = doctor_says(scene.rlockd, 0);
    ck_assert_msg(_i == 0 || strstr(said, " (no answer)") != NULL, "%s", said);
    free(said);
    rlockd_free(third);
}
END_TEST

/* cron would start the same job on both hosts, and not at the same time. */
START_TEST(test_another_time)
{
    struct clock_page *clock = shifted_clock_begin();
    doctor_start_other("", "");
    shifted_clock_end();
    clock->realtime_ms = 90 * 60000 + 59000; /* 59 seconds for the way of the question */
    doctor_expect(" is 1h30m ahead of that of this host, so cron starts jobs earlier there\n");
    doctor_expect_at(doctor_other, " is 1h30m behind that of this host, ");
    clock->realtime_ms = 1000;
    doctor_expect(NULL);
}
END_TEST

START_TEST(test_another_zone)
{
    char zone[32];
    struct tm local;
    time_t now = time(NULL);
    long behind_min = 5 * 60 - localtime_r(&now, &local)->tm_gmtoff / 60;
    snprintf(zone, sizeof(zone), "ZZZ%c%ld:%02ld", behind_min < 0 ? '-' : '+',
             labs(behind_min) / 60, labs(behind_min) % 60);
    setenv("TZ", zone, 1);
    (void)preload_begin("host", "RLOCK_TEST_HOST", 1);
    setenv("RLOCK_TEST_HOST", "other-host", 1);
    doctor_start_other("", "");
    preload_end("RLOCK_TEST_HOST");
    json_t *report = doctor_report(scene.rlockd->socket_path, 0);
    doctor_expect_finding(report, "zone_differs", "advice");
    char *said = doctor_says(scene.rlockd, 0);
    ck_assert_msg(strstr(said, " is 5h0m behind that of this daemon") != NULL, "%s", said);
    free(said);
    json_decref(report);
}
END_TEST

/* --- no daemon -------------------------------------------------------------------------------- */

static const struct {
    const char *state, *want;
} doctor_services[] = {
    {"LoadState=not-found\\nActiveState=inactive", "not installed as a service"},
    {"LoadState=loaded\\nActiveState=inactive", "sudo systemctl enable --now rlockd"},
    {"LoadState=loaded\\nActiveState=failed", "journalctl -u rlockd"},
    {"", "rlockd -c /etc/rlockd/rlockd.conf"},
};

static void doctor_write_program(const char *dir, const char *name, const char *script)
{
    char path[2 * SCRATCH_PATH_CAP];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "#!/bin/sh\n%s\n", script);
    fclose(file);
    ck_assert_int_eq(chmod(path, 0700), 0);
}

/* Runs doctor with these scripts in place of systemd's programs, and expects the text. In a
 * namespace without another daemon's socket, nothing else can be found. */
static void doctor_expect_of_service(const char *systemctl, const char *journalctl,
                                     const char *want)
{
    char dir[SCRATCH_PATH_CAP], script[256];
    const char *argv[] = {"unshare", "-n", "true", NULL};
    skip_unless_root();
    if (command_wait(command_start(argv)) != 0) {
        skip_for_lack_of("a network namespace");
    }
    ck_assert_int_eq(mkdir(scratch_path(dir, "bin"), 0700), 0);
    doctor_write_program(dir, "systemctl", systemctl);
    doctor_write_program(dir, "journalctl", journalctl);
    snprintf(script, sizeof(script), "PATH=%.200s:$PATH exec \"$0\" doctor", dir);
    const char *run[] = {"unshare", "-n", "sh", "-c", script, rlock_program(), NULL};
    setenv("RLOCK_SOCKET", "/no/such/socket", 1);
    struct command *command = command_start(run);
    command_expect(command, "no daemon at /no/such/socket, which RLOCK_SOCKET names: ");
    command_expect(command, want);
    ck_assert_int_eq(command_wait(command), 69);
}

START_TEST(test_the_service)
{
    char systemctl[256];
    snprintf(systemctl, sizeof(systemctl), "printf '%s\\n'", doctor_services[_i].state);
    doctor_expect_of_service(systemctl, "", doctor_services[_i].want);
}
END_TEST

#define FAILED "ActiveState=failed InvocationID=ab"
#define ENTRY(second, pid, priority, message)                                 \
    "echo '{\"__MONOTONIC_TIMESTAMP\":\"" #second "000000\",\"_PID\":\"" #pid \
    "\",\"PRIORITY\":\"" #priority "\",\"MESSAGE\":" message "}';"
#define CAUSE ENTRY(9, 7, 3, "\"cause\"")

/* Cases that a booted systemd shows only by chance. Process 7 was started in second 9. */
static const struct {
    const char *state, *journalctl, *want;
} doctor_failures[] = {
    /* journald does not know the unit of the line */
    {FAILED, "case $* in *'+ SYSLOG_IDENTIFIER=rlockd _PID=7 +'*) " CAUSE "; esac", "cause"},
    /* journald is late */
    {FAILED, "mkdir \"$0.asked\" || " CAUSE, "cause"},
    /* the pid has been used before */
    {FAILED, ENTRY(2, 7, 3, "\"stale\"") ENTRY(9, 7, 6, "\"info\"") CAUSE, "cause"},
    /* control characters */
    {FAILED, ENTRY(9, 7, 3, "[97,27,10,98]"), "a??b"},
    /* only systemd has logged */
    {FAILED, ENTRY(9, 1, 6, "\"start\"") ENTRY(9, 1, 4, "\"kill\"") ENTRY(9, 1, 3, "\"end\""),
     "kill"},
    /* the pause before a restart */
    {"ActiveState=activating Result=exit-code InvocationID=ab", CAUSE, "cause"},
    /* each look finds another attempt */
    {"ActiveState=activating Result=success InvocationID=$$", CAUSE, "cause"},
};

START_TEST(test_error_of_the_last_start)
{
    char systemctl[256], want[128];
    snprintf(systemctl, sizeof(systemctl),
             "case $* in *.socket) exit; esac; "
             "printf '%%s\\n' ExecMainPID=7 ExecMainStartTimestampMonotonic=9000000 %s",
             doctor_failures[_i].state);
    snprintf(want, sizeof(want), "directory\nrlock:   %s\nrlock: check that ",
             doctor_failures[_i].want);
    doctor_expect_of_service(systemctl, doctor_failures[_i].journalctl, want);
}
END_TEST

START_TEST(test_another_socket)
{
    setenv("RLOCK_SOCKET", "/no/such/socket", 1);
    const char *argv[] = {rlock_program(), "doctor", NULL};
    struct command *command = command_start(argv);
    command_expect(command, "might belong to a daemon"); /* only its path suggests that */
    command_expect(command, "to use it: export RLOCK_SOCKET=/");
    ck_assert_int_eq(command_wait(command), 69);
}
END_TEST

Suite *test_doctor_suite(void)
{
    Suite *suite = suite_create("doctor");
    TCase *tcase = tcase_create("two hosts");
    tcase_add_checked_fixture(tcase, doctor_open, doctor_close);
    tcase_add_test(tcase, test_all_is_well);
    tcase_add_test(tcase, test_json);
    tcase_add_test(tcase, test_two_at_once);
    tcase_add_test(tcase, test_eviction);
    tcase_add_test(tcase, test_replica);
    tcase_add_test(tcase, test_redis_is_gone);
    tcase_add_test(tcase, test_new_locks_wait);
    tcase_add_test(tcase, test_no_answer);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("one host");
    tcase_add_checked_fixture(tcase, scene_open_default, doctor_close);
    tcase_add_test(tcase, test_another_database);
    tcase_add_test(tcase, test_another_prefix);
    tcase_add_test(tcase, test_a_redis_of_its_own);
    tcase_add_test(tcase, test_same_host_name);
    tcase_add_test(tcase, test_sandbox);
    tcase_add_loop_test(tcase, test_stopped_daemon, 0, 2);
    tcase_add_test(tcase, test_another_time);
    tcase_add_test(tcase, test_another_zone);
    tcase_add_loop_test(tcase, test_the_service, 0,
                        sizeof(doctor_services) / sizeof(doctor_services[0]));
    tcase_add_loop_test(tcase, test_error_of_the_last_start, 0,
                        sizeof(doctor_failures) / sizeof(doctor_failures[0]));
    tcase_add_test(tcase, test_another_socket);
    suite_add_tcase(suite, tcase);
    return suite;
}
