/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that each flag and operand of rlock that belongs into a request reaches the daemon.
 */

#include "tests/lib/fake/wiretap.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>

Suite *test_rlock_flags_suite(void);

enum { TEXT_CAP = 512 };

static void open_tapped(void)
{
    char path[SCRATCH_PATH_CAP];
    scene_open_still_default();
    wiretap_start_at(scene.rlockd->socket_path, path);
    setenv("RLOCK_SOCKET", path, 1);
    setenv("RLOCK", rlock_program(), 1);
}

static void open_with_clock(void)
{
    scene_open_with_clock(scene_open, "timeout = 1m\n");
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("RLOCK", rlock_program(), 1);
}

static void run_script(const char *script)
{
    int status = command_wait(command_start((const char *[]){"sh", "-euc", script, NULL}));
    ck_assert_msg(status == 0, "status %d: %s", status, script);
}

/* --- flags of all commands that acquire a lock ------------------------------------------------ */

static const char *const lock_commands[] = {
    "$RLOCK run $FLAGS $KEY true",
    "$RLOCK hold --stdin $FLAGS $KEY </dev/null",
    "$RLOCK take --for 1h $FLAGS $KEY",
};

static const struct {
    const char *flags, *params;
} lock_flags[] = {
    {"-n", "'wait_ms':0"},
    {"--nb", "'wait_ms':0"},
    {"--nonblock", "'wait_ms':0"},
    {"-w 0", "'wait_ms':0"},
    {"--wait 10m", "'wait_ms':'*int*'"},
    {"--timeout forever", "'wait_ms':null"},
    {"-t 20.5", "'ttl_ms':20500"},
    {"--ttl 3m", "'ttl_ms':180000"},
    {"-s", "'mode':'shared'"},
    {"--shared", "'mode':'shared'"},
    /* The daemon refuses a limit together with a mode. */
    {"-s -x --limit 2", "'limit':2"},
    {"-s -e --limit 2", "'limit':2"},
    {"-s --exclusive --limit 2", "'limit':2"},
    {"--limit 3 --permits 2", "'limit':3,'permits':2"},
    {"--at-least 2ms", "'at_least_ms':2"},
    {"--note busy", "'note':'busy'"},
};

START_TEST(test_lock_flags)
{
    for (size_t i = 0; i < sizeof(lock_flags) / sizeof(lock_flags[0]); i++) {
        char key[16], params[TEXT_CAP];
        (void)snprintf(key, sizeof(key), "k%zu", i);
        (void)snprintf(params, sizeof(params), "{'key':'%s',%s}", key, lock_flags[i].params);
        setenv("KEY", key, 1);
        setenv("FLAGS", lock_flags[i].flags, 1);
        run_script(lock_commands[_i]);
        ck_assert_msg(wiretap_heard_request("lock", params), "%s: %s is not sent",
                      lock_commands[_i], lock_flags[i].flags);
    }
    setenv("KEY", "a", 1);
    setenv("FLAGS", "-K b --key c", 1);
    run_script(lock_commands[_i]);
    ck_assert(wiretap_heard_request("lock", "{'keys':['a','b','c']}"));
}
END_TEST

/* The time that rlock has needed to connect is subtracted, so the request has no exact number. */
START_TEST(test_wait)
{
    (void)client_call(scene_client(), "lock", "{'key':'k','ttl_ms':86400000}");
    setenv("KEY", "k", 1);
    setenv("FLAGS", "-w 2h -E 42", 1);
    struct command *command = command_start((const char *[]){"sh", "-c", lock_commands[_i], NULL});
    AWAIT(scene_stat("claims_waiting") == 1);
    scene_pass_ms(115 * 60000);
    (void)client_lock(scene_client(), "makes the daemon look at its deadlines");
    ck_assert_int_eq(scene_stat("claims_waiting"), 1);
    scene_pass_ms(6 * 60000);
    ck_assert_int_eq(command_wait(command), 42);
}
END_TEST

/* --- flags and operands of single commands ---------------------------------------------------- */

#define WITH_TOKEN "token=$($RLOCK take --for 1h -K b a); "
#define WHILE_HELD "$RLOCK take --for 1h k; "

static const struct {
    const char *script, *method, *params;
} commands[] = {
    {"$RLOCK run --yield URG k true", "lock", "{'key':'k','wanted':true}"},
    {"$RLOCK run --at-least 2ms --on-success k true", "unlock", "{'lock':'*int*','at_least_ms':2}"},
    {"$RLOCK run --max-hold 10m k true", "lock", "{'key':'k','max_hold_ms':600000}"},
    {"$RLOCK take --for 10m k", "lock", "{'key':'k','detached':true,'max_hold_ms':600000}"},
    {WITH_TOKEN "$RLOCK give a $token", "unlock", "{'key':'a','token':'*text*'}"},
    {WITH_TOKEN "$RLOCK give -K b a $token", "unlock", "{'keys':['a','b'],'token':'*text*'}"},
    {WITH_TOKEN "$RLOCK extend --for 10m a $token", "refresh", "{'key':'a','max_hold_ms':600000}"},
    {WITH_TOKEN "$RLOCK extend --note later a $token", "refresh", "{'key':'a','note':'later'}"},
    {WITH_TOKEN "$RLOCK extend -K b --for 10m --note later a $token", "refresh",
     "{'key':'b','max_hold_ms':600000,'note':'later'}"},
    {"$RLOCK run k $RLOCK note k later", "refresh", "{'key':'k','note':'later'}"},
    {WHILE_HELD "$RLOCK force-unlock --now k", "force_unlock", "{'key':'k','now':true}"},
    {WHILE_HELD "$RLOCK force-unlock --any-type k", "force_unlock", "{'key':'k','any_type':true}"},
    {"$RLOCK list job/", "list", "{'prefix':'job/'}"},
    {"$RLOCK list --all-hosts", "doctor", NULL},
    {"$RLOCK show k", "inspect", "{'key':'k'}"},
    {"$RLOCK history k", "history", "{'key':'k'}"},
    {"$RLOCK stats --prometheus", "stats", "{'prometheus':true}"},
    {"$RLOCK ping --redis", "stats", NULL},
    {"$RLOCK call history '{\"limit\":7}'", "history", "{'limit':7}"},
};

START_TEST(test_command)
{
    run_script(commands[_i].script);
    ck_assert_msg(wiretap_heard_request(commands[_i].method, commands[_i].params),
                  "%s: the request is not sent", commands[_i].script);
}
END_TEST

Suite *test_rlock_flags_suite(void)
{
    enum { N_LOCK_COMMANDS = sizeof(lock_commands) / sizeof(lock_commands[0]) };
    Suite *suite = suite_create("system: rlock flags");
    TCase *tcase = scene_case(suite, "requests", open_tapped);
    tcase_add_loop_test(tcase, test_lock_flags, 0, N_LOCK_COMMANDS);
    tcase_add_loop_test(tcase, test_command, 0, sizeof(commands) / sizeof(commands[0]));
    tcase = scene_case(suite, "waiting", open_with_clock);
    tcase_add_loop_test(tcase, test_wait, 0, N_LOCK_COMMANDS);
    return suite;
}
