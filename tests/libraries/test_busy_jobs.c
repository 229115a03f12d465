/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A job in each language keeps its lock through a restart and a crash of the daemon, although it is
 * too busy to reconnect for much longer than its grace. Everything has its default configuration.
 * The jobs read calls and print outcomes in the format of proto/cases.txt.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_busy_jobs_suite(void);

enum {
    BUSY_MS = 3 * 60 * 1000,
    BUSY_STRIDE_MS = 500,
};

/* How a job is kept from using its connection. */
enum busy_way {
    BUSY_READING, /* it blocks in a read of its input */
    BUSY_STOPPED, /* by SIGSTOP, because its library has a thread */
};

static const struct busy_language {
    const char *program; /* the row is skipped without it */
    const char *build;   /* a script that makes $PROGRAM; NULL: none is needed */
    const char *run;
    enum busy_way way;
} busy_languages[] = {
    {"cc",
     "export PKG_CONFIG_PATH=$BUILD;"
     "cc -o $PROGRAM tests/libraries/programs/case_client.c "
     "$(pkg-config --cflags --libs rlock jansson)",
     "LD_LIBRARY_PATH=$BUILD exec $PROGRAM", BUSY_READING},
    {"python3", NULL, "exec python3 -B tests/libraries/python/case_client.py", BUSY_STOPPED},
    {"node", NULL, "exec node tests/libraries/node/busy_job.mjs", BUSY_READING},
    {"go", "cd tests/libraries/go; GOCACHE=$BUILD/go go build -o $PROGRAM case_client.go",
     "exec $PROGRAM", BUSY_STOPPED},
    {"php", NULL, "exec php -n tests/libraries/php/case_client.php", BUSY_READING},
    {"javac", NULL, "exec tests/libraries/java/run.sh rlock.CaseClient", BUSY_STOPPED},
};

static struct command *busy_start_script(const char *script)
{
    const char *argv[] = {"sh", "-euc", script, NULL};
    return command_start(argv);
}

static void busy_prepare(const struct busy_language *language)
{
    char path[SCRATCH_PATH_CAP];
    skip_unless_program(language->program);
    if (strcmp(language->program, "cc") == 0) {
        skip_if_instrumented();
    } else if (strcmp(language->program, "javac") == 0) {
        skip_unless_jdk();
    }
    char *build = realpath(getenv("RLOCK_BUILD") != NULL ? getenv("RLOCK_BUILD") : "build", NULL);
    ck_assert_ptr_nonnull(build);
    setenv("BUILD", build, 1);
    free(build);
    setenv("PROGRAM", scratch_path(path, "job"), 1);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    if (language->build != NULL) {
        struct command *compiler = busy_start_script(language->build);
        compiler->silence_ms_max = 5 * AWAIT_MS_MAX;
        const char *complaint = command_line(compiler);
        ck_assert_msg(complaint == NULL, "%s: %s", language->program, complaint);
        ck_assert_int_eq(command_wait(compiler), 0);
    }
}

/* Returns a job that holds `key` and runs no code of its library. */
static struct command *busy_start_job(const struct busy_language *language, const char *key)
{
    char call[64];
    struct command *job = busy_start_script(language->run);
    (void)snprintf(call, sizeof(call), "{\"call\":\"lock\",\"key\":\"%s\"}\n", key);
    command_type(job, call);
    const char *outcome = command_line(job);
    ck_assert_msg(outcome != NULL && strstr(outcome, "\"fence\"") != NULL, "%s: %s",
                  language->program, outcome != NULL ? outcome : "the job has ended");
    if (language->way == BUSY_STOPPED) {
        command_signal(job, SIGSTOP);
        command_await_stop(job->pid);
    }
    return job;
}

/* Returns a client of the new daemon. */
static struct client *busy_restart_daemon(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), signo == SIGKILL ? 128 + SIGKILL : 0);
    scene_pass_ms(BUSY_STRIDE_MS);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    struct client *client = scene_client();
    AWAIT(client_stat(client, "redis_up") == 1);
    return client;
}

static bool busy_key_is(struct client *client, const char *key, const char *state)
{
    return member_is(client_call(client, "inspect", "{'key':'%s'}", key), "state", state);
}

/* Lets BUSY_MS pass, and checks that `rival` cannot acquire the keys of the jobs afterwards. */
static void busy_expect_held(const struct busy_language *language, struct client *rival)
{
    for (int ms = 0; ms < BUSY_MS; ms += BUSY_STRIDE_MS) {
        scene_pass_ms(BUSY_STRIDE_MS);
        ck_assert_msg(busy_key_is(rival, "finished", "held"),
                      "%s: the job loses its lock after %d ms", language->program,
                      ms + BUSY_STRIDE_MS);
    }
    client_expect_error(rival, client_ask(rival, "try_lock", "{'key':'killed'}"), 1, "held");
    client_expect_error(rival, client_ask(rival, "try_lock", "{'key':'finished'}"), 1, "held");
}

START_TEST(test_busy_job_keeps_its_lock)
{
    const struct busy_language *language = &busy_languages[_i];
    busy_prepare(language);
    struct command *killed = busy_start_job(language, "killed");
    struct command *finished = busy_start_job(language, "finished");

    busy_expect_held(language, busy_restart_daemon(SIGTERM));
    struct client *rival = busy_restart_daemon(SIGKILL);
    busy_expect_held(language, rival);

    command_signal(killed, SIGKILL);
    ck_assert_int_eq(command_wait_signal(killed), SIGKILL);
    /* The clock stands still, so no timeout can free the key. */
    AWAIT(busy_key_is(rival, "killed", "free"));

    scene_start_clock(); /* a library can pause before it reconnects */
    command_signal(finished, SIGCONT);
    command_type(finished, "{\"call\":\"unlock\"}\n");
    ck_assert_pstr_eq(command_line(finished), "{}");
    (void)client_lock(rival, "finished");
    ck_assert_int_eq(client_stat(rival, "unlocks"), 1);
    command_close_input(finished);
    ck_assert_int_eq(command_wait(finished), 0);
}
END_TEST

Suite *test_busy_jobs_suite(void)
{
    Suite *suite = suite_create("busy_jobs");
    TCase *tcase = scene_case(suite, "busy_jobs", scene_open_still_default);
    tcase_add_loop_test(tcase, test_busy_job_keeps_its_lock, 0,
                        sizeof(busy_languages) / sizeof(busy_languages[0]));
    return suite;
}
