/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests --any on two hosts, with a clock that follows the test's waits. test_rlock_pool_faults.c
 * has many jobs at once.
 */

#include "tests/lib/fake/fake_daemon.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

Suite *test_rlock_pool_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
/* The job prints its members, and runs until its input ends. */
#define JOB " p sh -c 'echo \"slot $RLOCK_SLOT\"; cat'"
#define SHORT_JOB " p sh -c 'echo \"slot $RLOCK_SLOT\"'"
/* The queue of the members a and b. Hosts with different versions must agree on this key. */
#define QUEUE "p/queue,81977b96"
#define HIDDEN "[lease]\ndescribe = no\n"
#define RESTING "[lock]\nrest_after_loss = 1h\n" /* which adds REST_MS to the expiry */

enum { LINE_CAP = 1024, QUEUE_TTL_MS = 2000, REST_MS = 3600000, ORDER_MS = 200 };

static struct rlockd *here, *there;

/* --- hosts, time and commands ----------------------------------------------------------------- */

static void open_hosts(const char *options)
{
    char extra[LINE_CAP];
    snprintf(extra, sizeof(extra), REDIS_PATIENT "%s", options);
    scene_open_still(scene_open, extra);
    scene_follow_waits();
    here = scene.rlockd;
    there = scene_add_host(extra);
}

static void open_default(void)
{
    open_hosts("");
}

static void open_nothing(void)
{
}

static void close_hosts(void)
{
    rlockd_free(there);
    scene_close();
}

/* `words` follow "rlock", in the syntax of the shell. They can call $rlock. */
static struct command *start(const struct rlockd *host, const char *words)
{
    char line[2 * LINE_CAP];
    snprintf(line, sizeof(line), "export rlock=\"$0\" RLOCK_SOCKET=\"$1\"; exec \"$0\" %s", words);
    return command_start(
        (const char *[]){"sh", "-c", line, rlock_program(), host->socket_path, NULL});
}

static void expect_line(struct command *command, const char *text)
{
    const char *line = command_line(command);
    ck_assert_msg(line != NULL && strstr(line, text) != NULL, "\"%s\" is not in: %s", text, line);
}

static void expect_slot(struct command *job, const char *slot)
{
    char expected[LINE_CAP];
    snprintf(expected, sizeof(expected), "slot %s", slot);
    ck_assert_pstr_eq(command_line(job), expected);
}

static void expect_end(struct command *command, int status)
{
    command_close_input(command);
    ck_assert_pstr_eq(command_line(command), NULL);
    ck_assert_int_eq(command_wait(command), status);
}

static void expect_run(const struct rlockd *host, const char *words, const char *text, int status)
{
    struct command *command = start(host, words);
    expect_line(command, text);
    expect_end(command, status);
}

static struct command *start_job(const struct rlockd *host, const char *words, const char *slot)
{
    struct command *job = start(host, words);
    expect_slot(job, slot);
    return job;
}

/* How many processes of the host hold the key or wait for it. */
static int64_t count_users(const struct rlockd *host, const char *key)
{
    struct client *client = client_open(host->socket_path);
    json_t *result = client_call(client, "list", "{'prefix':'%s'}", key);
    json_t *lock = json_array_get(json_object_get(result, "locks"), 0);
    int64_t count = json_integer_value(json_object_get(lock, "waiting_count")) +
                    (int64_t)json_array_size(json_object_get(lock, "holders"));
    client_close(client);
    return count;
}

/* Returns when the request has its place in the queue. */
static struct command *start_waiter(const struct rlockd *host, const char *words)
{
    int64_t n_before = count_users(host, QUEUE);
    struct command *waiter = start(host, words);
    AWAIT(count_users(host, QUEUE) > n_before);
    AWAIT(probe_has(scene.probe, QUEUE));
    scene_wait_ms(ORDER_MS);
    return waiter;
}

/* Locks both members by hand, and returns the client that holds them. */
static struct client *fill_pool(const struct rlockd *host)
{
    struct client *client = client_open(host->socket_path);
    (void)client_lock(client, "p/a");
    (void)client_lock(client, "p/b");
    return client;
}

static void release(struct client *client, const char *key)
{
    (void)client_call(client, "unlock", "{'key':'%s'}", key);
}

/* --- the list --------------------------------------------------------------------------------- */

static const struct {
    const char *options, *slot;
} lists[] = {
    {"--any 0-3", "0"},
    {"--any green,red", "green"},
    {"--any=7-7 --permits 1", "7"},
    {"--any 9-10,x,0 --permits 4", "9,10,x,0"},
    {"--any 08-10 --permits 3", "08,09,10"},
    {"--any 0-01 --permits 2", "00,01"},
    {"--any ' a, b\r\n' --permits 2", "a,b"},
    {"--any us-east-1,rack1-2,10.0.0.1,a/b,ä --permits 5", "us-east-1,rack1-2,10.0.0.1,a/b,ä"},
    {"--any '$(x),%s,*' --permits 3", "$(x),%s,*"},
    {"--any 1-32 --permits 32",
     "1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31,32"},
    {"-s -x --any a -w 1ms", "a"},
};

START_TEST(test_list)
{
    char words[LINE_CAP];
    snprintf(words, sizeof(words), "run %s" SHORT_JOB, lists[_i].options);
    expect_end(start_job(here, words, lists[_i].slot), 0);
}
END_TEST

static const struct {
    const char *words, *message;
} mistakes[] = {
    {"run --any '' p true", "the list is empty"},
    {"run --any a,,b p true", "has an empty name"},
    {"hold --any a, p", "has an empty name"},
    {"take --for 1h --any 3-0 p", "the range 3-0 runs backwards; write 0-3"},
    {"run --any 0- p true", "not a range: \"0-\""},
    {"run --any=-3 p true", "not a range: \"-3\""},
    {"run --any '[0-3]' p true", "begins with a bracket"},
    {"run --any 1-2-3 p true", "not a range: \"1-2-3\""},
    {"run --any '{0,1}' p true", "begins with a bracket"},
    {"run --any 0..3 p true", "not a range: \"0..3\""},
    {"run --any 0\u20133 p true", "not a range"},
    {"run --any 0-99999999999999999999 p true", "not a range"},
    {"run --any 0-999999999999999999 p true", "too many members; the maximum is 1024"},
    {"run --any 1-1024,x p true", "too many members; the maximum is 1024"},
    {"run --any 0-3,2 p true", "the member \"2\" twice"},
    {"run --any '0 1' p true", "contains a blank; separate names with commas"},
    {"run --any \"$(seq 3)\" p true", "contains a blank; separate names with commas"},
    {"run --any 'a\033b' p true", "contains a control character"},
    {"run --any '\ufeffa' p true", "an invisible one"},
    {"run --any 'a\xff' p true", "--any: the text is not valid UTF-8"},
    {"run --any -n p true", "the list must follow --any"},
    {"run --any $(printf %0511d 1) p true", "it has 513 bytes, and the maximum is 512"},
    {"run --any a '' true", "the key \"\" is empty"},
    {"run --any a gpu/ true", "the key \"gpu/\" ends with a slash"},
    {"run --any a,b --permits 3 p true", "--permits 3 needs 3 members, but the list"},
    {"run --any 1-99 --permits 33 p true", "the maximum is 32"},
    {"run --any a -s p true", "--any cannot be combined with --shared"},
    {"hold --any a --limit 2 p", "--any cannot be combined with --limit"},
    {"take --for 1h --any a -K q p", "--any cannot be combined with -K"},
    {"run --any a --once-per 1d p true", "--any cannot be combined with --once-per"},
    {"run --any a --overdue 1d p true", "--any cannot be combined with --overdue"},
};

START_TEST(test_mistake)
{
    struct command *command =
        start(&(struct rlockd){.socket_path = "/nonexistent"}, mistakes[_i].words);
    command_expect(command, mistakes[_i].message);
    command_expect(command, "see \"rlock help ");
    ck_assert_int_eq(command_wait(command), 64);
}
END_TEST

/* The daemon would refuse these only after the wait. */
START_TEST(test_bad_values_do_not_wait)
{
    (void)fill_pool(here);
    expect_run(here, "run -w forever --any a,b --note $(printf %0257d 1) p true",
               "--note is too long", 64);
    expect_run(here, "run -w forever --any a,b rlockd:p true", "reserved for the daemon", 64);
}
END_TEST

/* --- the lock --------------------------------------------------------------------------------- */

START_TEST(test_member_is_an_ordinary_lock)
{
    char expected[LINE_CAP];
    struct client *client = scene_client();
    (void)client_lock(client, "p/b");
    struct command *job = start(here, "run --any a,b,c --permits 2 --note mine -t 7s p -c "
                                      "'echo $RLOCK_KEY $RLOCK_FENCE $RLOCK_FENCES; exec cat'");
    char *line = strdup(command_line(job));
    long long last = member_int(client_call(client, "inspect", "{'key':'p/c'}"), "fence");
    json_t *lock = client_call(client, "inspect", "{'key':'p/a'}");
    long long first = member_int(lock, "fence");
    snprintf(expected, sizeof(expected), "p/a %lld %lld %lld", first, first, last);
    ck_assert_str_eq(line, expected);
    free(line);
    ck_assert(member_is(json_object_get(lock, "holder"), "note", "mine"));
    ck_assert_int_eq(member_int(json_object_get(lock, "lease"), "ttl_ms"), 7000);
    AWAIT(count_users(here, "p/queue") == 0);
    ck_assert_int_eq(rlock_status("force-unlock", "p/c", NULL), 0);
    command_expect(job, "lost p/c");
    ck_assert_int_eq(command_wait(job), 75);
}
END_TEST

START_TEST(test_hold_and_take)
{
    char token[LINE_CAP], other[LINE_CAP];
    struct command *hold = start(here, "hold --stdin --any a,b,c,d p");
    expect_line(hold, "p/a ");
    struct command *take = start(there, "take --any a,b,c,d --permits 2 --for 1h p");
    ck_assert_int_eq(sscanf(command_line(take), "p/b %999s", token), 1);
    ck_assert_int_eq(sscanf(command_line(take), "p/c %999s", other), 1);
    ck_assert_str_eq(token, other);
    expect_end(take, 0);
    expect_run(here, "take --any a,b,c,d --for 1h --json p", "{\"key\":\"p/d\",", 0);
    expect_run(here, "take -n --any a,b,c,d --for 1h p", "all of its 4 members are locked", 1);

    ck_assert_int_eq(rlock_status("give", "p/c", token, NULL), 0);
    expect_run(here, "take -n --any a,b,c,d --for 1h p", "p/c ", 0);
    expect_end(hold, 0);
    expect_run(there, "take -n --any a,b,c,d --for 1h p", "p/a ", 0);
}
END_TEST

START_TEST(test_at_least_applies_to_the_member)
{
    expect_end(start_job(here, "run --at-least 1h --any a,b" SHORT_JOB, "a"), 0);
    expect_run(there, "run --at-least 1h --on-success --any a,b p -c 'echo $RLOCK_SLOT; false'",
               "b", 1);
    expect_end(start_job(there, "run --at-least 1h --on-success --any a,b" SHORT_JOB, "b"), 0);
    expect_run(here, "run -n --at-least 1h --any a,b p true", "members are locked", 1);
    ck_assert_int_eq(rlock_status("force-unlock", "p/b", NULL), 0);
    expect_end(start_job(here, "run --any a,b" SHORT_JOB, "b"), 0);
}
END_TEST

/* --- finding members -------------------------------------------------------------------------- */

static const char *const descriptions[] = {"", HIDDEN};

START_TEST(test_ten_tries_on_eight_members)
{
    enum { N_JOBS = 10, N_MEMBERS = 8 };
    struct command *jobs[N_JOBS];
    bool runs[N_JOBS], is_used[N_MEMBERS] = {false};
    int n_running = 0;
    open_hosts(descriptions[_i]);
    for (int i = 0; i < N_JOBS; i++) {
        jobs[i] = start(i % 2 == 0 ? here : there, "run -n -E 9 --any 0-7" JOB);
    }
    for (int i = 0; i < N_JOBS; i++) {
        const char *line = command_line(jobs[i]);
        runs[i] = strncmp(line, "slot ", 5) == 0;
        if (runs[i]) {
            ck_assert_msg(!is_used[line[5] - '0'], "%s is used twice", line);
            is_used[line[5] - '0'] = true;
            n_running++;
        } else {
            ck_assert_str_eq(line, "rlock: cannot acquire \"p\": all of its 8 members are locked");
        }
    }
    ck_assert_int_eq(n_running, N_MEMBERS);
    for (int i = 0; i < N_JOBS; i++) {
        expect_end(jobs[i], runs[i] ? 0 : 9);
    }
}
END_TEST

START_TEST(test_members_locked_by_hand_are_skipped)
{
    open_hosts(descriptions[_i]);
    struct client *far = client_open(there->socket_path);
    (void)client_lock(scene_client(), "p/0");
    (void)client_lock(far, "p/1");
    (void)client_call(far, "lock", "{'key':'p/2','mode':'shared'}");
    (void)client_call(far, "lock", "{'key':'p/3','limit':5}");
    (void)probe_do(scene.probe, "SET p/5 other PX 3600000");
    (void)probe_do(scene.probe, "HSET p/6 not lock");
    expect_run(there, "take --for 1d --json p/7", "p/7", 0);
    /* A refused request must leave no cooldown on the members that it has got. */
    expect_run(here, "run -n --at-least 1h --any 4,8,0-3,5-7 --permits 3 p true",
               "fewer than 3 of its 9 members are free", 1);
    expect_end(start_job(here, "run -n --any 0-8 --permits 2" SHORT_JOB, "4,8"), 0);
}
END_TEST

START_TEST(test_lingering_lease_is_free)
{
    open_hosts("[lease]\nlinger = 1h\n");
    struct client *far = fill_pool(there);
    release(far, "p/b");
    ck_assert(probe_has(scene.probe, "p/b"));
    expect_end(start_job(here, "run -n --any a,b" SHORT_JOB, "b"), 0);
    expect_end(start_job(here, "run -n --any a,b" SHORT_JOB, "b"), 0);
}
END_TEST

/* An attempt would wait for half of redis.timeout, in case the lease only lingers. */
START_TEST(test_member_of_a_silent_host_is_skipped)
{
    (void)client_lock(client_open(there->socket_path), "p/a");
    rlockd_signal(there, SIGSTOP);
    expect_end(start_job(here, "run -n --any a,b" SHORT_JOB, "b"), 0);
    ck_assert_int_eq(scene_stat("attempts_held"), 0);
}
END_TEST

START_TEST(test_last_members_of_a_large_pool)
{
    char key[32];
    struct client *client = client_open(there->socket_path);
    for (int i = 0; i < 1024; i++) {
        snprintf(key, sizeof(key), "p/%d", i);
        (void)client_lock(client, key);
    }
    expect_run(here, "run -n --any 0-1023 p true", "all of its 1024 members are locked", 1);
    release(client, "p/0");
    expect_end(start_job(here, "run -n --any 0-1023" SHORT_JOB, "0"), 0);
    release(client, "p/1023");
    expect_run(here,
               "run -n --any 0-1023 --permits 2 p -c 'echo $RLOCK_SLOT | tr , \\\\n | sort | "
               "xargs'",
               "0 1023", 0);
}
END_TEST

static bool gets_a_late_member(void)
{
    struct command *job = start(here, "run -n --any 0-1023 p -c 'echo $RLOCK_SLOT'");
    bool is_late = strtol(command_line(job), NULL, 10) >= 512;
    expect_end(job, 0);
    return is_late;
}

START_TEST(test_large_pool_is_searched_from_a_random_place)
{
    AWAIT(gets_a_late_member());
}
END_TEST

static const struct {
    const char *inner, *text;
    int status;
} nests[] = {
    {"--any a,b", "b p/b", 0},
    {"--any a,b --nested", "a p/a", 0},
    {"--any a,b --nested --max-hold 1h", "a p/a", 0},
    {"--any b,a --nested --permits 2", "a,b p/b", 0},
    {"--any c --nested", "c p/c", 0},
    {"", "a p", 0},
    {"--any a,b --permits 2 -w forever", "already runs under that lock", 64},
};

/* A request for both members waits for the outer job, which must not wait for that request. */
START_TEST(test_nested)
{
    char words[LINE_CAP];
    snprintf(words, sizeof(words),
             "run --any a,b p sh -c 'echo up; read go; $rlock run %s p -c \"$0\"' "
             "'echo $RLOCK_SLOT $RLOCK_KEY'",
             nests[_i].inner);
    struct command *outer = start(here, words);
    expect_line(outer, "up");
    AWAIT(count_users(here, QUEUE) == 0);
    struct command *large =
        start_waiter(there, "run -q -w forever --any a,b --permits 2" SHORT_JOB);
    command_type(outer, "\n");
    expect_line(outer, nests[_i].text);
    expect_end(outer, nests[_i].status);
    expect_slot(large, "a,b");
    expect_end(large, 0);
}
END_TEST

/* --- the queue -------------------------------------------------------------------------------- */

START_TEST(test_waiters_keep_their_order)
{
    struct client *client = fill_pool(here);
    struct command *first = start_waiter(there, "run -q -w forever --any a,b" JOB);
    struct command *large = start_waiter(here, "run -q -w forever --any b,a --permits 2" JOB);
    struct command *third = start_waiter(there, "run -q -w forever --any 'a, b'" JOB);
    struct command *last = start_waiter(here, "take -q -w forever --any a,b --for 1h p");
    release(client, "p/b");
    expect_slot(first, "b");
    expect_end(first, 0);
    /* The free member is kept for the large request. Only -n overtakes it. */
    expect_run(there, "run -w 1200ms --any a,b p true",
               "timed out after 1200ms waiting for \"p\": an earlier request is waiting", 1);
    expect_end(start_job(there, "run -n --any a,b" SHORT_JOB, "b"), 0);
    release(client, "p/a");
    expect_slot(large, "b,a");
    command_expect_silence(third);
    expect_end(large, 0);
    expect_line(third, "slot ");
    expect_line(last, "p/");
    expect_end(last, 0);
    expect_end(third, 0);
}
END_TEST

/* A client plays a first waiter that is slow. */
START_TEST(test_short_wait_behind_a_moving_queue)
{
    open_hosts(descriptions[_i]);
    (void)client_lock(client_open(there->socket_path), QUEUE);
    struct command *job = start(here, "run -w 500ms --any a,b" SHORT_JOB);
    AWAIT(count_users(here, QUEUE) == 1);
    scene_pass_ms(500);
    command_expect(job, "slot a\n");
    expect_end(job, 0);
}
END_TEST

static const struct {
    const char *extra;
    int signo;
    bool is_on_same_host;
} failed_waiters[] = {
    {"", SIGSTOP, true},      {"", SIGSTOP, false},      {HIDDEN, SIGSTOP, false},
    {RESTING, SIGSTOP, true}, {RESTING, SIGSTOP, false}, {RESTING, SIGKILL, false},
};

START_TEST(test_failed_waiter_loses_its_place)
{
    open_hosts(failed_waiters[_i].extra);
    struct client *client = fill_pool(here);
    struct command *first = start_waiter(here, "run -q -w forever --any a,b" JOB);
    struct command *second = start_waiter(failed_waiters[_i].is_on_same_host ? here : there,
                                          "run -q -w forever --any a,b" JOB);
    command_signal(first, failed_waiters[_i].signo);
    if (failed_waiters[_i].signo == SIGSTOP) {
        command_await_stop(first->pid);
    }
    release(client, "p/b");
    expect_slot(second, "b");
    expect_end(second, 0);
    if (failed_waiters[_i].signo == SIGKILL) {
        ck_assert_int_eq(command_wait_signal(first), SIGKILL);
        return;
    }
    command_signal(first, SIGCONT);
    expect_slot(first, "b");
    expect_end(first, 0);
}
END_TEST

/* The waiter becomes the first while it is suspended, and loses that place. */
START_TEST(test_suspended_waiter_does_not_use_an_old_turn)
{
    struct client *client = fill_pool(here);
    struct command *first = start_waiter(here, "run -q -w forever --any a,b" SHORT_JOB);
    struct command *late = start_waiter(here, "run -q -w forever --any a,b" SHORT_JOB);
    struct command *large =
        start_waiter(there, "run -q -w forever --any a,b --permits 2" SHORT_JOB);
    command_signal(late, SIGSTOP);
    command_await_stop(late->pid);
    release(client, "p/b");
    expect_slot(first, "b");
    expect_end(first, 0);
    AWAIT(count_users(here, QUEUE) == 0);
    AWAIT(probe_ttl_ms(scene.probe, QUEUE) > QUEUE_TTL_MS / 2);
    command_signal(late, SIGCONT);
    AWAIT(count_users(here, QUEUE) == 1 || command_is_readable(late));
    command_expect_silence(late);
    release(client, "p/a");
    expect_slot(large, "a,b");
    expect_end(large, 0);
    expect_line(late, "slot ");
    expect_end(late, 0);
}
END_TEST

static const struct {
    const char *words;
    int signo; /* for the waiter; 0: none */
    bool does_daemon_stop;
    const char *text;
    int status;
} departures[] = {
    {"run -w forever --any a,b p true", SIGTERM, false,
     "stopped waiting for \"p\": received SIGTERM", 143},
    {"take -w forever --for 1h --any a,b p", SIGINT, false, "received SIGINT", 130},
    {"hold -w 3 --any a,b p", 0, false, "timed out after 3s", 1},
    {"run -w forever --any a,b p true", 0, true, "no daemon", 69},
};

/* None of these ends counts as a failure, which would keep the queue locked. */
START_TEST(test_waiter_leaves_the_queue)
{
    open_hosts(RESTING);
    (void)fill_pool(here);
    struct command *waiter = start_waiter(there, departures[_i].words);
    expect_line(waiter, "rlock: waiting for p: all of its 2 members are locked");
    if (departures[_i].signo != 0) {
        command_signal(waiter, departures[_i].signo);
    }
    if (departures[_i].does_daemon_stop) {
        rlockd_signal(there, SIGTERM);
        AWAIT(rlockd_log_has(there, "stopping"));
        scene_pass_ms(QUEUE_TTL_MS / 4); /* the next refresh */
    }
    expect_line(waiter, departures[_i].text);
    expect_end(waiter, departures[_i].status);
    AWAIT(!probe_has(scene.probe, QUEUE));
}
END_TEST

/* The key of the queue is too long, or its lock is one too many. */
START_TEST(test_pool_works_without_its_queue)
{
    open_hosts("[limits]\nlocks_per_user = 1\n");
    expect_run(here, "run --any a,b $(printf %0510d 1) -c 'echo slot $RLOCK_SLOT'", "slot a", 0);
    struct command *job = start_job(here, "run --any a,b" JOB, "a");
    expect_run(here, "run --any a,b p true", "locks_per_user", 69);
    expect_end(job, 0);
}
END_TEST

/* The client plays the user's next request, which has the locks of a queue and of a member. */
START_TEST(test_passing_limit_is_waited_out)
{
    open_hosts("[limits]\nlocks_per_user = 2\n");
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'keys':['q/queue','q/a']}");
    struct command *job = start(here, "run --any a,b" SHORT_JOB);
    AWAIT(scene_stat("request_errors") >= 3); /* the queue, and two attempts */
    release(client, "q/queue");
    expect_slot(job, "a");
    expect_end(job, 0);
}
END_TEST

/* These defaults are for members, not for the queue. */
START_TEST(test_defaults_of_the_daemon)
{
    open_hosts("[lock]\nwait = 1500ms\nmax_hold = 100ms\nretry_max = 0\n");
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'keys':['p/a','p/b'],'max_hold_ms':null}");
    struct command *first = start_waiter(here, "run --any a,b p true");
    struct command *second = start_waiter(there, "run -E 0 -w forever --any a,b" SHORT_JOB);
    ck_assert_int_eq(scene_stat("lost"), 0);
    ck_assert_int_eq(count_users(there, QUEUE), 1);
    expect_line(first, "members are locked (-w sets a longer wait, such as -w forever)");
    expect_end(first, 1);
    command_signal(second, SIGTERM);
    expect_line(second, "stopped waiting");
    expect_end(second, 128 + SIGTERM);
}
END_TEST

/* --- outages ---------------------------------------------------------------------------------- */

static const struct {
    const char *words, *text, *extra;
    int signo;
} restarts[] = {
    {"run -q -w forever --connect-wait 1h --any a,b" SHORT_JOB, "slot b", "", SIGKILL},
    {"run -q -w forever --connect-wait 1h --any a,b" SHORT_JOB, "slot b", HIDDEN, SIGTERM},
    {"take -q -w forever --connect-wait 1h --for 1h --any a,b p", "p/b ", "", SIGTERM},
    {"take -q -w forever --connect-wait 1h --for 1h --any a,b p", "p/b ", "", SIGKILL},
};

/* With HIDDEN, the waiter has made attempts, so it has two connections. */
START_TEST(test_waiter_survives_a_restart)
{
    open_hosts(restarts[_i].extra);
    struct client *client = fill_pool(here);
    struct command *waiter = start_waiter(there, restarts[_i].words);
    rlockd_signal(there, restarts[_i].signo);
    (void)rlockd_wait(there);
    rlockd_spawn(there, NULL);
    ck_assert(rlockd_await_ready(there));
    AWAIT(count_users(there, QUEUE) == 1);
    release(client, "p/b");
    command_expect(waiter, restarts[_i].text);
    ck_assert_int_eq(command_wait(waiter), 0);
}
END_TEST

static const struct {
    int signo;
    const char *text;
} dead_daemons[] = {{SIGKILL, "no daemon"}, {SIGSTOP, "does not reply"}};

START_TEST(test_waiters_give_up_on_a_dead_daemon)
{
    (void)fill_pool(here);
    struct command *waiters[] = {start_waiter(there, "run -q -w forever --any a,b p true"), NULL};
    waiters[1] = start_waiter(there, "take -q -w forever --for 1h --any a,b p");
    rlockd_signal(there, dead_daemons[_i].signo);
    for (int i = 0; i < COUNT(waiters); i++) {
        expect_line(waiters[i], dead_daemons[_i].text);
        ck_assert_int_eq(command_wait(waiters[i]), 69);
    }
}
END_TEST

START_TEST(test_redis_is_down)
{
    redis_server_kill(scene.redis);
    AWAIT(scene_stat("redis_up") == 0);
    expect_run(here, "run -n -E 0 --any a,b p true", "Redis", 69);
    expect_run(here, "take -w 0.1 --for 1h --any a,b p", "Redis", 69);
    struct command *scheduled = start(here, "run -n --at-least 1h --any a,b" SHORT_JOB);
    struct command *waiter = start(here, "run -w forever --any c" SHORT_JOB);
    expect_line(waiter, "waiting for p: cannot connect to Redis");
    redis_server_restart(scene.redis);
    expect_slot(scheduled, "a");
    expect_end(scheduled, 0);
    expect_slot(waiter, "c");
    expect_end(waiter, 0);
}
END_TEST

/* The first waiter still has its lease, but it is unknown whether a member is free. */
START_TEST(test_outage_behind_a_waiter)
{
    (void)fill_pool(there);
    struct command *first = start_waiter(here, "run -q -w forever --any a,b p true");
    scene_wait_ms(QUEUE_TTL_MS);
    redis_server_kill(scene.redis);
    expect_run(here, "run -E 0 -w 0.1 --any a,b p true", "timed out after 100ms waiting for \"p\"",
               69);
    command_signal(first, SIGKILL);
    ck_assert_int_eq(command_wait_signal(first), SIGKILL);
}
END_TEST

/* --- during an attempt ------------------------------------------------------------------------ */

static struct fake_daemon fake;
static int fake_pool_fd; /* the pool's connection; fake.fd is that of the attempt */

#define FREE "\"result\":{\"state\":\"free\"}"

/* Plays the daemon until the first pass has its replies: the member a is free. */
static struct command *start_pass(const char *words, const char *reply_for_b)
{
    struct rlockd host = {0};
    fake_daemon_open(&fake);
    strcpy(host.socket_path, fake.path);
    struct command *command = start(&host, words);
    fake_daemon_accept(&fake);
    fake_daemon_reply(&fake, fake_daemon_expect(&fake, QUEUE), "\"result\":{}");
    fake_daemon_reply(&fake, fake_daemon_expect(&fake, "p/a"), FREE);
    fake_daemon_reply(&fake, fake_daemon_expect(&fake, "p/b"), reply_for_b);
    fake_pool_fd = fake.fd;
    fake.fd = -1;
    return command;
}

/* The same for `take`, until its request for the first member is in flight. */
static struct command *start_attempt(int64_t *ret_id)
{
    struct command *take = start_pass("take -w 1h --for 1d --any a,b p", FREE);
    fake_daemon_accept(&fake);
    *ret_id = fake_daemon_expect(&fake, "\"detached\"");
    return take;
}

static void close_fake(void)
{
    close(fake_pool_fd);
    fake_daemon_close(&fake);
}

START_TEST(test_denied_member_fails_the_request)
{
    struct command *job = start_pass(
        "run -w forever --any a,b p true",
        "\"error\":{\"code\":6,\"message\":\"no allow line\",\"data\":{\"key\":\"p/b\"}}");
    expect_line(job, "cannot acquire \"p/b\": no allow line");
    expect_end(job, 69);
    close_fake();
}
END_TEST

/* The daemon might have granted the member before it died, so the request is not given up. */
START_TEST(test_attempt_of_run_survives_a_long_restart)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(1000000);
    struct command *job = start_pass("run -q -w forever --connect-wait 1h --any a,b p true", FREE);
    fake_daemon_accept(&fake);
    fake_daemon_greet(&fake);
    (void)fake_daemon_expect(&fake, "\"method\":\"lock\"");
    fake_daemon_die(&fake);
    for (int i = 0; i < 20; i++) {
        shifted_clock_pass_ms(rlock_clock, 1000);
    }
    idle_await();
    fake_daemon_start_again(&fake);
    shifted_clock_pass_ms(rlock_clock, 1000);
    fake_daemon_greet_again(&fake, NULL);
    (void)fake_daemon_expect(&fake, "\"method\":\"lock\"");
    command_signal(job, SIGKILL);
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    close_fake();
}
END_TEST

/* If take went on to another member, nobody would learn that the first might stay locked. */
START_TEST(test_take_reports_a_lost_reply)
{
    int64_t id;
    struct command *take = start_attempt(&id);
    ck_assert_int_eq(shutdown(fake.fd, SHUT_RDWR), 0);
    command_expect(take, "cannot acquire \"p/a\": the daemon");
    ck_assert_int_eq(command_wait(take), 69);
    close_fake();
}
END_TEST

/* A signal that waited for the grant would end take before it has printed the token. */
START_TEST(test_signal_ends_an_attempt_of_take)
{
    int64_t id;
    struct command *take = start_attempt(&id);
    command_signal(take, SIGTERM);
    ck_assert_int_eq(command_wait_signal(take), SIGTERM);
    close_fake();
}
END_TEST

START_TEST(test_queue_is_refreshed_between_attempts)
{
    int64_t id;
    struct command *take = start_attempt(&id);
    scene_pass_ms(QUEUE_TTL_MS / 2);
    fake_daemon_reply(&fake, id, "\"error\":{\"code\":1,\"message\":\"held\"}");
    int attempt_fd = fake.fd;
    fake.fd = fake_pool_fd;
    (void)fake_daemon_expect(&fake, "\"refresh\"");
    fake.fd = attempt_fd;
    command_signal(take, SIGKILL);
    ck_assert_int_eq(command_wait_signal(take), SIGKILL);
    close_fake();
}
END_TEST

static TCase *add_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, close_hosts);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_rlock_pool_suite(void)
{
    Suite *suite = suite_create("rlock_pool");
    TCase *tcase = tcase_create("without_servers");
    suite_add_tcase(suite, tcase);
    tcase_add_loop_test(tcase, test_mistake, 0, COUNT(mistakes));
    tcase_add_test(tcase, test_attempt_of_run_survives_a_long_restart);

    tcase = add_case(suite, "defaults", open_default);
    tcase_add_loop_test(tcase, test_list, 0, COUNT(lists));
    tcase_add_test(tcase, test_bad_values_do_not_wait);
    tcase_add_test(tcase, test_member_is_an_ordinary_lock);
    tcase_add_test(tcase, test_hold_and_take);
    tcase_add_test(tcase, test_at_least_applies_to_the_member);
    tcase_add_test(tcase, test_last_members_of_a_large_pool);
    tcase_add_loop_test(tcase, test_nested, 0, COUNT(nests));
    tcase_add_test(tcase, test_waiters_keep_their_order);
    tcase_add_test(tcase, test_member_of_a_silent_host_is_skipped);
    tcase_add_test(tcase, test_suspended_waiter_does_not_use_an_old_turn);
    tcase_add_test(tcase, test_outage_behind_a_waiter);
    tcase_add_test(tcase, test_large_pool_is_searched_from_a_random_place);
    tcase_add_test(tcase, test_denied_member_fails_the_request);
    tcase_add_test(tcase, test_take_reports_a_lost_reply);
    tcase_add_test(tcase, test_signal_ends_an_attempt_of_take);
    tcase_add_test(tcase, test_queue_is_refreshed_between_attempts);
    tcase_add_loop_test(tcase, test_waiters_give_up_on_a_dead_daemon, 0, COUNT(dead_daemons));
    tcase_add_test(tcase, test_redis_is_down);

    tcase = add_case(suite, "options", open_nothing);
    tcase_add_loop_test(tcase, test_ten_tries_on_eight_members, 0, COUNT(descriptions));
    tcase_add_loop_test(tcase, test_members_locked_by_hand_are_skipped, 0, COUNT(descriptions));
    tcase_add_test(tcase, test_lingering_lease_is_free);
    tcase_add_loop_test(tcase, test_failed_waiter_loses_its_place, 0, COUNT(failed_waiters));
    tcase_add_loop_test(tcase, test_short_wait_behind_a_moving_queue, 0, COUNT(descriptions));
    tcase_add_loop_test(tcase, test_waiter_leaves_the_queue, 0, COUNT(departures));
    tcase_add_test(tcase, test_passing_limit_is_waited_out);
    tcase_add_test(tcase, test_pool_works_without_its_queue);
    tcase_add_test(tcase, test_defaults_of_the_daemon);
    tcase_add_loop_test(tcase, test_waiter_survives_a_restart, 0, COUNT(restarts));
    return suite;
}
