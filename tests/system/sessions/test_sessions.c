/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests sessions: a client's locks and requests outlive its connection, and the daemon. The tests
 * speak the raw protocol; test_restart.c has the same with librlock.
 */

#include "daemon/base/record.h"
#include "daemon/survive/journal.h"
#include "daemon/survive/journal_file.h"
#include "tests/lib/fixtures/named.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_sessions_suite(void);

enum {
    SESSION_SHORT_MS = 50,
    SESSION_DAMAGES = 10,
    SESSION_KEYS = 5,
    SESSION_NONSENSE = 30,
};

/* In these tests, a session's lock of "k" has the id 1. */
static void session_expect_ended(struct session_name name)
{
    session_expect_unknown(session_return(name), 1, "k");
}

/* Returns to the session, which must hold "k". */
static struct client *session_expect_held(struct session_name name)
{
    struct client *client = session_return(name);
    ck_assert_int_gt(session_repeat_lock(client, 1, "k"), 0);
    return client;
}

static int64_t session_lock_for(struct client *client, int ttl_ms)
{
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'ttl_ms':%d}", ttl_ms);
    return member_int(client_expect_result(client, 1), "fence");
}

/* --- connections that end --------------------------------------------------------------------- */

START_TEST(test_a_lock_outlives_its_connection)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t fence = session_lock_for(client, 20000);
    session_cut(client);
    ck_assert(probe_has(scene.probe, "k"));
    client = scene_client();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");

    client = session_return(name);
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'had':true}");
    const json_t *held = client_expect_result(client, 1);
    ck_assert_str_eq(member_text(held, "key"), "k");
    ck_assert_int_eq(member_int(held, "fence"), fence);
    ck_assert_int_eq(member_int(held, "ttl_ms"), 20000);
    ck_assert_int_gt(member_int(held, "valid_until_ms"), scene_now_ms());
    ck_assert_int_le(member_int(held, "valid_until_ms"), scene_now_ms() + 20000);
    client_call(client, "unlock", "{'lock':1,'early_reply':false}");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* The client's program has gone, although its process may go on: the session ends at once. */
START_TEST(test_a_client_that_closes_for_good)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    client_tell(client, "hello", "{'closes_for_good':true}");
    (void)session_lock(client, 1, "k");
    if (_i == 0) {
        session_cut(client);
    } else {
        ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
        client_expect_end(client);
    }
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

/* The client waits for two locks: one is granted while it is away, the other one later. */
START_TEST(test_replies_come_late)
{
    struct session_name name;
    struct client *other = scene_client(), *client = session_client(&name, SESSION_LONG_MS);
    (void)client_lock(other, "early");
    (void)client_lock(other, "late");
    int early = client_ask_lock(client, "early"), late = client_ask_lock(client, "late");
    session_cut(client);
    client_call(other, "unlock", "{'key':'early'}");

    client = session_return(name);
    named_ask(client, late, "lock", "{'key':'late','renewed':false}");
    named_ask(client, early, "lock", "{'key':'early','renewed':false}");
    ck_assert_str_eq(member_text(client_expect_result(client, early), "key"), "early");
    ck_assert_int_eq(scene_stat("claims_waiting"), 1);
    client_call(other, "unlock", "{'key':'late'}");
    ck_assert_str_eq(member_text(client_expect_result(client, late), "key"), "late");
}
END_TEST

START_TEST(test_a_loss_is_told_at_once)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    session_cut(client);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");

    client = session_return(name);
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'had':true}");
    ck_assert_str_eq(member_text(client_expect_error(client, 1, 2, "not_held"), "why"), "forced");
    client_expect_nothing(client);
}
END_TEST

/* The client may notice a broken connection before the daemon does. */
START_TEST(test_the_later_connection_has_it)
{
    struct session_name name;
    struct client *first = session_client(&name, SESSION_LONG_MS);
    int64_t fence = session_lock(first, 1, "k");
    struct client *second = session_expect_held(name);
    client_expect_end(first);
    client_call(second, "unlock", "{'key':'k','fence':%lld}", (long long)fence);
}
END_TEST

/* Everything on the connection will belong to the session, so there must be no open request. */
START_TEST(test_resume_comes_first)
{
    struct session_name name, another;
    struct client *holder = scene_client(), *client = session_client(&name, SESSION_LONG_MS);
    (void)client_lock(holder, "m");
    (void)session_lock(client, 1, "k");
    session_cut(client);
    client = scene_client();
    (void)client_ask_lock(client, "m");
    int id = client_ask(client, "hello", SESSION_HELLO(name));
    client_expect_error(client, id, -32600, "invalid_request");
    client = session_client(&another, SESSION_LONG_MS);
    id = client_ask(client, "hello", SESSION_HELLO(name));
    client_expect_error(client, id, -32600, "invalid_request");
    (void)session_expect_held(name);
}
END_TEST

START_TEST(test_renewals_are_told)
{
    struct client *client = scene_client();
    const json_t *grant = client_call(client, "lock", "{'key':'k','ttl_ms':9000,'renewed':true}");
    int64_t fence = member_int(grant, "fence"), until_ms = member_int(grant, "valid_until_ms");
    scene_pass_ms(3000);
    const json_t *renewed = client_expect_notice(client, "renewed");
    ck_assert_str_eq(member_text(renewed, "key"), "k");
    ck_assert_int_eq(member_int(renewed, "fence"), fence);
    ck_assert_int_gt(member_int(renewed, "valid_until_ms"), until_ms);
    ck_assert_uint_eq(json_object_size(renewed), 3);
}
END_TEST

/* --- ends ------------------------------------------------------------------------------------- */

START_TEST(test_grace_ends)
{
    struct session_name name;
    struct client *client = session_client(&name, 5000), *other = scene_client();
    (void)session_lock(client, 1, "k");
    (void)client_lock(other, "m");
    (void)client_ask_lock(client, "m");
    session_cut(client);
    scene_pass_ms(4000);
    ck_assert_int_eq(scene_stat("claims_waiting"), 1);
    ck_assert(probe_has(scene.probe, "k"));
    scene_pass_ms(1000);
    AWAIT(scene_stat("claims_waiting") == 0);
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

/* A client gets at most the configured time, at first and later. */
START_TEST(test_grace_has_a_maximum)
{
    static const int asked_ms[] = {2001, 500, 60000, 2000}, given_ms[] = {2000, 500, 2000, 2000};
    struct client *client = scene_client();
    for (int i = 0; i < 4; i++) {
        const json_t *hello =
            client_call(client, "hello", "{'name':'" NAMED_NAME "','grace_ms':%d}", asked_ms[i]);
        ck_assert_int_eq(member_int(json_object_get(hello, "session"), "grace_ms"), given_ms[i]);
    }
}
END_TEST

static void session_open_with_short_grace(void)
{
    scene_open_still(scene_open, "[session]\ngrace_max = 2s\n");
}

/* Closes the connection, and waits until the daemon has noticed: it takes in all that was there
 * before it replies to a later connection for the second time. */
static void session_close_and_wait(struct client *client)
{
    client_close(client);
    client = scene_client();
    (void)client_call(client, "ping", "{}");
    (void)client_call(client, "ping", "{}");
    client_close(client);
}

static _Noreturn void session_live(int fd, bool is_away, int grace_ms)
{
    struct session_name name;
    struct client *client = session_client(&name, grace_ms);
    (void)session_lock(client, 1, "k");
    if (is_away) {
        session_close_and_wait(client);
    }
    ck_assert_int_eq(write(fd, &name, sizeof(name)), sizeof(name));
    for (;;) {
        (void)pause();
    }
}

/* Starts a process with a session that holds "k". */
static pid_t session_fork(struct session_name *ret, bool is_away, int grace_ms)
{
    int fds[2];
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        session_live(fds[1], is_away, grace_ms);
    }
    ck_assert_int_eq(read(fds[0], ret, sizeof(*ret)), sizeof(*ret));
    ck_assert_int_eq(close(fds[0]), 0);
    ck_assert_int_eq(close(fds[1]), 0);
    return pid;
}

static void session_kill(pid_t pid)
{
    int status;
    idle_kill(pid, SIGKILL);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
}

/* The same with an open connection and without one. */
START_TEST(test_the_process_ends)
{
    struct session_name name;
    pid_t pid = session_fork(&name, _i == 1, SESSION_LONG_MS);
    ck_assert(probe_has(scene.probe, "k"));
    session_kill(pid);
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

/* The session belongs to the process that was connected last. */
START_TEST(test_another_process_goes_on)
{
    struct session_name name;
    pid_t pid = session_fork(&name, _i == 1, SESSION_LONG_MS);
    struct client *client = session_expect_held(name);
    session_kill(pid);
    client_expect_nothing(client);
    session_cut(client);
    (void)session_expect_held(name);
}
END_TEST

START_TEST(test_bye)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    ck_assert_str_eq(json_string_value(client_query(client, "bye")), "bye");
    client_expect_end(client);
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

START_TEST(test_bye_without_an_answer)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    client_tell(client, "bye", "{}");
    client_expect_end(client);
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

START_TEST(test_bye_without_waiting)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    (void)client_ask(client, "ping", "{}"); /* its reply will not be read */
    (void)client_ask(client, "bye", "{}");
    client_close(client);
    AWAIT(!probe_has(scene.probe, "k"));
    session_expect_ended(name);
}
END_TEST

/* Nobody would give back what is taken after that. */
START_TEST(test_a_lock_behind_bye)
{
    struct client *client = scene_client();
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'bye'},"
                        "{'jsonrpc':'2.0','id':2,'method':'lock','params':{'key':'k'}}]");
    (void)client_line(client);
    client_expect_end(client);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* Somebody could resume it while it ends. */
START_TEST(test_no_session_behind_bye)
{
    struct client *client = scene_client();
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'bye'},{'jsonrpc':'2.0','id':2,"
                        "'method':'hello','params':" NAMED_HELLO "}]");
    const json_t *error = json_object_get(json_array_get(client_message(client), 1), "error");
    ck_assert_int_eq(member_int(error, "code"), -32600);
    client_expect_end(client);
}
END_TEST

/* --- who may not ------------------------------------------------------------------------------ */

/* All requests come in one write: the session ends before the client was told what has happened to
 * it. */
START_TEST(test_back_and_bye)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS), *next = scene_client();
    (void)session_lock(client, 1, "k");
    session_cut(client);
    client_send(next,
                "{'jsonrpc':'2.0','id':1,'method':'hello','params':{'name':'%s'}}\n"
                "{'jsonrpc':'2.0','id':2,'method':'bye'}",
                name.text);
    (void)client_expect_result(next, 1);
    (void)client_expect_result(next, 2);
    client_expect_end(next);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* Two clients resume the session at once, the second before the first has its reply. */
START_TEST(test_two_at_once)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    struct client *one = scene_client(), *other = scene_client();
    (void)session_lock(client, 1, "k");
    session_cut(client);
    client_expect_nothing(one);
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    (void)client_ask(one, "hello", SESSION_HELLO(name));
    (void)client_ask(other, "hello", SESSION_HELLO(name));
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_line(one); /* the first one gets nothing, or everything and then the end */
    (void)client_line(other);
    (void)session_expect_held(name);
}
END_TEST

START_TEST(test_a_session_of_another_user)
{
    skip_unless_root();
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    for (int i = 0; i < 2; i++) {
        struct client *stranger = scene_client_as(OTHER_USER);
        session_enter(stranger, name);
        session_expect_unknown(stranger, 1, "k");
        if (i == 0) {
            client_expect_nothing(client);
            session_cut(client);
        }
    }
    (void)session_expect_held(name);
}
END_TEST

/* A user has as many connections as allowed, and all of them break at once. */
START_TEST(test_all_places_are_taken)
{
    enum { PLACES = 3 }; /* and the watcher's */
    struct session_name names[PLACES];
    struct client *clients[PLACES];
    AWAIT(scene_stat("connections") == 1);
    for (int i = 0; i < PLACES; i++) {
        clients[i] = session_client(&names[i], SESSION_LONG_MS);
    }
    client_expect_error_of_null(scene_client(), 7);
    for (int i = 0; i < PLACES; i++) {
        session_cut(clients[i]);
    }
    for (int i = 0; i < PLACES; i++) {
        (void)session_return(names[i]);
    }
    AWAIT(scene_stat("connections") == PLACES + 1);
    client_expect_error_of_null(scene_client(), 7);
}
END_TEST

static void session_open_limited(void)
{
    scene_open_still(scene_open, "[limits]\nconnections_per_user = 4\n");
}

START_TEST(test_no_sessions_at_all)
{
    struct client *client = scene_client();
    const json_t *hello = client_call(client, "hello", NAMED_HELLO);
    ck_assert_int_eq(member_int(json_object_get(hello, "session"), "grace_ms"), 0);
    (void)session_lock(client, 1, "k");
    client_close(client);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- another run of the daemon ---------------------------------------------------------------- */

static const int session_signals[] = {SIGKILL, SIGTERM};

static void session_stop(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), signo == SIGKILL ? 128 + SIGKILL : 0);
}

static void session_start(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

START_TEST(test_a_lock_outlives_the_daemon)
{
    struct session_name name, idle;
    (void)session_client(&idle, SESSION_LONG_MS);
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t fence = session_lock_for(client, 20000);
    char *value = probe_get(scene.probe, "k");
    session_stop(session_signals[_i]);
    client_expect_end(client); /* and no word of a loss */
    session_start();

    client = session_return(name);
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'had':true}");
    const json_t *held = client_expect_result(client, 1);
    ck_assert_int_eq(member_int(held, "fence"), fence);
    ck_assert_int_eq(member_int(held, "ttl_ms"), 20000);
    ck_assert_int_eq(client_stat(client, "connections"), 1); /* the idle session is gone */
    client_call(client, "refresh", "{'key':'k'}");
    char *value_now = probe_get(scene.probe, "k");
    ck_assert_str_eq(value_now, value);
    ck_assert_int_le(probe_ttl_ms(scene.probe, "k"), 20000);
    free(value);
    free(value_now);

    struct client *other = scene_client();
    int id = client_ask_lock(other, "k");
    client_call(client, "unlock", "{'key':'k','fence':%lld}", (long long)fence);
    ck_assert_int_gt(member_int(client_expect_result(other, id), "fence"), fence);
}
END_TEST

/* The journal names the process that has the session now, not the one that began it. */
START_TEST(test_a_session_of_another_process_outlives_the_daemon)
{
    struct session_name name;
    pid_t pid = session_fork(&name, true, SESSION_LONG_MS);
    (void)session_expect_held(name);
    session_kill(pid);
    session_stop(SIGKILL);
    session_start();
    (void)session_expect_held(name);
}
END_TEST

START_TEST(test_a_stop_ends_what_has_no_session)
{
    struct session_name name;
    struct client *lasting = session_client(&name, SESSION_LONG_MS), *plain = scene_client();
    (void)session_lock(lasting, 1, "k");
    (void)client_lock(plain, "m");
    scene_stop_clock(); /* the shutdown waits for the holder */
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_str_eq(member_text(client_expect_notice(plain, "lost"), "reason"), "shutdown");
    (void)client_ask(plain, "unlock", "{'key':'m'}");
    client_expect_end(lasting);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert(probe_has(scene.probe, "k"));
    ck_assert(!probe_has(scene.probe, "m"));
}
END_TEST

START_TEST(test_who_stays_away_has_nothing)
{
    struct session_name name;
    int64_t fence = session_lock(session_client(&name, SESSION_SHORT_MS), 1, "k");
    session_stop(session_signals[_i]);
    session_start();
    scene_pass_ms(RLOCKD_TTL_MS * 99 / 100); /* the validity that the client was told */
    scene_pace_clock();
    ck_assert_int_gt(client_lock(scene_client(), "k"), fence);
    session_expect_ended(name);
}
END_TEST

START_TEST(test_what_was_given_back_stays_so)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    (void)session_lock(client, 2, "m");
    client_call(client, "unlock", "{'lock':2,'early_reply':false}");
    session_stop(session_signals[_i]);
    session_start();
    session_expect_unknown(session_expect_held(name), 2, "m");
    (void)client_lock(scene_client(), "m");
}
END_TEST

/* Redis has carried out an attempt, but the killed daemon never got the reply. Nobody holds the
 * key, so the next daemon gives it back instead of letting it expire. */
START_TEST(test_an_attempt_is_taken_back)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    proxy_hold_replies(scene.proxy, true);
    (void)client_ask_lock(client, "k");
    AWAIT(probe_has(scene.probe, "k"));
    session_stop(SIGKILL);
    proxy_hold_replies(scene.proxy, false);
    ck_assert(probe_has(scene.probe, "k"));
    session_start();
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* The daemon reads the grant of Redis before it sees the end of the connection. Nobody gets the
 * token, because no reply is kept for a client that is away. */
START_TEST(test_a_detached_grant_for_a_client_that_has_left)
{
    struct client *client = _i == 0 ? scene_client() : named_client();
    (void)client_lock(scene_client(), "warm");
    proxy_hold_replies(scene.proxy, true);
    (void)client_ask(client, "lock", "{'key':'k','detached':true,'max_hold_ms':60000}");
    AWAIT(probe_has(scene.probe, "k"));
    rlockd_signal(scene.rlockd, SIGSTOP);
    proxy_hold_replies(scene.proxy, false);
    client_close(client);
    rlockd_signal(scene.rlockd, SIGCONT);
    AWAIT(scene_stat("detached") == 0 && !probe_has(scene.probe, "k"));
}
END_TEST

static void session_open_with_proxy(void)
{
    scene_open_still(scene_open_with_proxy, "");
}

/* The daemon was away for longer than the ttl, so somebody else may have had the lock. */
START_TEST(test_a_lock_runs_out_without_a_daemon)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t fence = session_lock_for(client, 200);
    session_stop(session_signals[_i]);
    scene_pass_ms(201);
    ck_assert(!probe_has(scene.probe, "k"));
    session_start();
    client = session_return(name);
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'had':true}");
    ck_assert_str_eq(member_text(client_expect_error(client, 1, 2, "not_held"), "why"), "expired");
    scene_pace_clock();
    ck_assert_int_gt(client_lock(client, "k"), fence);
}
END_TEST

static char session_journal[SCRATCH_PATH_CAP];

static void session_open_with_journal(void)
{
    char extra[256];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n",
                   scratch_path(session_journal, "journal"));
    scene_open_still(scene_open, extra);
}

START_TEST(test_a_journal_is_for_one)
{
    char extra[256];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n", session_journal);
    struct rlockd *second = rlockd_prepare(redis_server_socket(scene.redis), extra);
    rlockd_spawn(second, NULL);
    ck_assert_int_eq(rlockd_wait(second), 1);
    ck_assert(rlockd_log_has(second, "[session] journal: "));
    ck_assert(rlockd_log_has(second, ": another rlockd has it"));
    rlockd_free(second);
    (void)client_lock(scene_client(), "k");
}
END_TEST

/* Changes some bytes of the records, and in every other round also of the file's head. */
static void session_damage(unsigned seed)
{
    enum { HEAD_LEN = 128, RECORDS_LEN = 4096, TIMES = 6 };
    int fd = open(session_journal, O_RDWR | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    if (seed % 2 == 0) {
        ck_assert_int_eq(pwrite(fd, "?", 1, rand_r(&seed) % HEAD_LEN), 1);
    }
    for (int i = 0; i < TIMES; i++) {
        char byte = (char)rand_r(&seed);
        ck_assert_int_eq(pwrite(fd, &byte, 1, HEAD_LEN + rand_r(&seed) % RECORDS_LEN), 1);
    }
    ck_assert_int_eq(close(fd), 0);
}

/* After the restart the session has only grants that the client really had. */
static void session_expect_truth(struct session_name name, const int64_t *fences)
{
    struct client *client = session_return(name);
    for (int i = 0; i < SESSION_KEYS; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "%d", i);
        int64_t fence = session_repeat_lock(client, i + 1, key);
        ck_assert(fence == 0 || fence == fences[i]);
    }
}

/* The client has its locks or fewer, and nobody else has any of them. Damage to the record of the
 * hosts causes a recovery. Each round has its own Redis, or that recovery would wait for a daemon
 * whose name an earlier round has destroyed. */
START_TEST(test_a_damaged_journal)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t fences[SESSION_KEYS];
    for (int i = 0; i < SESSION_KEYS; i++) {
        named_ask(client, i + 1, "lock", "{'key':'%d','renewed':false}", i);
        fences[i] = member_int(client_expect_result(client, i + 1), "fence");
    }
    session_stop(SIGKILL);
    session_damage((unsigned)_i);
    session_start();
    session_expect_truth(name, fences);
    client = scene_client();
    (void)client_lock(client, "a lock means that no recovery is running");
    for (int i = 0; i < SESSION_KEYS; i++) {
        client_expect_error(client, client_ask(client, "try_lock", "{'key':'%d'}", i), 1, "held");
    }
}
END_TEST

struct session_record {
    enum journal_kind kind;
    uint64_t id;
    struct buf bytes;
};

static void session_take_record(void *ctx, uint64_t id, const char *bytes, size_t len)
{
    struct session_record *record = ctx;
    if (id >> JOURNAL_NUMBER_BITS == record->kind) {
        record->id = id;
        buf_clear(&record->bytes);
        buf_append(&record->bytes, bytes, len);
    }
}

/* The latest record of a kind ends too early, although its checksum is right. The lock is lost, but
 * its key stays locked, because the client might still rely on it. */
START_TEST(test_records_without_sense)
{
    static const enum journal_kind kinds[] = {JOURNAL_SESSION, JOURNAL_LEASE, JOURNAL_GRANT};
    for (int i = 0; i < SESSION_NONSENSE; i++) {
        struct session_name name;
        struct journal_file *file;
        struct session_record record = {.kind = kinds[i % 3]};
        char instance[JOURNAL_HEAD_INSTANCE_CAP] = "", error[JOURNAL_FILE_ERROR_CAP];
        char key[16];
        (void)snprintf(key, sizeof(key), "%d", i);
        (void)session_lock(session_client(&name, SESSION_LONG_MS), 1, key);
        session_stop(SIGKILL);
        ck_assert_int_eq(journal_file_open(&file, session_journal, -1, instance, error), 0);
        journal_file_each(file, session_take_record, &record);
        size_t len = (size_t)i * record.bytes.len / SESSION_NONSENSE;
        ck_assert_int_eq(journal_file_put(file, record.id, buf_bytes(&record.bytes), len), 0);
        ck_assert(journal_file_commit(file));
        file = journal_file_close(file);
        buf_deinit(&record.bytes);
        session_start();
        ck_assert_int_eq(rlockd_log_count(scene.rlockd, "damaged or incomplete"), i + 1);
        struct client *client = session_return(name);
        session_expect_unknown(client, 1, key);
        int id = client_ask(client, "try_lock", "{'key':'%d'}", i);
        client_expect_error(client, id, 1, "held");
    }
}
END_TEST

/* The daemon does not know which recovery it has attended last, so it restores its leases. */
START_TEST(test_the_record_of_the_hosts_is_lost)
{
    struct session_name name;
    struct journal_file *file;
    struct session_record record = {.kind = JOURNAL_HOSTS};
    char instance[JOURNAL_HEAD_INSTANCE_CAP] = "", error[JOURNAL_FILE_ERROR_CAP];
    (void)session_lock(session_client(&name, SESSION_LONG_MS), 1, "k");
    session_stop(SIGKILL);
    ck_assert_int_eq(journal_file_open(&file, session_journal, -1, instance, error), 0);
    journal_file_each(file, session_take_record, &record);
    ck_assert_int_eq(journal_file_put(file, record.id, buf_bytes(&record.bytes), 1), 0);
    ck_assert(journal_file_commit(file));
    file = journal_file_close(file);
    buf_deinit(&record.bytes);
    probe_do(scene.probe, "DEL k");
    session_start();
    (void)session_expect_held(name);
    (void)client_lock(scene_client(), "another key");
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

/* Leaves a journal whose session holds "k", and has a random token instead of a name. Its record is
 * that of a detached lock, with a grace in place of the mark. Returns the lock's valid_until_ms. */
static int64_t session_store_nameless(int ttl_ms, int grace_ms)
{
    enum { NUMBERS_BEFORE_GRACE = 5 };
    struct journal_file *file;
    struct session_record record = {.kind = JOURNAL_SESSION};
    struct buf changed = {0};
    char instance[JOURNAL_HEAD_INSTANCE_CAP] = "", error[JOURNAL_FILE_ERROR_CAP];
    const json_t *grant =
        client_call(scene_client(), "lock",
                    "{'key':'k','detached':true,'max_hold_ms':86400000,'ttl_ms':%d}", ttl_ms);
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    session_stop(SIGKILL);

    ck_assert_int_eq(journal_file_open(&file, session_journal, -1, instance, error), 0);
    journal_file_each(file, session_take_record, &record);
    struct record_input in = {.at = buf_bytes(&record.bytes)};
    in.end = in.at + record.bytes.len;
    for (int i = 0; i < NUMBERS_BEFORE_GRACE; i++) {
        record_write_int(&changed, record_read_int(&in));
    }
    ck_assert_int_eq(record_read_int(&in), -1);
    record_write_int(&changed, grace_ms);
    buf_append(&changed, in.at, (size_t)(in.end - in.at));
    ck_assert_int_eq(journal_file_put(file, record.id, buf_bytes(&changed), changed.len), 0);
    ck_assert(journal_file_commit(file));
    file = journal_file_close(file);
    buf_deinit(&changed);
    buf_deinit(&record.bytes);
    return valid_until_ms;
}

/* No client can return to such a session. It keeps its lock for the validity that its client was
 * told, or for a longer grace, and then ends. Odd rounds also pass it through a replacement. */
START_TEST(test_a_stored_session_without_a_name)
{
    enum { TTL_MS = 40000 };
    int grace_ms = _i < 2 ? SESSION_SHORT_MS : TTL_MS + 5000;
    int64_t valid_until_ms = session_store_nameless(TTL_MS, grace_ms);
    int64_t end_ms = _i < 2 ? valid_until_ms : scene_now_ms() + grace_ms;
    session_start();
    struct client *client = scene_client();
    if (_i % 2 == 1) {
        (void)client_query(client, "replace");
        ck_assert(rlockd_await_ready(scene.rlockd));
    }
    ck_assert_int_eq(client_stat(client, "detached"), 0);
    ck_assert_int_eq(client_stat(client, "connections"), 2);
    ck_assert(!rlockd_log_has(scene.rlockd, "damaged"));

    scene_pass_ms(TTL_MS / 2);
    AWAIT(probe_ttl_ms(scene.probe, "k") > TTL_MS / 2);
    scene_pass_ms(end_ms - 1 - scene_now_ms());
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    scene_pass_ms(1);
    AWAIT(client_stat(client, "connections") == 1 && !probe_has(scene.probe, "k"));
}
END_TEST

Suite *test_sessions_suite(void)
{
    Suite *suite = suite_create("system: sessions");
    TCase *tcase = scene_case(suite, "sessions", scene_open_still_default);
    tcase_add_test(tcase, test_a_lock_outlives_its_connection);
    tcase_add_loop_test(tcase, test_a_client_that_closes_for_good, 0, 2);
    tcase_add_test(tcase, test_replies_come_late);
    tcase_add_test(tcase, test_a_loss_is_told_at_once);
    tcase_add_test(tcase, test_the_later_connection_has_it);
    tcase_add_test(tcase, test_resume_comes_first);
    tcase_add_loop_test(tcase, test_another_process_goes_on, 0, 2);
    tcase_add_test(tcase, test_bye);
    tcase_add_test(tcase, test_bye_without_an_answer);
    tcase_add_test(tcase, test_bye_without_waiting);
    tcase_add_test(tcase, test_a_lock_behind_bye);
    tcase_add_test(tcase, test_no_session_behind_bye);
    tcase_add_test(tcase, test_back_and_bye);
    tcase_add_test(tcase, test_two_at_once);
    tcase_add_test(tcase, test_a_session_of_another_user);
    tcase_add_loop_test(tcase, test_a_lock_outlives_the_daemon, 0, 2);
    tcase_add_loop_test(tcase, test_what_was_given_back_stays_so, 0, 2);
    tcase_add_loop_test(tcase, test_a_lock_runs_out_without_a_daemon, 0, 2);
    tcase_add_test(tcase, test_a_session_of_another_process_outlives_the_daemon);
    tcase_add_test(tcase, test_a_stop_ends_what_has_no_session);
    tcase_add_loop_test(tcase, test_who_stays_away_has_nothing, 0, 2);
    tcase = scene_case(suite, "a slow Redis", session_open_with_proxy);
    tcase_add_test(tcase, test_an_attempt_is_taken_back);
    tcase_add_loop_test(tcase, test_a_detached_grant_for_a_client_that_has_left, 0, 2);
    tcase = scene_case(suite, "time", scene_open_still_default);
    tcase_add_test(tcase, test_grace_ends);
    tcase_add_test(tcase, test_renewals_are_told);
    tcase = scene_case(suite, "a short grace", session_open_with_short_grace);
    tcase_add_test(tcase, test_grace_has_a_maximum);
    tcase = scene_case(suite, "few connections", session_open_limited);
    tcase_add_test(tcase, test_all_places_are_taken);
    tcase = scene_case(suite, "without sessions", scene_open_without_sessions);
    tcase_add_test(tcase, test_no_sessions_at_all);
    tcase = scene_case(suite, "journal", session_open_with_journal);
    tcase_add_test(tcase, test_a_journal_is_for_one);
    tcase_add_loop_test(tcase, test_a_damaged_journal, 0, SESSION_DAMAGES);
    tcase_add_test(tcase, test_records_without_sense);
    tcase_add_test(tcase, test_the_record_of_the_hosts_is_lost);
    tcase_add_loop_test(tcase, test_a_stored_session_without_a_name, 0, 4);
    tcase = scene_case(suite, "processes", scene_open_still_default);
    tcase_add_loop_test(tcase, test_the_process_ends, 0, 2);
    return suite;
}
