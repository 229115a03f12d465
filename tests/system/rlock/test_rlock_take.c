/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what distinguishes `rlock take` from `run` and `hold`: its lock outlives the process, so a
 * token that reaches nobody keeps a key locked. test_rlock_acquire.c tests what all three share.
 */

#include "tests/lib/fixtures/contest.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sysexits.h>

Suite *test_rlock_take_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define TAKE "rlock take --for 1h -q -w 20 "
#define IN_NAMESPACE "unshare --map-root-user --pid --kill-child "
#define UNDELIVERED \
    "rlock: cannot acquire \"*\": the daemon stopped before it could deliver the lock*"

enum { MINUTE_MS = 60000, SETTLE_MS = 2000 };

static void skip_unless_wrapper_works(const char *wrapper)
{
    if (command_wait(contest_start("%s true", wrapper)) != 0) {
        skip_for_lack_of("a PID namespace");
    }
}

static void expect_token(struct command *take, char ret[CONTEST_LINE_CAP])
{
    snprintf(ret, CONTEST_LINE_CAP, "%s", contest_expect_line(take, CONTEST_TOKEN));
    contest_expect_exit(take, 0);
}

static void give(const char *keys, const char *token)
{
    contest_expect_exit(contest_start("rlock give %s %s", keys, token), 0);
}

/* --- a fault between the grant and its reply -------------------------------------------------- */

/* The library is in the same directory as that of the scene's clock. */
static void preload_lost_token(void)
{
    char libraries[2 * PATH_MAX];
    const char *clock = getenv("LD_PRELOAD");
    if (clock == NULL) {
        _exit(126);
    }
    snprintf(libraries, sizeof(libraries), "%s %.*s/lost_token.so", clock,
             (int)(strrchr(clock, '/') - clock), clock);
    scratch_setenv("LD_PRELOAD", libraries);
}

/* Starts `take`, and returns when the daemon has died with the token on its way. */
static struct command *lose_token(const char *wrapper, const char *operands)
{
    contest_stop_daemon(SIGKILL);
    scene.rlockd->before_exec = preload_lost_token;
    contest_resume_daemon();
    scene.rlockd->before_exec = NULL;
    struct client *witness = scene_client();
    AWAIT(client_stat(witness, "stalled") == 0); /* no time passes for a second attempt */
    struct command *take = contest_start("%s" TAKE "%s", wrapper, operands);
    client_expect_end(witness);
    client_close(witness);
    contest_stop_daemon(SIGKILL);
    return take;
}

static const struct {
    const char *wrapper, *operands;
    int n_keys;
} lost_tokens[] = {
    {"", "k", 1},
    {"", "--limit 2 k", 1},
    {"", "--shared k", 1},
    {"", "-K k2 k", 2},
    {"", "--at-least 1m k", 1},
    {"", "-w 0 --at-least 1m k", 1},
    {IN_NAMESPACE, "-w 0 --at-least 1m k", 1},
    {IN_NAMESPACE, "k", 1},
    {IN_NAMESPACE, "--limit 2 k", 1},
};

/* A second request would wait behind the restored lock, or get a second lock beside it. */
START_TEST(test_restored_lock_is_reported)
{
    skip_unless_wrapper_works(lost_tokens[_i].wrapper);
    struct command *take = lose_token(lost_tokens[_i].wrapper, lost_tokens[_i].operands);
    contest_resume_daemon();
    (void)contest_expect_line(take, UNDELIVERED);
    contest_expect_exit(take, EX_UNAVAILABLE);
    ck_assert_int_eq(contest_count_users("k"), lost_tokens[_i].n_keys);
}
END_TEST

/* By default, `inspect` lists only the first ten holders. */
START_TEST(test_restored_lock_is_found_among_many_holders)
{
    enum { N_OTHERS = 12 };
    char token[CONTEST_LINE_CAP];
    for (int i = 0; i < N_OTHERS; i++) {
        expect_token(contest_start(TAKE "--limit 20 k"), token);
    }
    struct command *take = lose_token("", "--limit 20 k");
    contest_resume_daemon();
    (void)contest_expect_line(take, UNDELIVERED);
    contest_expect_exit(take, EX_UNAVAILABLE);
    ck_assert_int_eq(scene_stat("detached"), N_OTHERS + 1);
}
END_TEST

START_TEST(test_pool_stops_after_a_lost_token)
{
    struct command *take = lose_token("", "--any a,b p");
    contest_resume_daemon();
    (void)contest_expect_line(take, "rlock: cannot acquire \"p/a\": the daemon*");
    contest_expect_exit(take, EX_UNAVAILABLE);
    ck_assert_int_eq(contest_count_users("p/a"), 1);
    ck_assert_int_eq(contest_count_users("p/"), 1);
}
END_TEST

/* The lease expires during the outage, so the next daemon has no lock to restore. */
START_TEST(test_expired_lock_is_acquired_again)
{
    char token[CONTEST_LINE_CAP];
    struct command *take = lose_token("", "--ttl 6s --connect-wait 15s k");
    scene_wait_ms(7000);
    contest_resume_daemon();
    expect_token(take, token);
    give("k", token);
    contest_expect_nothing_left();
}
END_TEST

/* Redis grants the lease while the daemon hangs. When the daemon continues, it reads that reply
 * before the end of the connection. */
START_TEST(test_grant_after_take_has_given_up)
{
    struct client *client = scene_client();
    int64_t n_attempts = client_stat(client, "attempts");
    scene_stop_redis();
    struct command *take = contest_start(TAKE "k");
    AWAIT(client_stat(client, "attempts") > n_attempts);
    (void)client_query(client, "ping"); /* the attempt has left the daemon */
    client_close(client);
    contest_stop_daemon(SIGSTOP);
    scene_continue_redis();
    AWAIT(probe_has(scene.probe, "k"));
    (void)contest_expect_line(take, "rlock: cannot acquire \"k\": the daemon does not reply");
    ck_assert_int_eq(command_wait(take), EX_UNAVAILABLE);
    contest_resume_daemon();
    contest_expect_nothing_left();
}
END_TEST

/* --- a crash during the wait ------------------------------------------------------------------ */

static const int stop_signals[] = {SIGKILL, SIGTERM};

START_TEST(test_restart_between_two_keys)
{
    char token[CONTEST_LINE_CAP];
    (void)client_lock(contest_rival(), "k2");
    struct command *take = contest_start(TAKE "-K k2 k1");
    contest_await_users(take, "k2", 1);
    contest_expect_locked("k1");
    contest_stop_daemon(stop_signals[_i]);
    contest_resume_daemon();
    contest_await_users(take, "k2", 1);
    contest_release("k2");
    expect_token(take, token);
    contest_expect_locked("k1");
    contest_expect_locked("k2");
    give("-K k2 k1", token);
    contest_expect_nothing_left();
}
END_TEST

static const struct {
    const char *wrapper, *operands;
} twins[] = {{"", "k"}, {"", "--limit 2 --permits 2 k"}, {IN_NAMESPACE, "k"}};

/* Three commands have the same user, host and command line; in namespaces, each has the pid 1. The
 * second gets its token while the third waits, so the age of that lock does not tell them apart. */
START_TEST(test_crash_behind_another_token)
{
    char token[CONTEST_LINE_CAP], line[CONTEST_LINE_CAP];
    skip_unless_wrapper_works(twins[_i].wrapper);
    snprintf(line, sizeof(line), "%s" TAKE "%s", twins[_i].wrapper, twins[_i].operands);
    expect_token(contest_start("%s", line), token);
    struct command *second = contest_start("%s", line);
    contest_await_users(second, "k", 2);
    struct command *third = contest_start("%s", line);
    contest_await_users(third, "k", 3);
    give("k", token);
    expect_token(second, token);

    contest_stop_daemon(SIGKILL);
    contest_resume_daemon();
    contest_await_users(third, "k", 2);
    scene_wait_ms(SETTLE_MS);
    command_expect_silence(third);
    give("k", token);
    expect_token(third, token);
    give("k", token);
    contest_expect_nothing_left();
}
END_TEST

/* --- a failed output -------------------------------------------------------------------------- */

static const char *const outputs[] = {
    "k",
    "--json k",
    "-K k2 k",
    "--json -K k2 k",
    "--limit 3 --permits 2 k",
    "--any a,b,c --permits 2 p",
    "--json --any a,b,c --permits 2 p",
    "--any 1-32 --permits 32 $(printf %0400d 1)", /* more than the buffer of stdio */
};

static void expect_output_error(struct command *take, const char *reason)
{
    char message[CONTEST_LINE_CAP];
    snprintf(message, sizeof(message), "rlock: cannot write to standard output: %s", reason);
    (void)contest_expect_line(take, message);
    contest_expect_exit(take, EX_IOERR);
}

START_TEST(test_full_disk)
{
    expect_output_error(contest_start(TAKE "%s >/dev/full", outputs[_i]), "No space left*");
    contest_expect_nothing_left();
}
END_TEST

/* The descriptor 3 is the only reader, and is closed before rlock starts. */
START_TEST(test_closed_pipe)
{
    char path[SCRATCH_PATH_CAP];
    ck_assert_int_eq(mkfifo(scratch_path(path, "fifo"), 0600), 0);
    expect_output_error(contest_start(TAKE "%s 3<>'%s' >'%s' 3<&-", outputs[_i], path, path),
                        "Broken pipe");
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_failed_output_leaves_no_cooldown)
{
    expect_output_error(contest_start(TAKE "--at-least 1m k >/dev/full"), "No space left*");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- under `rlock run` ------------------------------------------------------------------------ */

static const struct nest {
    const char *outer, *inner;
    bool fits;
} nests[] = {
    {"--shared k", "--shared k", true},
    {"--limit 2 k", "--limit 2 k", true},
    {"--limit 3 k", "--limit 3 --permits 2 k", true},
    {"other", "k", true},
    {"--shared k", "k", false},
    {"k", "--shared k", false},
    {"--limit 2 k", "--limit 2 --permits 2 k", false},
    {"k", "-K k a", false},
    {"k", "-K k z", false},
    {"k", "--shared -K k z", false},
};

static void check_nest(const struct nest *nest, const char *wrapper)
{
    char token[CONTEST_LINE_CAP];
    int64_t begun_at_ms = scene_now_ms();
    struct command *outer =
        contest_start("rlock run %s %s " TAKE "%s", nest->outer, wrapper, nest->inner);
    if (nest->fits) {
        expect_token(outer, token);
        contest_expect_locked("k");
        give("k", token);
    } else {
        (void)contest_expect_line(outer, "rlock: cannot acquire \"k\": * would wait for itself*");
        ck_assert_int_lt(scene_now_ms() - begun_at_ms, 10000); /* long before the end of -w */
        contest_expect_exit(outer, EX_USAGE);
    }
    contest_expect_nothing_left();
}

START_TEST(test_nesting)
{
    check_nest(&nests[_i], "");
}
END_TEST

START_TEST(test_nesting_without_the_variable)
{
    check_nest(&nests[_i], "env -u RLOCK_HELD");
}
END_TEST

/* The request fits beside the outer lock, and waits only for the permit of another host. */
START_TEST(test_nested_semaphore_waits_for_another_holder)
{
    char token[CONTEST_LINE_CAP];
    (void)client_call(contest_rival(), "lock", "{'key':'k','limit':2}");
    struct command *outer = contest_start("rlock run --limit 2 k " TAKE "--limit 2 k");
    contest_await_users(outer, "k", 2);
    scene_wait_ms(SETTLE_MS);
    contest_release("k");
    expect_token(outer, token);
    give("k", token);
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_nested_semaphore_is_refused_by_another_holder)
{
    (void)client_call(contest_rival(), "lock", "{'key':'k','limit':2}");
    contest_expect_exit(contest_start("rlock run --limit 2 k " TAKE "-w 0 -E 9 --limit 2 k"), 9);
}
END_TEST

/* --- the output of --any as the input of `give` and `extend` ---------------------------------- */

#define TAKE_BOTH TAKE "--any a,b --permits 2 p"
#define TAKE_EACH TAKE "--any a,b p; " TAKE "--any a,b p" /* with two tokens */

static const struct {
    const char *takes, *key;
    bool affects_a, affects_b;
} inputs[] = {
    {TAKE_BOTH, "p/a", true, false},
    {TAKE_BOTH, "p/b", false, true},
    {TAKE_BOTH, "p", true, true},
    {TAKE_BOTH, "-K p/b p/a", true, true},
    {TAKE_BOTH " | tail -n 1", "p", false, true},
    {TAKE_EACH, "p/b", false, true},
    {TAKE_EACH, "p", true, true},
};

static struct command *start_with_input(const char *takes, const char *command, const char *key)
{
    return contest_start("rlock %s %s - <<END\n$(%s)\nEND", command, key, takes);
}

START_TEST(test_give_reads_members)
{
    contest_expect_exit(start_with_input(inputs[_i].takes, "give", inputs[_i].key), 0);
    ck_assert_int_eq(contest_count_users("p/a"), inputs[_i].affects_a ? 0 : 1);
    ck_assert_int_eq(contest_count_users("p/b"), inputs[_i].affects_b ? 0 : 1);
}
END_TEST

/* The new time is short, so the members that it applies to become free. */
START_TEST(test_extend_reads_members)
{
    contest_expect_exit(start_with_input(inputs[_i].takes, "extend --for 1s", inputs[_i].key), 0);
    scene_wait_ms(SETTLE_MS);
    ck_assert_int_eq(contest_count_users("p/a"), inputs[_i].affects_a ? 0 : 1);
    ck_assert_int_eq(contest_count_users("p/b"), inputs[_i].affects_b ? 0 : 1);
}
END_TEST

static const char *const unrelated_keys[] = {"pool/c", "po", "other"};

START_TEST(test_give_of_an_unrelated_key_releases_nothing)
{
    struct command *command = start_with_input(TAKE "--any a,b pool", "give", unrelated_keys[_i]);
    (void)contest_expect_line(command, "rlock: *");
    ck_assert_int_ne(command_wait(command), 0);
    contest_expect_locked("pool/a");
}
END_TEST

Suite *test_rlock_take_suite(void)
{
    Suite *suite = suite_create("rlock_take");
    TCase *tcase = contest_case(suite, "crashes");
    tcase_add_loop_test(tcase, test_restored_lock_is_reported, 0, COUNT(lost_tokens));
    tcase_add_test(tcase, test_restored_lock_is_found_among_many_holders);
    tcase_add_test(tcase, test_pool_stops_after_a_lost_token);
    tcase_add_test(tcase, test_expired_lock_is_acquired_again);
    tcase_add_test(tcase, test_grant_after_take_has_given_up);
    tcase_add_loop_test(tcase, test_restart_between_two_keys, 0, COUNT(stop_signals));
    tcase_add_loop_test(tcase, test_crash_behind_another_token, 0, COUNT(twins));

    tcase = contest_case(suite, "tokens");
    tcase_add_loop_test(tcase, test_full_disk, 0, COUNT(outputs));
    tcase_add_loop_test(tcase, test_closed_pipe, 0, COUNT(outputs));
    tcase_add_test(tcase, test_failed_output_leaves_no_cooldown);
    tcase_add_loop_test(tcase, test_nesting, 0, COUNT(nests));
    tcase_add_loop_test(tcase, test_nesting_without_the_variable, 0, COUNT(nests));
    tcase_add_test(tcase, test_nested_semaphore_waits_for_another_holder);
    tcase_add_test(tcase, test_nested_semaphore_is_refused_by_another_holder);
    tcase_add_loop_test(tcase, test_give_reads_members, 0, COUNT(inputs));
    tcase_add_loop_test(tcase, test_extend_reads_members, 0, COUNT(inputs));
    tcase_add_loop_test(tcase, test_give_of_an_unrelated_key_releases_nothing, 0,
                        COUNT(unrelated_keys));
    return suite;
}
