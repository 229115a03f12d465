/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs proto/cases.txt with the client of each language that is installed. A small program does
 * what the file says: it reads a call from each line of its input, and prints what it gives.
 * $RLOCK_CASES names such a program for another language, which then replaces the bare client.
 */

#include "tests/lib/fake/wiretap.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/match.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_cases_suite(void);

#define CASES_PATH "proto/cases.txt"

#define CASES_IN_C                                           \
    "export PKG_CONFIG_PATH=$BUILD LD_LIBRARY_PATH=$BUILD;"  \
    "cc -o $PROGRAM tests/libraries/programs/case_client.c " \
    "$(pkg-config --cflags --libs rlock jansson);"           \
    "exec $PROGRAM"
#define CASES_IN_GO \
    "cd tests/libraries/go; GOCACHE=$BUILD/go go build -o $PROGRAM case_client.go; exec $PROGRAM"

static const struct {
    const char *program, *script;
} cases_clients[] = {
    {"cc", CASES_IN_C},
    {"python3", "exec python3 -B tests/libraries/python/case_client.py"},
    {"python3", "exec ${RLOCK_CASES:-python3 -B tests/libraries/programs/bare_case_client.py}"},
    {"node", "exec node tests/libraries/node/case_client.mjs"},
    {"go", CASES_IN_GO},
    {"php", "exec php -n tests/libraries/php/case_client.php"},
    {"javac", "exec tests/libraries/java/run.sh rlock.CaseClient"},
};

static const char *cases_where; /* the line of the file, for failures */

static json_t *cases_parse(const char *text)
{
    json_error_t error;
    json_t *value = json_loads(text, JSON_DECODE_ANY, &error);
    ck_assert_msg(value != NULL, "%s: %s", cases_where, error.text);
    return value;
}

/* Compares the outcome that the program sees. */
static void cases_see(struct command *program, const json_t *expected)
{
    const char *line = command_line(program);
    ck_assert_msg(line != NULL, "%s: the client has ended", cases_where);
    json_t *seen = cases_parse(line);
    ck_assert_msg(match_json(expected, seen, MATCH_ALL), "%s: it sees %s", cases_where, line);
    json_decref(seen);
}

/* Another program asks the daemon. With an id of its own, it does not wait for the reply. */
static void cases_ask(struct client *other, json_t *request)
{
    bool is_awaited = json_object_get(request, "id") == NULL;
    json_object_set_new(request, "jsonrpc", json_string("2.0"));
    if (is_awaited) {
        json_object_set_new(request, "id", json_integer(1));
    }
    char *line = json_dumps(request, JSON_COMPACT);
    client_send_bytes(other, line, strlen(line));
    client_send_bytes(other, "\n", 1);
    free(line);
    if (is_awaited) {
        (void)client_expect_result(other, 1);
    }
}

/* The other program loses its connection, and gets a new one. */
static void cases_restart(struct client **other)
{
    rlockd_signal(scene.rlockd, SIGKILL);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 128 + SIGKILL);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    client_close(*other);
    *other = scene_client();
    AWAIT(client_stat(*other, "redis_up") == 1);
}

/* Asks on a new connection, because the daemon might have been restarted. */
static int64_t cases_stat(const char *name)
{
    struct client *client = scene_client();
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

static void cases_pause(const struct command *program, int64_t n_renewals)
{
    command_signal(program, SIGSTOP);
    command_await_stop(program->pid);
    int64_t n_before = cases_stat("renewals");
    AWAIT(cases_stat("renewals") >= n_before + n_renewals);
    command_signal(program, SIGCONT);
}

/* Does what a line says. Requests and replies are on record before the program sees the outcome; a
 * notification may come later. */
static void cases_step(struct command *program, struct client **other, const char *word,
                       const char *text)
{
    if (strcmp(word, "kill") == 0) {
        cases_restart(other);
        return;
    }
    json_t *value = cases_parse(text);
    if (strcmp(word, "do") == 0) {
        command_type(program, text);
        command_type(program, "\n");
    } else if (strcmp(word, "sees") == 0) {
        cases_see(program, value);
    } else if (strcmp(word, "sent") == 0 || strcmp(word, "told") == 0) {
        int64_t end_ms = await_now_ms() + program->silence_ms_max;
        while (!wiretap_heard_json(value)) {
            ck_assert_msg(await_now_ms() < end_ms, "%s: there is no such message", cases_where);
            (void)poll(NULL, 0, 1);
        }
    } else if (strcmp(word, "other") == 0) {
        cases_ask(*other, value);
    } else if (strcmp(word, "wait") == 0) {
        AWAIT(cases_stat("claims_waiting") == json_integer_value(value));
    } else if (strcmp(word, "pause") == 0) {
        cases_pause(program, json_integer_value(value));
    } else {
        ck_abort_msg("%s: what is this?", cases_where);
    }
    json_decref(value);
}

static void cases_run(struct command *program)
{
    FILE *file = fopen(CASES_PATH, "re");
    struct client *other = scene_client();
    char line[4096], where[64], word[8];
    int number = 0, at;
    ck_assert_ptr_nonnull(file);
    cases_where = where;
    while (fgets(line, sizeof(line), file) != NULL) {
        (void)snprintf(where, sizeof(where), CASES_PATH ":%d", ++number);
        line[strcspn(line, "\n")] = '\0';
        if (line[0] != '#' && sscanf(line, "%7s %n", word, &at) == 1) {
            cases_step(program, &other, word, line + at);
        }
    }
    (void)fclose(file);
}

START_TEST(test_cases)
{
    char path[SCRATCH_PATH_CAP], tapped[SCRATCH_PATH_CAP];
    const char *argv[] = {"sh", "-euc", cases_clients[_i].script, NULL};
    skip_unless_program(cases_clients[_i].program);
    if (strcmp(cases_clients[_i].program, "cc") == 0) {
        skip_if_instrumented();
    } else if (strcmp(cases_clients[_i].program, "javac") == 0) {
        skip_unless_jdk();
    }
    char *build = realpath(getenv("RLOCK_BUILD") != NULL ? getenv("RLOCK_BUILD") : "build", NULL);
    setenv("BUILD", build, 1);
    setenv("PROGRAM", scratch_path(path, "case_client"), 1);
    wiretap_start_at(scene.rlockd->socket_path, tapped);
    setenv("RLOCK_SOCKET", tapped, 1);
    struct command *program = command_start(argv);
    program->silence_ms_max = 5 * AWAIT_MS_MAX; /* it may have to be compiled */
    cases_run(program);
    command_close_input(program);
    ck_assert_int_eq(command_wait(program), 0);
    free(build);
}
END_TEST

Suite *test_cases_suite(void)
{
    Suite *suite = suite_create("cases");
    TCase *tcase = scene_case(suite, "cases", scene_open_default);
    tcase_add_loop_test(tcase, test_cases, 0, sizeof(cases_clients) / sizeof(cases_clients[0]));
    return suite;
}
