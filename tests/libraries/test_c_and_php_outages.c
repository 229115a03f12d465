/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the libraries whose release blocks, with the shipped defaults and the tests' clock, while
 * Redis or the daemon is away. Each of the programs outage_client.* prints these lines, and makes
 * no call until the test has replied:
 *
 *     works       it has acquired the key "k"
 *     valid       only with the word `check`: the lock is still held
 *     released    the calls that end the lock have returned
 *     works       it has acquired the key again; the program in PHP does not wait for it
 *     valid       that lock is still held
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <glob.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_c_and_php_outages_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

#define C "$PROGRAM "
#define PHP_WITH(options) "php -n " options " tests/libraries/php/programs/outage_client.php "
#define PHP PHP_WITH("")

enum { STRIDE_MS = 500, LATE_MS = 100000 };

static struct command *program;
static int64_t outage_at_ms;

static void open_scene(void)
{
    job_set_noon();
    scene_open_still_default();
}

static void build_program(void)
{
    static const char script[] =
        "export PKG_CONFIG_PATH=$(realpath \"${RLOCK_BUILD:-build}\");"
        "cc -std=gnu23 -o $PROGRAM tests/libraries/programs/outage_client.c "
        "-Wl,-rpath,$PKG_CONFIG_PATH $(pkg-config --cflags --libs rlock)";
    char path[SCRATCH_PATH_CAP];
    skip_if_instrumented();
    ck_assert_int_eq(setenv("PROGRAM", scratch_path(path, "outage_client"), 1), 0);
    command_expect_success((const char *[]){"env", "-u", "LD_PRELOAD", "sh", "-c", script, NULL});
}

static void start_program(const char *line)
{
    char script[256];
    bool is_c = strncmp(line, C, strlen(C)) == 0;
    skip_unless_program(is_c ? "cc" : "php");
    if (is_c) {
        build_program();
    }
    (void)snprintf(script, sizeof(script), "exec %s", line);
    ck_assert_int_eq(setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1), 0);
    program = command_start((const char *[]){"sh", "-c", script, NULL});
    ck_assert_pstr_eq(command_line(program), "works");
}

static void end_program(void)
{
    command_close_input(program);
    scene_follow_waits();
    ck_assert_int_eq(command_wait(program), 0);
}

static void kill_daemon(void)
{
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
}

static void start_daemon(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* The strides are so short that the library does not take the program for a busy one. */
static void pass_until(int64_t outage_ms)
{
    while (scene_now_ms() < outage_at_ms + outage_ms) {
        scene_pass_ms(STRIDE_MS);
    }
}

static void release_without_daemon(bool hangs)
{
    if (hangs) {
        rlockd_signal(scene.rlockd, SIGSTOP);
    } else {
        kill_daemon();
    }
    outage_at_ms = scene_now_ms();
    command_type(program, "\n");
}

/* The lease has not expired, so only a release can free the key. */
static void expect_release_at_next_daemon(const char *line)
{
    start_daemon();
    scene_wait_ms(2000);
    struct client *observer = scene_client();
    ck_assert_int_eq(client_stat(observer, "unlocks") + client_stat(observer, "abandoned"), 1);
    if (strstr(line, "job") != NULL) {
        ck_assert_str_eq(job_state(scene.rlockd, "k"), "ok");
    } else {
        ck_assert(!probe_has(scene.probe, "k"));
    }
}

/* --- a release while the daemon is away ------------------------------------------------------- */

static const struct {
    const char *line;
    bool hangs;
} brief_releases[] = {
    {.line = C "unlock"},
    {.line = C "free"},
    {.line = C "close"},
    {.line = C "unlock free close"},
    {.line = C "job on_success unlock free"},
    {.line = C "job on_success close"},
    {.line = C "brief_unlock free", .hangs = true},
    {.line = C "close", .hangs = true},
    {.line = PHP},
    {.line = PHP "job on_success"},
    {.line = PHP, .hangs = true},
};

START_TEST(test_a_release_waits_30_seconds_and_is_delivered_later)
{
    start_program(brief_releases[_i].line);
    release_without_daemon(brief_releases[_i].hangs);
    pass_until(29000);
    command_expect_silence(program);
    pass_until(36000); /* rlock_close() adds three seconds to an earlier wait */
    ck_assert(command_is_readable(program));
    ck_assert_pstr_eq(command_line(program), "released");
    scene_pass_ms(outage_at_ms + LATE_MS - scene_now_ms());
    if (brief_releases[_i].hangs) {
        kill_daemon();
    }
    expect_release_at_next_daemon(brief_releases[_i].line);
    end_program();
}
END_TEST

/* The daemon's death does not begin a new wait. */
START_TEST(test_a_release_waits_30_seconds_for_a_daemon_that_hangs_and_dies)
{
    static const char *const lines[] = {C "brief_unlock free", C "close", PHP};
    start_program(lines[_i]);
    release_without_daemon(/* hangs= */ true);
    pass_until(20000);
    kill_daemon();
    pass_until(32000);
    ck_assert(command_is_readable(program));
    ck_assert_pstr_eq(command_line(program), "released");
    pass_until(45000);
    expect_release_at_next_daemon(lines[_i]);
    end_program();
}
END_TEST

/* The program has chosen the ttl, its exit would lose the result of a daily job, or nothing could
 * deliver the release for it. */
static const char *const long_releases[] = {
    C "job on_success ttl close",
    C "job unlock free",
    C "job close",
    C "refresh free",
    C "share unlock free",
    PHP "job on_success ttl",
    PHP "job",
    PHP "refresh",
    PHP_WITH("-d disable_functions=proc_open"),
    PHP_WITH("-d open_basedir=$PWD"), /* it cannot list the files that a courier must close */
};

START_TEST(test_a_release_waits_for_the_whole_lease)
{
    start_program(long_releases[_i]);
    release_without_daemon(/* hangs= */ false);
    pass_until(LATE_MS);
    command_expect_silence(program);
    expect_release_at_next_daemon(long_releases[_i]);
    ck_assert_pstr_eq(command_line(program), "released");
    end_program();
}
END_TEST

/* Returns the pid of the courier in PHP for the scene's socket, or 0. */
static pid_t find_php_courier(void)
{
    glob_t paths;
    pid_t pid = 0;
    ck_assert_int_eq(glob("/proc/[0-9]*/cmdline", 0, NULL, &paths), 0);
    for (size_t i = 0; i < paths.gl_pathc; i++) {
        char text[4096];
        FILE *file = fopen(paths.gl_pathv[i], "re");
        if (file == NULL) {
            continue;
        }
        size_t len = fread(text, 1, sizeof(text), file);
        (void)fclose(file);
        const char *socket = scene.rlockd->socket_path;
        if (memmem(text, len, "courier_main.php", strlen("courier_main.php")) != NULL &&
            memmem(text, len, socket, strlen(socket)) != NULL) {
            pid = (pid_t)strtol(paths.gl_pathv[i] + strlen("/proc/"), NULL, 10);
        }
    }
    globfree(&paths);
    return pid;
}

static const char *const idle_programs[] = {C "unlock free", PHP};

/* The courier ends a session, which must not have the new lock. A script does not wait for its
 * courier, so that process is stopped until the grant. */
START_TEST(test_the_next_lock_outlives_the_courier)
{
    start_program(idle_programs[_i]);
    release_without_daemon(/* hangs= */ false);
    pass_until(45000);
    ck_assert_pstr_eq(command_line(program), "released");
    pid_t courier = find_php_courier();
    if (courier != 0) {
        idle_kill(courier, SIGSTOP);
    }
    start_daemon();
    command_type(program, "\n");
    scene_wait_ms(2000);
    if (courier != 0) {
        idle_kill(courier, SIGCONT);
    }
    scene_wait_ms(200);
    ck_assert_pstr_eq(command_line(program), "works");
    command_type(program, "\n");
    scene_wait_ms(200);
    ck_assert_pstr_eq(command_line(program), "valid");
    end_program();
}
END_TEST

/* It ends with the lease (0) or the script (1), and keeps none of the script's files open. */
START_TEST(test_the_courier_in_php_leaves_nothing_behind)
{
    char path[64], target[64] = "";
    start_program(PHP "9</dev/zero");
    release_without_daemon(/* hangs= */ false);
    pass_until(31000);
    ck_assert_pstr_eq(command_line(program), "released");
    pid_t courier = find_php_courier();
    ck_assert_int_ne(courier, 0);
    (void)snprintf(path, sizeof(path), "/proc/%d/fd/9", courier);
    (void)!readlink(path, target, sizeof(target) - 1);
    ck_assert_str_ne(target, "/dev/zero");
    if (_i == 0) {
        pass_until(119000);
        ck_assert_int_eq(find_php_courier(), courier);
        pass_until(123000);
    } else {
        command_signal(program, SIGKILL);
    }
    AWAIT(find_php_courier() == 0);
    start_daemon();
}
END_TEST

/* --- work during an outage -------------------------------------------------------------------- */

static const char *const workers[] = {
    C "check unlock", C "check job unlock", C "check job on_success unlock",
    PHP "check",      PHP "check job",      PHP "check job on_success",
};

static void finish_work(const char *line)
{
    command_type(program, "\n");
    ck_assert_pstr_eq(command_line(program), "valid");
    command_type(program, "\n");
    ck_assert_pstr_eq(command_line(program), "released");
    if (strstr(line, "job") != NULL) {
        scene_wait_ms(2000);
        ck_assert_str_eq(job_state(scene.rlockd, "k"), "ok");
    }
    end_program();
}

/* The outage begins just before a renewal, and the work outlasts the lease that Redis had. */
START_TEST(test_work_survives_a_minute_without_redis)
{
    start_program(workers[_i]);
    scene_wait_ms(38000);
    scene_stop_redis();
    scene_wait_ms(60000);
    scene_continue_redis();
    scene_wait_ms(40000);
    finish_work(workers[_i]);
}
END_TEST

START_TEST(test_work_without_calls_survives_100_seconds_without_the_daemon)
{
    start_program(workers[_i]);
    kill_daemon();
    scene_pass_ms(LATE_MS);
    start_daemon();
    scene_wait_ms(30000); /* beyond the lease that the daemon has found */
    command_type(program, "\n");
    scene_wait_ms(100); /* the client reconnects */
    ck_assert_pstr_eq(command_line(program), "valid");
    end_program();
}
END_TEST

/* The grant's validity has passed, so the job needs the unread report of the last renewal. */
START_TEST(test_a_long_job_is_valid_without_its_daemon)
{
    start_program(_i == 0 ? C "check job unlock" : PHP "check job");
    scene_wait_ms(130000);
    kill_daemon();
    scene_pass_ms(60000);
    outage_at_ms = scene_now_ms();
    command_type(program, "\n");
    pass_until(6000);
    ck_assert_pstr_eq(command_line(program), "valid");
    start_daemon();
    end_program();
}
END_TEST

Suite *test_c_and_php_outages_suite(void)
{
    Suite *suite = suite_create("c_and_php_outages");
    tcase_add_loop_test(scene_case(suite, "brief releases", open_scene),
                        test_a_release_waits_30_seconds_and_is_delivered_later, 0,
                        COUNT(brief_releases));
    tcase_add_loop_test(scene_case(suite, "long releases", open_scene),
                        test_a_release_waits_for_the_whole_lease, 0, COUNT(long_releases));
    TCase *tcase = scene_case(suite, "couriers", open_scene);
    tcase_add_loop_test(tcase, test_a_release_waits_30_seconds_for_a_daemon_that_hangs_and_dies, 0,
                        3);
    tcase_add_loop_test(tcase, test_the_next_lock_outlives_the_courier, 0, COUNT(idle_programs));
    tcase_add_loop_test(tcase, test_the_courier_in_php_leaves_nothing_behind, 0, 2);
    tcase_add_loop_test(scene_case(suite, "without Redis", open_scene),
                        test_work_survives_a_minute_without_redis, 0, COUNT(workers));
    tcase = scene_case(suite, "without the daemon", open_scene);
    tcase_add_loop_test(tcase, test_work_without_calls_survives_100_seconds_without_the_daemon, 0,
                        COUNT(workers));
    tcase_add_loop_test(tcase, test_a_long_job_is_valid_without_its_daemon, 0, 2);
    return suite;
}
