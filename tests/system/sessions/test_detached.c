/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests locks that belong to no connection, but to anyone who has their token.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_detached_suite(void);

enum { DETACHED_TOKEN_CAP = 80, DETACHED_AHEAD_MS = 3600000 };

struct detached {
    char token[DETACHED_TOKEN_CAP];
};

static struct detached detached_take(const char *params)
{
    struct detached ret;
    struct client *client = scene_client();
    const json_t *result = client_call(client, "lock", "{'detached':true,%s}", params);
    (void)snprintf(ret.token, sizeof(ret.token), "%s", member_text(result, "token"));
    client_close(client);
    return ret;
}

#define DETACHED_UNKNOWN "the token is unknown, or its lock has ended or belongs to another user"

static void detached_expect_no_token(struct client *client, const char *token)
{
    client_expect_error(client, client_ask(client, "unlock", "{'key':'k','token':'%s'}", token), 10,
                        "no_session");
}

/* Nothing is left of such a lock in the daemon. */
static void detached_expect_nothing_left(void)
{
    AWAIT(scene_stat("detached") == 0);
    scene_pass_ms(100); /* the longest time that a lease lingers */
    AWAIT(scene_stat("keys") == 0);
}

START_TEST(test_taken_by_one_and_given_by_another)
{
    struct detached lock = detached_take("'key':'k','max_hold_ms':60000,'note':'n'");
    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "unlock", "{'key':'k'}"), 2, "not_held");
    const json_t *result = client_call(client, "inspect", "{'key':'k'}");
    ck_assert_str_eq(member_text(json_object_get(result, "holder"), "note"), "n");
    ck_assert_ptr_null(json_object_get(result, "token"));

    result = client_call(client, "refresh", "{'key':'k','token':'%s','ttl_ms':5000}", lock.token);
    ck_assert_int_eq(member_int(result, "ttl_ms"), 5000);
    client_call(client, "unlock", "{'key':'k','token':'%s'}", lock.token);
    ck_assert(!probe_has(scene.probe, "k"));
    detached_expect_no_token(client, lock.token);
    client_close(client);
    detached_expect_nothing_left();
}
END_TEST

START_TEST(test_tokens_that_are_none)
{
    struct detached lock = detached_take("'key':'k','max_hold_ms':60000");
    struct client *client = scene_client();
    char wrong[DETACHED_TOKEN_CAP];
    memcpy(wrong, lock.token, sizeof(wrong));
    wrong[0] = wrong[0] == '0' ? '1' : '0';
    detached_expect_no_token(client, wrong);
    detached_expect_no_token(client, "x");
    lock.token[32] = '\0'; /* half of the token */
    detached_expect_no_token(client, lock.token);
    client_expect_error(client, client_ask(client, "lock", "{'key':'m','detached':true}"), -32602,
                        "invalid_params");
    client_expect_error(
        client, client_ask(client, "lock", "{'key':'m','detached':true,'max_hold_ms':null}"),
        -32602, "invalid_params");
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_its_time_is_over)
{
    struct detached lock = detached_take("'key':'k','max_hold_ms':100"),
                    shorter = detached_take("'key':'m','max_hold_ms':60000");
    struct client *client = scene_client();
    scene_pass_ms(100);
    client_call(client, "lock", "{'key':'k'}"); /* long before the lease is over */
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'m'}"), 1, "held");
    client_expect_error(
        client,
        client_ask(client, "refresh", "{'key':'m','token':'%s','max_hold_ms':null}", shorter.token),
        -32602, "invalid_params");
    client_call(client, "refresh", "{'key':'m','token':'%s','max_hold_ms':100}", shorter.token);
    scene_pass_ms(100);
    client_call(client, "lock", "{'key':'m'}");
    detached_expect_no_token(client, lock.token);
}
END_TEST

/* The client that asked for the lock has gone, or has cancelled its request. */
START_TEST(test_nobody_gets_the_token)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "k");
    int id = client_ask(client, "lock", "{'key':'k','detached':true,'max_hold_ms':60000}");
    AWAIT(client_stat(holder, "claims_waiting") == 1);
    if (_i == 0) {
        int cancel_id = client_ask(client, "cancel", "{'id':%d}", id);
        client_expect_error(client, id, 8, "cancelled");
        client_expect_result(client, cancel_id);
    }
    client_close(client);
    AWAIT(client_stat(holder, "claims_waiting") == 0);
    client_call(holder, "unlock", "{'key':'k'}");
    client_close(holder);
    detached_expect_nothing_left();
}
END_TEST

/* Many detached locks of one user must not keep others from connecting. */
START_TEST(test_they_are_no_connections)
{
    struct client *client = scene_client();
    int64_t n_connections = client_stat(client, "connections");
    (void)detached_take("'key':'k','max_hold_ms':60000");
    for (int i = 0; i < 3; i++) {
        client_ask(client, "lock", "{'key':'k','detached':true,'max_hold_ms':60000}");
    }
    AWAIT(client_stat(client, "connections") == n_connections);
    ck_assert_int_eq(client_stat(client, "detached"), 4);
    client_call(client, "replace", "{}");
    ck_assert_int_eq(client_stat(client, "connections"), n_connections);
    ck_assert_int_eq(client_stat(client, "detached"), 4);
}
END_TEST

START_TEST(test_given_back_without_a_reply)
{
    struct detached lock = detached_take("'keys':['a','b'],'max_hold_ms':60000");
    struct client *client = scene_client();
    client_tell(client, "refresh", "{'key':'a','token':'%s'}", lock.token);
    client_tell(client, "unlock", "{'key':'a','token':'%s'}", lock.token);
    client_call(client, "lock", "{'key':'a'}");
    client_call(client, "unlock", "{'key':'a'}");
    ck_assert_int_eq(client_stat(client, "detached"), 1);
    client_tell(client, "unlock", "{'keys':['b'],'token':'%s'}", lock.token);
    detached_expect_nothing_left();
}
END_TEST

static void detached_open_with_few(void)
{
    scene_open_still(scene_open, "[limits]\nconnections_per_user = 3\n");
}

START_TEST(test_a_user_has_not_too_many)
{
    struct detached lock = detached_take("'key':'a','max_hold_ms':60000");
    (void)detached_take("'keys':['b','c'],'max_hold_ms':60000");
    (void)detached_take("'key':'d','max_hold_ms':60000");
    struct client *client = scene_client();
    const json_t *data = client_expect_error(
        client, client_ask(client, "lock", "{'key':'e','detached':true,'max_hold_ms':60000}"), 7,
        "limit");
    ck_assert_str_eq(member_text(data, "limit"), "connections_per_user");
    client_call(client, "unlock", "{'key':'a','token':'%s'}", lock.token);
    client_call(client, "lock", "{'key':'e','detached':true,'max_hold_ms':60000}");
}
END_TEST

START_TEST(test_refused)
{
    struct client *client = scene_client();
    probe_do(scene.probe, "SET k thief PX 60000");
    client_expect_error(
        client, client_ask(client, "try_lock", "{'key':'k','detached':true,'max_hold_ms':1000}"), 1,
        "held");
    client_close(client);
    detached_expect_nothing_left();
}
END_TEST

START_TEST(test_several_keys_and_others_beside)
{
    struct detached two = detached_take("'keys':['a','b'],'max_hold_ms':60000"),
                    reader = detached_take("'key':'k','mode':'shared','max_hold_ms':60000");
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','mode':'shared'}");
    client_call(client, "unlock", "{'key':'a','token':'%s'}", two.token);
    client_call(client, "lock", "{'key':'a'}");
    probe_do(scene.probe, "DEL b");
    client_expect_error(client,
                        client_ask(client, "refresh", "{'key':'b','token':'%s'}", two.token), 2,
                        "not_held");
    detached_expect_no_token(client, two.token);
    client_call(client, "unlock", "{'keys':['k'],'token':'%s'}", reader.token);
    client_close(client);
    detached_expect_nothing_left();
}
END_TEST

START_TEST(test_another_user)
{
    skip_unless_root();
    struct detached lock = detached_take("'key':'k','max_hold_ms':60000");
    other_user_let_in(scene.rlockd->socket_path);
    struct client *other = scene_client_as(OTHER_USER);
    detached_expect_no_token(other, lock.token);
    /* The message names that cause, but does not reveal whether the token is valid. */
    for (int i = 0; i < 4; i++) {
        (void)client_ask(other, i % 2 == 0 ? "unlock" : "refresh", "{'key':'k','token':'%s'}",
                         i < 2 ? lock.token : "none");
        const json_t *error = json_object_get(client_message(other), "error");
        ck_assert_str_eq(member_text(error, "message"), DETACHED_UNKNOWN);
    }
    client_call(scene_client(), "unlock", "{'key':'k','token':'%s'}", lock.token);
}
END_TEST

/* --- other runs of the daemon ----------------------------------------------------------------- */

static void detached_open_with_journal(void)
{
    char extra[256], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n[log]\nlevel = debug\n",
                   scratch_path(path, "journal"));
    scene_open_still(scene_open, extra);
}

START_TEST(test_other_runs_of_the_daemon)
{
    struct detached lock = detached_take("'key':'k','max_hold_ms':600000");
    int64_t fence = member_int(client_call(scene_client(), "inspect", "{'key':'k'}"), "fence");
    rlockd_signal(scene.rlockd, _i == 0 ? SIGKILL : SIGTERM);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    client_call(scene_client(), "replace", "{}");

    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    const json_t *result = client_call(client, "unlock", "{'key':'k','token':'%s'}", lock.token);
    ck_assert_int_eq(member_int(result, "fence"), fence);
    lock.token[32] = '\0';
    ck_assert(!rlockd_log_has(scene.rlockd, lock.token));
}
END_TEST

/* --- another host ----------------------------------------------------------------------------- */

static int64_t detached_memory(struct client *client)
{
    const json_t *users = json_object_get(client_call(client, "stats", "{'users':true}"), "users");
    return member_int(json_array_get(users, 0), "memory");
}

/* Another daemon on the same Redis stands for another host. */
static struct client *detached_open_other(struct rlockd **ret)
{
    *ret = scene_add_host("");
    return client_open((*ret)->socket_path);
}

static void detached_end_other(struct rlockd *other)
{
    rlockd_signal(other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(other), 0);
    rlockd_free(other);
}

START_TEST(test_given_back_on_another_host)
{
    struct rlockd *other;
    struct client *client = detached_open_other(&other);
    struct detached lock = detached_take("'key':'k','max_hold_ms':600000"),
                    wrong = detached_take("'key':'m','max_hold_ms':600000");
    wrong.token[0] = wrong.token[0] == '0' ? '1' : '0';
    detached_expect_no_token(client, wrong.token);
    const json_t *result =
        client_call(client, "refresh", "{'key':'k','token':'%s','ttl_ms':7000}", lock.token);
    ck_assert_int_eq(member_int(result, "ttl_ms"), 7000);
    client_expect_error(client,
                        client_ask(client, "unlock", "{'key':'m','token':'%s'}", lock.token), 2,
                        "not_held");
    result = client_call(client, "unlock", "{'key':'k','token':'%s'}", lock.token);
    ck_assert_str_eq(member_text(result, "key"), "k");
    client_call(client, "try_lock", "{'key':'k'}");
    detached_expect_no_token(client, lock.token);
    client_close(client);
    detached_end_other(other);
}
END_TEST

/* A second unlock is told that the lock is given back already. The first one still gets its reply.
 * */
START_TEST(test_given_back_twice_on_another_host)
{
#define UNLOCK(id) \
    "{'jsonrpc':'2.0','id':" id ",'method':'unlock','params':{'key':'k','token':'%s'}}"
    struct rlockd *other;
    struct client *client = detached_open_other(&other);
    struct detached lock = detached_take("'key':'k','max_hold_ms':600000");
    int n_results = 0, n_errors = 0;
    client_send(client, UNLOCK("1") "\n" UNLOCK("2") "\n" UNLOCK("3"), lock.token, lock.token,
                lock.token);
    for (int i = 0; i < 3; i++) {
        const json_t *error = json_object_get(client_message(client), "error");
        n_results += error == NULL;
        n_errors += error != NULL && member_int(error, "code") != 4; /* unavailable */
    }
    ck_assert_int_eq(n_results, 1);
    ck_assert_int_eq(n_errors, 2);
    client_close(client);
    detached_end_other(other);
}
END_TEST

/* Each host has a clock of its own, by which its clients are told until when a lock is valid. */
START_TEST(test_the_other_host_has_another_clock)
{
    struct rlockd *other;
    struct clock_page *other_clock = shifted_clock_begin();
    shifted_clock_stop(other_clock);
    other_clock->slept_ms = DETACHED_AHEAD_MS;
    struct client *client = detached_open_other(&other);
    struct detached lock = detached_take("'key':'k','max_hold_ms':600000");
    const json_t *result =
        client_call(client, "refresh", "{'key':'k','token':'%s','ttl_ms':60000}", lock.token);
    int64_t left_ms = member_int(result, "valid_until_ms") - shifted_clock_now_ms(other_clock);
    ck_assert_int_gt(left_ms, 30000);
    ck_assert_int_le(left_ms, 60000);
    client_close(client);
    detached_end_other(other);
}
END_TEST

/* The daemon with the lock is not there, or hangs. This is known after a second, and the lock stays
 * as it was. */
START_TEST(test_the_other_host_is_silent)
{
    struct rlockd *other;
    struct client *client = detached_open_other(&other);
    struct detached lock = detached_take("'key':'k','max_hold_ms':600000");
    rlockd_signal(scene.rlockd, _i == 0 ? SIGKILL : SIGSTOP);
    if (_i == 0) {
        (void)rlockd_wait(scene.rlockd);
        AWAIT(probe_n_listening(scene.probe) == 1); /* Redis has noticed */
    }
    int unlock = client_ask(client, "unlock", "{'key':'k','token':'%s'}", lock.token);
    if (_i == 1) {
        client_call(client, "inspect", "{'key':'m'}"); /* Redis has published the question */
        scene_pass_ms(1000);
    }
    const json_t *data = client_expect_error(client, unlock, 4, "unavailable");
    ck_assert_str_eq(member_text(data, "last_error"),
                     _i == 0 ? "the daemon that has the lock is not there"
                             : "the daemon that has the lock does not answer");
    ck_assert(probe_has(scene.probe, "k"));
    if (_i == 1) {
        rlockd_signal(scene.rlockd, SIGCONT);
    }
    client_close(client);
    detached_end_other(other);
}
END_TEST

/* An invalid token must not be sent to other daemons, which could take it for another kind of
 * message. Requests that wait for Redis are charged to their user. */
START_TEST(test_what_is_sent_to_others)
{
    static const char nowhere[] = "01234567-89ab-cdef-0123-456789abcdef";
    struct client *client = scene_client(), *other = scene_client();
    detached_expect_no_token(client, "offer 7890123456789012345678901234567890.0123456789abcde");
    detached_expect_no_token(client, "offer kkkkkkkkkkkkkkkkkkkkkkkkkk.01234567-89ab-cdef-0123-"
                                     "456789abcdef");
    detached_expect_no_token(client, "01234567890123456789012345678901.********-****-****-****-"
                                     "************");
    scene_stop_redis();
    int64_t n_bytes = detached_memory(other);
    int id = client_ask(client, "unlock", "{'key':'%0500d','token':'%032d.%s'}", 1, 0, nowhere);
    /* The key is stored in the request, and again in the message. */
    AWAIT(detached_memory(other) > n_bytes + 500 + 500);
    scene_continue_redis();
    client_expect_error(client, id, 4, "unavailable");
}
END_TEST

/* --- the session ends with its last lock ------------------------------------------------------ */

/* Leaves a reply unread and stops the daemon. After detached_hang_up(), the daemon reads the next
 * requests together with the end of the connection, and drops them before the core answers. */
static void detached_prepare_hang_up(struct rlockd *rlockd, struct client *client)
{
    (void)client_ask(client, "ping", "{}");
    AWAIT(client_has_input(client, 0));
    rlockd_signal(rlockd, SIGSTOP);
}

static void detached_hang_up(struct rlockd *rlockd, struct client *client)
{
    client_close(client);
    rlockd_signal(rlockd, SIGCONT);
}

static const struct detached_last_request {
    const char *method;
    const char *keys;  /* of the lock and of the request */
    const char *hello; /* NULL: none */
    bool is_remote, is_notification;
} detached_last_requests[] = {
    {"unlock", .keys = "'key':'k'"},
    {"unlock", .keys = "'keys':['k','m']"},
    {"unlock", "'key':'k'", .hello = "'name':'the name of a session'"},
    {"unlock", "'key':'k'", .hello = "'name':'the name of a session','closes_for_good':false"},
    {"unlock", "'key':'k'", .is_notification = true},
    {"unlock", "'keys':['k','m']", .is_remote = true},
    {"unlock", "'key':'k'", .is_remote = true, .is_notification = true},
    {"refresh", .keys = "'key':'k'"},
    {"refresh", "'key':'k'", .is_remote = true},
    {"force_unlock", .keys = "'key':'k'"},
    {"force_unlock", "'key':'k'", .is_remote = true},
};

START_TEST(test_last_request_is_dropped)
{
    const struct detached_last_request *row = &detached_last_requests[_i];
    struct rlockd *rlockd = row->is_remote ? scene_add_host("") : scene.rlockd;
    struct client *client = client_open(rlockd->socket_path);
    char params[64];
    (void)snprintf(params, sizeof(params), "%s,'max_hold_ms':60000", row->keys);
    struct detached lock = detached_take(params);
    scene_await_subscriptions(row->is_remote ? 2 : 1);
    if (row->hello != NULL) {
        client_call(client, "hello", "{%s}", row->hello);
    }
    if (strcmp(row->method, "refresh") == 0) {
        probe_do(scene.probe, "DEL k"); /* so the refresh ends the lock */
    }

    detached_prepare_hang_up(rlockd, client);
    if (strcmp(row->method, "force_unlock") == 0) {
        (void)client_ask(client, row->method, "{%s}", row->keys);
    } else if (row->is_notification) {
        client_tell(client, row->method, "{%s,'token':'%s'}", row->keys, lock.token);
    } else {
        (void)client_ask(client, row->method, "{%s,'token':'%s'}", row->keys, lock.token);
    }
    detached_hang_up(rlockd, client);
    if (strcmp(row->method, "force_unlock") == 0) { /* the key waits for the end of the lease */
        AWAIT(rlockd_log_has(scene.rlockd, "reason=forced"));
        scene_pass_ms(RLOCKD_TTL_MS);
    }

    AWAIT(scene_stat("detached") == 0);
    detached_expect_no_token(scene_client(), lock.token);
    if (row->is_remote) {
        detached_end_other(rlockd);
    }
}
END_TEST

START_TEST(test_dropped_unlock_leaves_other_keys)
{
    struct detached lock = detached_take("'keys':['k','m'],'max_hold_ms':1000");
    struct client *client = scene_client();
    detached_prepare_hang_up(scene.rlockd, client);
    (void)client_ask(client, "unlock", "{'key':'k','token':'%s'}", lock.token);
    detached_hang_up(scene.rlockd, client);
    AWAIT(!probe_has(scene.probe, "k"));
    client_call(scene_client(), "refresh", "{'key':'m','token':'%s'}", lock.token);
    scene_pass_ms(1000);
    detached_expect_nothing_left();
}
END_TEST

START_TEST(test_closed_before_the_grant)
{
    struct client *observer = scene_client(), *client = scene_client();
    client_expect_nothing(client); /* the daemon has counted the connection */
    int64_t n_connections = client_stat(observer, "connections");
    detached_prepare_hang_up(scene.rlockd, client);
    (void)client_ask(client, "lock", "{%s,'detached':true,'max_hold_ms':60000}",
                     _i == 0 ? "'key':'k'" : "'keys':['k','m']");
    detached_hang_up(scene.rlockd, client);
    AWAIT(client_stat(observer, "connections") < n_connections);
    AWAIT(client_stat(observer, "detached") == 0);
    client_call(observer, "lock", "{'keys':['k','m']}");
}
END_TEST

/* A lock without renewals is lost shortly before its validity ends, and its session stays until
 * that end if another holder keeps the lease alive. */
START_TEST(test_replaced_while_the_lock_expires)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','mode':'shared'}");
    const json_t *result = client_call(client, "lock",
                                       "{'key':'k','mode':'shared','detached':true,"
                                       "'max_hold_ms':60000,'ttl_ms':1000,'auto_refresh':false}");
    scene_pass_ms(member_int(result, "valid_until_ms") - scene_now_ms() - 1);
    AWAIT(rlockd_log_has(scene.rlockd, "reason=ttl"));
    client_call(client, "replace", "{}");
    ck_assert_int_eq(client_stat(client, "detached"), 1);
    scene_pass_ms(1);
    AWAIT(client_stat(client, "detached") == 0);
}
END_TEST

/* The session of a request that waits in its batch has no claim yet, and must stay. */
START_TEST(test_replaced_before_the_claim_begins)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "k");
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'lock','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','method':'unlock','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':2,'method':'lock',"
                        "'params':{'key':'k','detached':true,'max_hold_ms':60000}}]");
    AWAIT(client_stat(holder, "detached") == 1);
    client_call(holder, "replace", "{}");
    client_call(holder, "unlock", "{'key':'k'}");
    const json_t *result = json_object_get(json_array_get(client_message(client), 1), "result");
    client_call(holder, "unlock", "{'key':'k','token':'%s'}", member_text(result, "token"));
    AWAIT(client_stat(holder, "detached") == 0);
}
END_TEST

/* --- rlock ------------------------------------------------------------------------------------ */

static void detached_cut(char *line)
{
    line[strcspn(line, "\n")] = '\0';
}

static bool detached_has(char *said, const char *text)
{
    bool is_there = strstr(said, text) != NULL;
    free(said);
    return is_there;
}
#define detached_list_has(text) detached_has(rlock_says(0, "list", NULL), text)
#define detached_shows_waiting(key, text) detached_has(rlock_says(0, "show", key, NULL), text)

/* Another run of the daemon lists the same commands: also that of a process that has ended, as
 * `rlock take` has. A program that takes the daemon's place knows them at once; a daemon that
 * starts again looks at the processes that are there. */
START_TEST(test_commands_in_other_runs)
{
    struct client *before = scene_client();
    client_lock(before, "k");
    scene_pace_clock(); /* rlock reconnects after a pause */
    struct command *take = rlock_start("take", "k", "--for", "10m", NULL);
    struct command *run = rlock_start("run", "m", "sh", "-c", "echo up; cat", NULL);
    command_expect(run, "up");
    AWAIT(detached_shows_waiting("k", "rlock take k --for 10m\n"));
    AWAIT(detached_list_has("rlock run m sh -c echo up; cat "));
    client_call(before, "unlock", "{'key':'k'}");
    char *token = strdup(command_line(take));
    ck_assert_int_eq(command_wait(take), 0);
    ck_assert_int_eq(rlock_status("extend", "k", token, "--for", "10m", NULL), 0);
    for (int i = 0; i < 3; i++) {
        if (_i == 0) {
            client_call(scene_client(), "replace", "{}");
        } else {
            rlockd_signal(scene.rlockd, SIGKILL);
            (void)rlockd_wait(scene.rlockd);
            rlockd_spawn(scene.rlockd, NULL);
            ck_assert(rlockd_await_ready(scene.rlockd));
        }
        ck_assert(detached_list_has("rlock take k --for 10m "));
        ck_assert(_i == 1 || detached_list_has("rlock run m sh -c echo up; cat "));
        AWAIT(detached_list_has("rlock run m sh -c echo up; cat "));
    }
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    free(token);
}
END_TEST

START_TEST(test_take_extend_and_give)
{
    char *token = rlock_says(0, "take", "k", "--for", "10m", "--note", "deploy", NULL);
    detached_cut(token);
    scene_pass_ms(1000);
    char *said = rlock_says(3, "take", "-n", "-E3", "--for=1m", "k", NULL);
    ck_assert_ptr_nonnull(strstr(said, "rlock: cannot acquire \"k\": held by a token ("));
    ck_assert_ptr_nonnull(strstr(said, "[deploy], for another 9m"));
    free(said);
    ck_assert_int_eq(rlock_status("extend", "k", token, "--for", "1h", NULL), 0);
    ck_assert_int_eq(rlock_status("give", "k", token, "--for", "1h", NULL), 64);
    ck_assert_int_eq(rlock_status("give", "m", token, NULL), 1);
    ck_assert_int_eq(rlock_status("give", "k", token, NULL), 0);
    said = rlock_says(1, "give", "k", token, NULL);
    ck_assert_str_eq(said, "rlock: " DETACHED_UNKNOWN "\n");
    free(said);
    free(token);
    ck_assert_int_eq(rlock_status("take", "k", NULL), 64);
    ck_assert_int_eq(rlock_status("take", "k", "--for", "0", NULL), 64);
    ck_assert_int_eq(rlock_status("extend", "k", "x", NULL), 64);

    token = rlock_says(0, "take", "b", "-K", "a", "--for", "1m", NULL);
    struct command *give = rlock_start("give", "-K", "a", "b", "-", NULL);
    command_type(give, token);
    ck_assert_int_eq(command_wait(give), 0);
    ck_assert(!probe_has(scene.probe, "a") && !probe_has(scene.probe, "b"));
    free(token);
}
END_TEST

START_TEST(test_extend_several_keys)
{
    char *token = rlock_says(0, "take", "b", "-K", "a", "--for", "1m", NULL);
    detached_cut(token);
    ck_assert_int_eq(rlock_status("extend", "-K", "a", "b", token, "--for", "1h", NULL), 0);
    for (const char *key = "ab"; *key != '\0'; key++) {
        const json_t *lock = client_call(scene_client(), "inspect", "{'key':'%c'}", *key);
        ck_assert_int_gt(member_int(json_object_get(lock, "holder"), "max_hold_ms"), 60000);
    }
    ck_assert_int_eq(rlock_status("extend", "-K", "c", "b", token, "--for", "1h", NULL), 1);
    free(token);
}
END_TEST

/* With --json, each key of several has its reply. One key has the reply alone. */
START_TEST(test_extend_as_json)
{
    char *token = rlock_says(0, "take", "b", "-K", "a", "--for", "1m", NULL);
    detached_cut(token);
    char *said = rlock_says(0, "extend", "--json", "-Ka", "b", token, "--for=1h", NULL);
    json_t *result = json_loads(said, 0, NULL), *grants = json_object_get(result, "grants");
    ck_assert_msg(json_array_size(grants) == 2, "%s", said);
    ck_assert_str_eq(member_text(json_array_get(grants, 0), "key"), "b");
    ck_assert_str_eq(member_text(json_array_get(grants, 1), "key"), "a");
    json_decref(result);
    free(said);
    said = rlock_says(0, "extend", "--json", "b", token, "--for=1h", NULL);
    ck_assert_ptr_eq(strstr(said, "{\"key\":\"b\","), said);
    free(said);
    free(token);
}
END_TEST

/* The token has no key "c", so "a" is not tried. */
START_TEST(test_extend_that_stops)
{
    char *token = rlock_says(0, "take", "b", "-K", "a", "--for", "1m", NULL);
    detached_cut(token);
    char *said = rlock_says(1, "extend", "-Kc", "-Ka", "b", token, "--for=1h", NULL);
    ck_assert_msg(strstr(said, "rlock: extended b\nrlock: stopped at c: ") == said, "%s", said);
    free(said);
    const json_t *lock = client_call(scene_client(), "inspect", "{'key':'a'}");
    ck_assert_int_le(member_int(json_object_get(lock, "holder"), "max_hold_ms"), 60000);
    said = rlock_says(1, "extend", "--json", "-Kc", "b", token, "--for=1h", NULL);
    ck_assert_msg(strstr(said, "{\"grants\":[{\"key\":\"b\",") != NULL, "%s", said);
    ck_assert_ptr_null(strstr(said, "\"c\""));
    free(said);
    said = rlock_says(1, "extend", "b", "0123", "--for=1h", NULL);
    ck_assert_str_eq(said, "rlock: " DETACHED_UNKNOWN "\n");
    free(said);
    free(token);
}
END_TEST

/* The user has a token and no connection, and may have named several keys. */
START_TEST(test_key_that_the_token_lacks)
{
    char *token = rlock_says(0, "take", "a", "-Kb", "-Kc", "--for", "1m", NULL);
    detached_cut(token);
    char *said = rlock_says(1, "give", "-Ktypo", "a", token, NULL);
    ck_assert_str_eq(said, "rlock: the token does not hold typo\n");
    ck_assert(!probe_has(scene.probe, "a") && probe_has(scene.probe, "b"));
    free(said);
    said = rlock_says(1, "extend", "a", token, "--for=1h", NULL);
    ck_assert_str_eq(said, "rlock: the token does not hold a any more (released)\n");
    free(said);
    free(token);
}
END_TEST

/* The token was pasted, or comes from a file that was saved on Windows. */
START_TEST(test_token_with_blanks)
{
    char text[128], *token = rlock_says(0, "take", "k", "--for", "1m", NULL);
    detached_cut(token);
    snprintf(text, sizeof(text), " %s \r", token);
    ck_assert_int_eq(rlock_status("extend", "k", text, "--for=1h", NULL), 0);
    struct command *give = rlock_start("give", "k", "-", NULL);
    snprintf(text, sizeof(text), "\ufeff%s\r\n", token);
    command_type(give, text);
    ck_assert_int_eq(command_wait(give), 0);
    ck_assert(!probe_has(scene.probe, "k"));
    free(token);
}
END_TEST

/* A request is not sent without such a text. */
START_TEST(test_text_that_is_not_utf8)
{
    ck_assert_int_eq(rlock_status("take", "k", "--for=1m", "--note=\xe4", NULL), 64);
    char *token = rlock_says(0, "take", "k", "--for", "1m", NULL);
    detached_cut(token);
    ck_assert_int_eq(rlock_status("extend", "k", token, "--for=1h", "--note=\xe4", NULL), 64);
    ck_assert_int_eq(rlock_status("extend", "k", "\xff\xfe", "--for=1h", NULL), 64);
    ck_assert_int_eq(rlock_status("give", "k", "\xff\xfe", NULL), 64);
    free(token);
}
END_TEST

static bool detached_command_line_has(pid_t pid, const char *words)
{
    char path[64], text[512];
    (void)snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    size_t len = fread(text, 1, sizeof(text) - 1, file);
    fclose(file);
    text[len] = '\0';
    for (size_t i = 0; i < len; i++) {
        text[i] = text[i] != '\0' ? text[i] : ' ';
    }
    return strstr(text, words) != NULL;
}

/* Other users must not see the token in the list of processes. The daemon is stopped first, so that
 * the command cannot end before the test has looked. */
START_TEST(test_token_is_not_to_be_seen)
{
    scene_stop_redis();
    rlockd_signal(scene.rlockd, SIGSTOP);
    struct command *give = rlock_start("give", "k", "0123456789abcdef", NULL);
    AWAIT(detached_command_line_has(give->pid, "give k ****************"));
    rlockd_signal(scene.rlockd, SIGCONT);
    scene_continue_redis();
    ck_assert_int_eq(command_wait(give), 1);
}
END_TEST

Suite *test_detached_suite(void)
{
    Suite *suite = suite_create("detached");
    TCase *tcase = scene_case(suite, "tokens", scene_open_still_default);
    tcase_add_test(tcase, test_taken_by_one_and_given_by_another);
    tcase_add_test(tcase, test_tokens_that_are_none);
    tcase_add_test(tcase, test_its_time_is_over);
    tcase_add_loop_test(tcase, test_nobody_gets_the_token, 0, 2);
    tcase_add_test(tcase, test_they_are_no_connections);
    tcase_add_test(tcase, test_given_back_without_a_reply);
    tcase_add_test(tcase, test_refused);
    tcase_add_test(tcase, test_several_keys_and_others_beside);
    tcase_add_test(tcase, test_another_user);
    tcase = scene_case(suite, "limit", detached_open_with_few);
    tcase_add_test(tcase, test_a_user_has_not_too_many);
    tcase = scene_case(suite, "journal", detached_open_with_journal);
    tcase_add_loop_test(tcase, test_other_runs_of_the_daemon, 0, 2);
    tcase_add_loop_test(tcase, test_commands_in_other_runs, 0, 2);
    tcase = scene_case(suite, "hosts", scene_open_still_default);
    tcase_add_test(tcase, test_given_back_on_another_host);
    tcase_add_test(tcase, test_given_back_twice_on_another_host);
    tcase_add_loop_test(tcase, test_the_other_host_is_silent, 0, 2);
    tcase_add_test(tcase, test_what_is_sent_to_others);
    tcase_add_test(tcase, test_the_other_host_has_another_clock);
    tcase = scene_case(suite, "ends", detached_open_with_journal);
    tcase_add_loop_test(tcase, test_last_request_is_dropped, 0,
                        sizeof(detached_last_requests) / sizeof(detached_last_requests[0]));
    tcase_add_test(tcase, test_dropped_unlock_leaves_other_keys);
    tcase_add_loop_test(tcase, test_closed_before_the_grant, 0, 2);
    tcase_add_test(tcase, test_replaced_while_the_lock_expires);
    tcase_add_test(tcase, test_replaced_before_the_claim_begins);
    tcase = scene_case(suite, "rlock", scene_open_still_default);
    tcase_add_test(tcase, test_take_extend_and_give);
    tcase_add_test(tcase, test_extend_several_keys);
    tcase_add_test(tcase, test_extend_as_json);
    tcase_add_test(tcase, test_extend_that_stops);
    tcase_add_test(tcase, test_key_that_the_token_lacks);
    tcase_add_test(tcase, test_token_with_blanks);
    tcase_add_test(tcase, test_text_that_is_not_utf8);
    tcase_add_test(tcase, test_token_is_not_to_be_seen);
    return suite;
}
