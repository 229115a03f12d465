/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs proto/cases.txt with each client whose language is installed: the locks in real time, and
 * the jobs by a clock that the test advances. $RLOCK_CASES names a program for another client,
 * which then replaces the bare client. $RLOCK_JOB_CASES names one that runs the jobs.
 */

#include "tests/lib/fake/wiretap.h"
#include "tests/lib/fixtures/cases.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>

Suite *test_cases_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

#define BUILD_C                                                                \
    "export PKG_CONFIG_PATH=$BUILD;"                                           \
    "cc -o $PROGRAM tests/libraries/programs/case_client.c -Wl,-rpath,$BUILD " \
    "$(pkg-config --cflags --libs rlock jansson)"
#define BUILD_GO "cd tests/libraries/go; GOCACHE=$BUILD/go go build -o $PROGRAM case_client.go"
#define PYTHON "python3 -B tests/libraries/python/case_client.py"
#define BARE_PYTHON "python3 -B tests/libraries/programs/bare_case_client.py"
#define NODE "node tests/libraries/node/case_client.mjs"
#define PHP "php -n tests/libraries/php/case_client.php"
#define JAVA "tests/libraries/java/run.sh rlock.CaseClient"
#define NO_DAEMON "env RLOCK_SOCKET=$PROGRAM.missing "

enum { DAY_MS = 86400000, WEEK_MS = 7 * DAY_MS };

struct case_client {
    const char *names; /* for the lines `for` of the file */
    const char *needs; /* a program that must be installed */
    const char *start; /* the shell's command that runs the client */
    const char *build; /* a script that writes $PROGRAM first; NULL: none */
};

static const struct {
    const char *title; /* of the test case */
    struct case_client client;
} lock_clients[] = {
    {"locks c", {"locks", "cc", "$PROGRAM", BUILD_C}},
    {"locks python", {"locks", "python3", PYTHON, NULL}},
    {"locks", {"locks", "python3", "${RLOCK_CASES:-" BARE_PYTHON "}", NULL}},
    {"locks node", {"locks", "node", NODE, NULL}},
    {"locks go", {"locks", "go", "$PROGRAM", BUILD_GO}},
    {"locks php", {"locks", "php", PHP, NULL}},
    {"locks java", {"locks", "javac", JAVA, NULL}},
};

static const struct case_client job_clients[] = {
    {"command", "python3", "python3 -B tests/libraries/programs/command_case_client.py", NULL},
    {"c libraries", "cc", "$PROGRAM", BUILD_C},
    {"python libraries", "python3", PYTHON, NULL},
    {"node libraries", "node", NODE, NULL},
    {"go libraries", "go", "$PROGRAM", "tests/libraries/go/build_with_clock.sh $BUILD $PROGRAM"},
    {"php libraries", "php", PHP, NULL},
    {"java libraries", "javac", JAVA, NULL},
    {"doubles", "python3", NO_DAEMON PYTHON " --double", NULL},
    {"doubles", "node", NO_DAEMON NODE " --double", NULL},
    {"doubles", "javac", NO_DAEMON JAVA " --double", NULL},
    {"other go libraries", "sh", "$RLOCK_JOB_CASES", NULL}, /* must be the last one */
};

static void export_build(void)
{
    char *build = realpath(getenv("RLOCK_BUILD") != NULL ? getenv("RLOCK_BUILD") : "build", NULL);
    setenv("BUILD", build, 1);
    free(build);
}

static void build_program(const struct case_client *client)
{
    char path[SCRATCH_PATH_CAP];
    skip_unless_program(client->needs);
    if (strcmp(client->needs, "cc") == 0) {
        skip_if_instrumented();
    } else if (strcmp(client->needs, "javac") == 0) {
        skip_unless_jdk();
    }
    export_build();
    setenv("PROGRAM", scratch_path(path, "case_client"), 1);
    if (client->build != NULL) {
        const char *argv[] = {"env", "-u", "LD_PRELOAD", "sh", "-euc", client->build, NULL};
        struct command *compiler = command_start(argv);
        compiler->silence_ms_max = 5 * AWAIT_MS_MAX;
        command_expect_end(compiler);
        ck_assert_msg(compiler->said_len == 0, "%s", compiler->said);
        ck_assert_int_eq(command_wait(compiler), 0);
    }
}

START_TEST(test_locks)
{
    char tapped[SCRATCH_PATH_CAP], script[256];
    const struct case_client *client = &lock_clients[_i].client;
    build_program(client);
    wiretap_start_at(scene.rlockd->socket_path, tapped);
    setenv("RLOCK_SOCKET", tapped, 1);
    (void)snprintf(script, sizeof(script), "exec %s", client->start);
    cases_run(client->names, script);
}
END_TEST

/* The daemon takes the clients for other users, because [acl] does not apply to its own. */
static void open_at_start(const char *extra)
{
    char libraries[2 * PATH_MAX];
    (void)snprintf(libraries, sizeof(libraries), "%s/preload/strangers.so:%s", getenv("BUILD"),
                   getenv("LD_PRELOAD"));
    setenv("LD_PRELOAD", libraries, 1);
    /* The cases always begin at the same time of the week. The clocks stay ahead of the machine's,
     * or Go would go back in time at its start. */
    scene_pass_ms(WEEK_MS - shifted_clock_wall_ms(scene.clock) % WEEK_MS + DAY_MS);
    scene_open(extra);
}

static void open_for_jobs(void)
{
    export_build();
    setenv("TZ", "UTC", 1);
    scene_open_still(open_at_start, "");
}

START_TEST(test_jobs)
{
    char script[256];
    build_program(&job_clients[_i]);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    (void)snprintf(script, sizeof(script), "export TZ=$PROGRAM_TZ; exec %s", job_clients[_i].start);
    cases_run(job_clients[_i].names, script);
}
END_TEST

Suite *test_cases_suite(void)
{
    static char titles[COUNT(job_clients)][32];
    Suite *suite = suite_create("cases");
    TCase *tcase;
    for (int i = 0; i < COUNT(lock_clients); i++) {
        tcase = scene_case(suite, lock_clients[i].title, scene_open_default);
        tcase_add_loop_test(tcase, test_locks, i, i + 1);
    }

    int n_job_clients = COUNT(job_clients) - (getenv("RLOCK_JOB_CASES") == NULL);
    for (int i = 0; i < n_job_clients; i++) {
        const char *names = job_clients[i].names;
        bool is_double = strcmp(names, "doubles") == 0;
        (void)snprintf(titles[i], sizeof(titles[i]), "jobs, %.*s%s%s", (int)strcspn(names, " "),
                       names, is_double ? ", " : "", is_double ? job_clients[i].needs : "");
        tcase = scene_case(suite, titles[i], open_for_jobs);
        tcase_add_loop_test(tcase, test_jobs, i, i + 1);
    }
    return suite;
}
