/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the same scenarios with the locks of Symfony and redis-py, and with our replacements for
 * them. All must have the outcomes of the table. The programs drop_in.* read lines of the form
 * "KEY CALL [SECONDS]", and reply to each with "yes" or "no":
 *
 *     acquire SECONDS   tries to acquire a new lock with this lifetime, and keeps its object
 *     wait SECONDS      the same, but blocks
 *     read SECONDS      the same as `acquire`, for a read lock; only in Symfony
 *     refresh [SECONDS] gives the last acquired lock this lifetime, or its first one again
 *     extend SECONDS    adds to the lifetime of that lock; only in redis-py
 *     owned             whether the program still has that lock
 *     release           releases that lock
 *     drop              forgets all objects, without a release
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_drop_ins_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

#define PHP "php tests/libraries/programs/drop_in.php "
#define PYTHON "env PYTHONPATH=proto/python $PYTHON -B tests/libraries/programs/drop_in.py "

enum { STEPS_MAX = 12, STRIDE_MS = 5000 };

enum lock_kind {
    REDIS_STORE = 1 << 0,
    RLOCK_STORE = 1 << 1,
    REDIS_PY = 1 << 2, /* the original or ours */
    SYMFONY = REDIS_STORE | RLOCK_STORE,
    ALL = SYMFONY | REDIS_PY,
};

static const struct implementation {
    const char *name;
    enum lock_kind kind;
    const char *start;
} implementations[] = {
    {"RedisStore", REDIS_STORE, PHP "original"},
    {"RlockStore", RLOCK_STORE, PHP "rlock"},
    {"redis.lock", REDIS_PY, PYTHON "original threads"},
    {"rlock.compat", REDIS_PY, PYTHON "rlock threads"},
    {"redis.asyncio.lock", REDIS_PY, PYTHON "original asyncio"},
    {"rlock.compat.asyncio", REDIS_PY, PYTHON "rlock asyncio"},
};

enum action {
    END,
    CALL_HERE,  /* a call of the program on the first host */
    CALL_THERE, /* a call of the program on the second host */
    BEGIN_CALL, /* like CALL_HERE, for a call that blocks */
    END_CALL,   /* that call has not returned so far, and returns within the time */
    EXIT_HERE,  /* the program on the first host ends in order, and a new one starts */
    PASS_TIME,
};

struct step {
    enum action action;
    const char *call, *outcome;
    int seconds;
};

// clang-format off
#define HERE(text, reply) {.action = CALL_HERE, .call = (text), .outcome = (reply)}
#define THERE(text, reply) {.action = CALL_THERE, .call = (text), .outcome = (reply)}
#define BLOCK(text) {.action = BEGIN_CALL, .call = (text)}
#define RETURN_WITHIN(time) {.action = END_CALL, .outcome = "yes", .seconds = (time)}
#define EXIT {.action = EXIT_HERE}
#define PASS(time) {.action = PASS_TIME, .seconds = (time)}

#define DO(text) HERE(text, "yes")
#define TAKEN HERE("acquire 10", "no"), THERE("acquire 10", "no")
#define FREE_HERE HERE("acquire 10", "yes")
#define FREE_THERE THERE("acquire 10", "yes")
/* The key is locked until a second before that time, and is free a second after it. */
#define EXPIRES_IN(time) PASS((time) - 1), TAKEN, PASS(2), FREE_THERE
// clang-format on

static const struct scenario {
    const char *name; /* also its key */
    enum lock_kind kinds;
    struct step steps[STEPS_MAX];
} scenarios[] = {
    {"release", ALL, {DO("acquire 10"), TAKEN, DO("release"), HERE("owned", "no"), FREE_THERE}},
    {"release-and-exit", ALL, {DO("acquire 10"), DO("release"), EXIT, FREE_THERE}},
    {"kept", ALL, {DO("acquire 10"), EXPIRES_IN(10), HERE("owned", "no")}},
    {"kept-again", ALL, {DO("acquire 10"), PASS(9), DO("owned"), PASS(2), FREE_HERE}},
    {"kept-wait", ALL, {DO("acquire 10"), BLOCK("wait 10"), PASS(9), RETURN_WITHIN(2)}},
    {"dropped", ALL, {DO("acquire 10"), PASS(3), DO("drop"), EXPIRES_IN(7)}},
    {"dropped-again", ALL, {DO("acquire 10"), DO("drop"), TAKEN, PASS(11), FREE_HERE}},
    {"dropped-wait",
     ALL,
     {DO("acquire 10"), DO("drop"), BLOCK("wait 10"), PASS(9), RETURN_WITHIN(2)}},
    {"exit", ALL, {DO("acquire 10"), PASS(3), EXIT, EXPIRES_IN(7)}},
    {"longer-than-a-lease", ALL, {DO("acquire 200"), EXPIRES_IN(200)}},
    {"refresh", ALL, {DO("acquire 10"), PASS(8), DO("refresh"), EXPIRES_IN(10)}},
    {"shorten", ALL, {DO("acquire 100"), DO("refresh 5"), EXPIRES_IN(5)}},
    {"shorten-and-exit", ALL, {DO("acquire 100"), DO("refresh 5"), EXIT, EXPIRES_IN(5)}},
    {"lengthen-and-drop",
     ALL,
     {DO("acquire 10"), PASS(8), DO("refresh 20"), DO("drop"), EXPIRES_IN(20)}},
    {"refresh-too-late", ALL, {DO("acquire 10"), PASS(11), HERE("refresh", "no"), FREE_THERE}},
    {"extend", REDIS_PY, {DO("acquire 10"), PASS(8), DO("extend 5"), EXPIRES_IN(7)}},
    {"read-dropped", SYMFONY, {DO("read 10"), DO("drop"), THERE("read 5", "yes"), EXPIRES_IN(10)}},

    /* 300 seconds is Symfony's default. */
    {"to-default", SYMFONY, {DO("acquire 10"), DO("refresh 300"), EXPIRES_IN(300)}},
    {"from-default", SYMFONY, {DO("acquire 300"), DO("refresh 10"), EXPIRES_IN(10)}},
    {"default-exit", SYMFONY, {DO("acquire 300"), PASS(20), EXIT, EXPIRES_IN(280)}},
    {"default-dropped",
     SYMFONY,
     {DO("acquire 300"), PASS(20), DO("refresh"), PASS(20), DO("drop"), EXPIRES_IN(280)}},
    {"default-read-dropped", SYMFONY, {DO("read 300"), PASS(20), DO("drop"), EXPIRES_IN(280)}},

    /* The intended difference: RlockStore renews a lock whose ttl nobody has chosen. */
    {"default-expires", REDIS_STORE, {DO("acquire 300"), EXPIRES_IN(300)}},
    {"default-renewed",
     RLOCK_STORE,
     {DO("acquire 300"), PASS(310), DO("owned"), TAKEN, DO("drop"), FREE_THERE}},
};

static const struct implementation *tested;
static struct command *here, *there;

static bool succeeds(const char *script)
{
    return command_wait(command_start((const char *[]){"sh", "-c", script, NULL})) == 0;
}

/* The first Python in PATH might not be the one for which Debian installs its packages. */
static void find_python(void)
{
    static const char *const programs[] = {"python3", "/usr/bin/python3"};
    for (int i = 0; i < COUNT(programs); i++) {
        ck_assert_int_eq(setenv("PYTHON", programs[i], 1), 0);
        if (succeeds("$PYTHON -c 'import redis.asyncio'")) {
            return;
        }
    }
    skip_for_packages("python3-redis");
}

static void find_symfony(void)
{
    skip_unless_program("php");
    if (!succeeds("php -r 'require \"Symfony/Component/Lock/autoload.php\"; new Redis();'")) {
        skip_for_packages("php-symfony-lock php-redis");
    }
}

static struct command *start_program(const struct rlockd *host)
{
    char script[256];
    (void)snprintf(script, sizeof(script), "exec %s", tested->start);
    ck_assert_int_eq(setenv("RLOCK_SOCKET", host->socket_path, 1), 0);
    return command_start((const char *[]){"sh", "-c", script, NULL});
}

static void end_program(struct command *program)
{
    command_close_input(program);
    ck_assert_pstr_eq(command_line(program), NULL);
    ck_assert_int_eq(command_wait(program), 0);
}

/* The daemons renew their leases between the strides. */
static void pass_seconds(int seconds)
{
    for (int ms = seconds * 1000; ms > 0; ms -= STRIDE_MS) {
        scene_pass_ms(ms < STRIDE_MS ? ms : STRIDE_MS);
    }
}

static void send_call(struct command *program, const char *key, const char *call)
{
    char line[128];
    (void)snprintf(line, sizeof(line), "%s %s\n", key, call);
    command_type(program, line);
}

/* Returns the program's reply, or NULL if the step has none. */
static const char *perform(const struct step *step, const char *key)
{
    switch (step->action) {
    case CALL_HERE:
        send_call(here, key, step->call);
        return command_line(here);
    case CALL_THERE:
        send_call(there, key, step->call);
        return command_line(there);
    case BEGIN_CALL:
        send_call(here, key, step->call);
        break;
    case END_CALL:
        command_expect_silence(here);
        scene_wait_ms(step->seconds * INT64_C(1000)); /* a waiting lock is tried at intervals */
        return command_line(here);
    case EXIT_HERE:
        end_program(here);
        here = start_program(scene.rlockd);
        break;
    case PASS_TIME:
        pass_seconds(step->seconds);
        break;
    case END:
        break;
    }
    return NULL;
}

static void play(const struct scenario *scenario)
{
    for (int i = 0; i < STEPS_MAX && scenario->steps[i].action != END; i++) {
        const struct step *step = &scenario->steps[i];
        const char *reply = perform(step, scenario->name);
        if (step->outcome != NULL) {
            ck_assert_msg(reply != NULL && strcmp(reply, step->outcome) == 0,
                          "%s, scenario %s, step %d: the reply is \"%s\", and not \"%s\"",
                          tested->name, scenario->name, i + 1, reply != NULL ? reply : "",
                          step->outcome);
        }
    }
}

START_TEST(test_scenarios_have_the_same_outcomes)
{
    tested = &implementations[_i];
    if (tested->kind == REDIS_PY) {
        find_python();
    } else {
        find_symfony();
    }
    struct rlockd *other_host = scene_add_host("");
    ck_assert_int_eq(setenv("REDIS_SOCKET", redis_server_socket(scene.redis), 1), 0);
    here = start_program(scene.rlockd);
    there = start_program(other_host);
    for (int i = 0; i < COUNT(scenarios); i++) {
        if ((scenarios[i].kinds & tested->kind) != 0) {
            play(&scenarios[i]);
        }
    }
    end_program(here);
    end_program(there);
    rlockd_free(other_host);
}
END_TEST

Suite *test_drop_ins_suite(void)
{
    Suite *suite = suite_create("drop_ins");
    for (int i = 0; i < COUNT(implementations); i++) {
        TCase *tcase = scene_case(suite, implementations[i].name, scene_open_still_default);
        tcase_add_loop_test(tcase, test_scenarios_have_the_same_outcomes, i, i + 1);
    }
    return suite;
}
