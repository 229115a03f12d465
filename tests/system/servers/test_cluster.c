/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a real Redis Cluster: its keys, slots that move, nodes that fail.
 * tests/unit/store/test_slots.c tests which node is believed about the slots.
 */

#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/slot.h"
#include "tests/lib/fake/preload.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_cluster_suite(void);

enum { CLUSTER_MOVES = 12 };

/* `more` begins in the section [redis]. The first daemon of a new cluster does not wait for
 * others. */
static void configure(struct rlockd *rlockd, const char *more)
{
    char text[512];
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nmode = cluster\nurl = %s\nfailover_pause = "
             "0\n" REDIS_PATIENT "%s",
             rlockd->socket_path, nodes.url, more);
    rlockd_configure_text(rlockd, text);
}

static struct rlockd *start_daemon(const char *more)
{
    struct rlockd *rlockd = rlockd_prepare_text("");
    configure(rlockd, more);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

static void open_scene(const char *more)
{
    scene.clock = shifted_clock_begin(); /* for the daemons, not for the nodes */
    scene.rlockd = start_daemon(more);
    AWAIT(scene_stat("redis_up") == 1);
}

static void close_all(void)
{
    scene_close();
    nodes_stop();
}

/* Another daemon on the same cluster. */
static void stop_daemon(struct rlockd *rlockd)
{
    client_close_all();
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
}

/* Whether another daemon answers this one, and shares its locks. `ret_data` gets the identifier
 * `redis.data`, which `doctor` omits until the daemon knows the cluster's slots. */
static bool cluster_is_shared(struct client *client, char ret_data[32])
{
    const json_t *result = client_call(client, "doctor", "{}");
    const json_t *redis = json_object_get(result, "redis");
    const json_t *others = json_object_get(result, "others");
    if (json_object_get(redis, "data") == NULL) {
        return false;
    }
    snprintf(ret_data, 32, "%s", member_text(redis, "data"));
    return json_object_get(redis, "error") == NULL && json_object_get(redis, "is_deaf") == NULL &&
           json_array_size(others) == 1 &&
           json_object_get(json_array_get(others, 0), "error") == NULL;
}

static void expect_last_error(const json_t *data, const char *part)
{
    const char *text = member_text(data, "last_error");
    ck_assert_msg(strstr(text, part) != NULL, "expected \"%s\" in \"%s\"", part, text);
}

/* Some masters have replicas, some have none. A silent replica confirms nothing. */
static void expect_confirmation(void)
{
    enum { UNUSED = 2 + CLUSTER_MOVES }; /* keys from this one on have no lingering lease */
    char key[NODES_KEY_CAP];
    struct client *client = scene_client();
    client_lock(client, nodes_key(1, 0, key)); /* waits for a recovery, which a try does not */
    client_call(client, "unlock", "{'key':'%s'}", key);
    configure(scene.rlockd, "replicas = 1\n");
    rlockd_reload(scene.rlockd);
    client_lock(client, nodes_key(0, UNUSED, key));
    probe_do(nodes.probes[NODES_REPLICA], "READONLY");
    ck_assert(probe_has(nodes.probes[NODES_REPLICA], key));
    json_t *data = client_expect_error(
        client, client_ask(client, "try_lock", "{'key':'%s'}", nodes_key(1, UNUSED, key)), 4,
        "unavailable");
    expect_last_error(data, "0 of 1 replicas");
    nodes_stop_process(NODES_REPLICA);
    data = client_expect_error(
        client, client_ask(client, "try_lock", "{'key':'%s'}", nodes_key(0, UNUSED + 1, key)), 4,
        "unavailable");
    expect_last_error(data, "0 of 1 replicas");
    nodes_continue_process(NODES_REPLICA);
}

/* Moves all keys of a slot, as redis-cli does. */
static void move_rest(const char *key, int from, int to)
{
    int slot = nodes_slot(key);
    nodes_move_keys(slot, from, to);
    nodes_end_move(slot, from, to);
}

/* Slots move with the locks in them, while another host waits for each. */
static void expect_moves(struct client *here, struct client *there)
{
    char keys[CLUSTER_MOVES][NODES_KEY_CAP];
    int64_t fences[CLUSTER_MOVES];
    int ids[CLUSTER_MOVES];
    for (int i = 0; i < CLUSTER_MOVES; i++) {
        fences[i] = client_lock(here, nodes_key(i % NODES_MASTERS, 2 + i, keys[i]));
        ids[i] = client_ask(there, "lock", "{'key':'%s'}", keys[i]);
    }
    for (int i = 0; i < CLUSTER_MOVES; i++) {
        int from = i % NODES_MASTERS, to = (i + 1) % NODES_MASTERS;
        nodes_begin_move(nodes_slot(keys[i]), from, to);
        move_rest(keys[i], from, to);
        ck_assert(probe_has(nodes.probes[to], keys[i]));
    }
    for (int i = 0; i < CLUSTER_MOVES; i++) {
        client_call(here, "unlock", "{'key':'%s'}", keys[i]);
        ck_assert_int_gt(member_int(client_expect_result(there, ids[i]), "fence"), fences[i]);
        client_call(there, "unlock", "{'key':'%s'}", keys[i]);
    }
    ck_assert_int_eq(scene_stat("lost"), 0);
}

/* The next program has to ask for the slots before it can go on with the locks. */
static void expect_replacement(void)
{
    char keys[NODES_MASTERS][NODES_KEY_CAP];
    struct client *holder = scene_client(), *client = scene_client();
    for (int i = 0; i < NODES_MASTERS; i++) {
        client_lock(holder, nodes_key(i, 0, keys[i]));
    }
    client_call(client, "replace", "{}");
    for (int i = 0; i < NODES_MASTERS; i++) {
        client_call(holder, "refresh", "{'key':'%s'}", keys[i]);
        client_call(holder, "unlock", "{'key':'%s'}", keys[i]);
        AWAIT(!probe_has(nodes.probes[i], keys[i]));
    }
}

/* The other host learns who has the key next. */
static void expect_watched(struct client *here, struct client *there)
{
    int64_t fence = client_lock(here, "watched"), seen;
    scene_stop_clock();
    const json_t *result = client_call(there, "watch", "{'key':'watched'}");
    scene_start_clock();
    ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
    seen = member_int(result, "seen");
    int id = client_ask(there, "watch", "{'key':'watched','seen':%lld}", (long long)seen);
    client_call(here, "unlock", "{'key':'watched'}");
    result = client_expect_result(there, id);
    ck_assert_int_ne(member_int(result, "seen"), seen);
}

/* Each master has the locks of its slots, and its own counter of fences. Hosts exclude each other,
 * wait and take turns, and tell each other who has a lock. */
START_TEST(test_keys_of_all_nodes)
{
    open_scene("[lease]\ndescribe = yes\n");
    struct rlockd *other_host = start_daemon("");
    struct client *here = scene_client(), *there = client_open(other_host->socket_path);
    char data[32];
    AWAIT(cluster_is_shared(there, data));
    for (int i = 0; i < NODES_MASTERS * 2; i++) {
        char key[NODES_KEY_CAP];
        int64_t fence = client_lock(here, nodes_key(i / 2, i % 2, key));
        ck_assert(probe_has(nodes.probes[i / 2], key));
        client_expect_error(there, client_ask(there, "try_lock", "{'key':'%s'}", key), 1, "held");
        scene_stop_clock(); /* the other daemon's answer has a timeout */
        const json_t *found = client_call(there, "inspect", "{'key':'%s'}", key);
        scene_start_clock();
        ck_assert_int_eq(member_int(json_object_get(found, "elsewhere"), "pid"), getpid());
        int64_t n_recalls = scene_stat("recalls");
        int id = client_ask_lock(there, key);
        AWAIT(scene_stat("recalls") > n_recalls); /* it is in the queue, and the holder was told */
        client_call(here, "unlock", "{'key':'%s'}", key);
        ck_assert_int_gt(member_int(client_expect_result(there, id), "fence"), fence);
        client_call(there, "unlock", "{'key':'%s'}", key);
        ck_assert(!probe_has(nodes.probes[i / 2], key));
    }
    ck_assert_int_eq(scene_stat("handoffs"), NODES_MASTERS * 2);
    expect_watched(here, there);
    expect_moves(here, there);
    stop_daemon(other_host);
    expect_replacement();
    expect_confirmation();
}
END_TEST

static void expect_renewed(struct client *holder, const char *key)
{
    client_call(holder, "refresh", "{'key':'%s'}", key);
}

/* An administrator has begun to move a slot to a new node, and has stopped in the middle. Locks
 * that are held are renewed and can be given back; other keys have to wait. */
START_TEST(test_slot_on_its_way)
{
    char held[NODES_KEY_CAP], given[NODES_KEY_CAP + 4], wanted[NODES_KEY_CAP + 4];
    int slot = nodes_slot(nodes_key(1, 0, held));
    snprintf(given, sizeof(given), "{%s}-2", held);
    snprintf(wanted, sizeof(wanted), "{%s}-3", held);
    open_scene("");
    struct client *holder = scene_client(), *waiter = scene_client();
    int64_t fence = client_lock(holder, held);
    (void)client_lock(holder, given);
    nodes_begin_move(slot, 1, NODES_SPARE);
    expect_renewed(holder, held);
    expect_renewed(holder, given);
    nodes_move_key(held, 1, NODES_SPARE);
    expect_renewed(holder, held);
    expect_renewed(holder, given);
    int64_t n_keys = probe_do(nodes.probes[1], "CLUSTER COUNTKEYSINSLOT %d", slot);
    client_call(holder, "unlock", "{'key':'%s'}", given);
    ck_assert_int_eq(probe_do(nodes.probes[1], "CLUSTER COUNTKEYSINSLOT %d", slot), n_keys - 1);

    json_t *data = client_expect_error(
        waiter, client_ask(waiter, "try_lock", "{'key':'%s'}", wanted), 4, "unavailable");
    expect_last_error(data, "TRYAGAIN");
    int id = client_ask_lock(waiter, wanted);
    AWAIT(rlockd_log_has(scene.rlockd, "is migrating to another master"));
    move_rest(held, 1, NODES_SPARE);
    ck_assert_int_gt(member_int(client_expect_result(waiter, id), "fence"), fence);
    expect_renewed(holder, held);
    ck_assert(probe_has(nodes.probes[NODES_SPARE], wanted));
    client_call(holder, "unlock", "{'key':'%s'}", held);
    ck_assert(!probe_has(nodes.probes[NODES_SPARE], held));
    ck_assert_int_eq(scene_stat("lost") + scene_stat("at_risk"), 0);
}
END_TEST

/* The daemon finds all requests at once, so their renewals share calls. */
static void expect_renewed_together(struct client *holder, int n_locks)
{
    char tag[NODES_KEY_CAP];
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < n_locks; i++) {
        (void)client_ask(holder, "refresh", "{'key':'{%s}%d'}", nodes_key(1, i % 2, tag), i);
    }
    rlockd_signal(scene.rlockd, SIGCONT);
    for (int i = 0; i < n_locks; i++) {
        const char *reply = client_line(holder);
        ck_assert_msg(strstr(reply, "\"result\"") != NULL, "%s", reply);
    }
}

/* Locks of two slots of one master need few calls, and are kept when a slot moves. */
START_TEST(test_renewals_of_a_slot_leave_together)
{
    enum { N_LOCKS = 80 };
    char tag[NODES_KEY_CAP], key[NODES_KEY_CAP + 16];
    open_scene("");
    struct client *holder = scene_client();
    for (int i = 0; i < N_LOCKS; i++) {
        snprintf(key, sizeof(key), "{%s}%d", nodes_key(1, i % 2, tag), i);
        (void)client_lock(holder, key);
    }
    int64_t n_calls = probe_script_calls(nodes.probes[1]), n_renewals = scene_stat("renewals");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    AWAIT(scene_stat("renewals") >= n_renewals + N_LOCKS);
    client_call(holder, "inspect", "{'key':'%s'}", tag); /* answered after the renewals */
    n_calls = probe_script_calls(nodes.probes[1]) - n_calls;
    ck_assert_int_lt(n_calls, scene_stat("renewals") - n_renewals - N_LOCKS / 4);

    nodes_begin_move(nodes_slot(key), 1, NODES_SPARE);
    nodes_move_key(key, 1, NODES_SPARE);
    expect_renewed_together(holder, N_LOCKS);
    move_rest(key, 1, NODES_SPARE);
    expect_renewed_together(holder, N_LOCKS);
    for (int i = 0; i < N_LOCKS; i++) {
        client_call(holder, "unlock", "{'key':'{%s}%d'}", nodes_key(1, i % 2, tag), i);
    }
}
END_TEST

/* Only its keys wait; then its replica takes over. */
START_TEST(test_node_is_down)
{
    char held[NODES_KEY_CAP], wanted[NODES_KEY_CAP], key[NODES_KEY_CAP];
    open_scene("");
    struct client *holder = scene_client(), *waiter = scene_client();
    (void)client_lock(holder, nodes_key(0, 0, held));
    AWAIT(probe_do(nodes.probes[0], "WAIT 1 1000") == 1);
    nodes_stop_process(0);
    int id = client_ask(waiter, "lock", "{'key':'%s'}", nodes_key(0, 1, wanted));
    for (int i = 0; i < 20; i++) {
        client_lock(holder, nodes_key(1 + i % 2, i, key));
        client_call(holder, "unlock", "{'key':'%s'}", key);
    }
    nodes_take_over();
    (void)client_expect_result(waiter, id);
    client_call(holder, "refresh", "{'key':'%s'}", held);
    ck_assert(probe_has(nodes.probes[NODES_REPLICA], held));
    ck_assert(probe_has(nodes.probes[NODES_REPLICA], wanted));
    ck_assert(rlockd_log_has(scene.rlockd, "possible data loss"));
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

/* The node comes back with the same id and slots, so the cluster reports no change. The daemon
 * finds it all the same, however long it was away. */
START_TEST(test_node_returns_elsewhere)
{
    char key[NODES_KEY_CAP];
    open_scene("");
    struct client *client = scene_client();
    (void)client_lock(client, nodes_key(2, 0, key));
    client_call(client, "unlock", "{'key':'%s'}", key);
    nodes_end_process(2);
    AWAIT(scene_stat("redis_up") == 0);
    scene_pass_ms(60000);
    nodes_return_elsewhere(2);
    (void)client_lock(client, key);
    ck_assert(probe_has(nodes.probes[2], key));
}
END_TEST

static bool knows_holder(struct client *client, const char *key)
{
    const json_t *found = client_call(client, "inspect", "{'key':'%s'}", key);
    return json_object_get(found, "elsewhere") != NULL;
}

/* PUBLISH counts only the subscribers of one node. Here there are none, but the other daemon gets
 * the question through another node. */
START_TEST(test_messages_from_node_to_node)
{
    static const char *const of_master[] = {KEY_NAMES_RECOVERY, KEY_NAMES_HOSTS, KEY_NAMES_FENCES,
                                            KEY_NAMES_MARK};
    char key[NODES_KEY_CAP], token[80];
    open_scene("[lease]\ndescribe = yes\n");
    struct client *here = scene_client();
    const json_t *taken = client_call(
        here, "lock", "{'key':'%s','detached':true,'max_hold_ms':60000}", nodes_key(2, 0, key));
    snprintf(token, sizeof(token), "%s", member_text(taken, "token"));
    nodes_begin_move(0, 0, 1); /* questions go to the master of this slot */
    for (size_t i = 0; i < sizeof(of_master) / sizeof(of_master[0]); i++) {
        char name[NODES_KEY_CAP];
        snprintf(name, sizeof(name), "%s:{%u}", of_master[i], slot_tag(0));
        nodes_move_key(name, 0, 1);
    }
    nodes_end_move(0, 0, 1);
    struct rlockd *other_host = start_daemon("");
    struct client *there = client_open(other_host->socket_path);
    client_expect_error(there, client_ask(there, "try_lock", "{'key':'%s'}", key), 1, "held");
    AWAIT(knows_holder(there, key));
    scene_stop_clock();
    client_call(there, "unlock", "{'key':'%s','token':'%s'}", key, token);
    scene_start_clock();
    ck_assert(!probe_has(nodes.probes[2], key));
    stop_daemon(other_host);
}
END_TEST

static struct rlockd *start_reader(const char *key)
{
    struct rlockd *rlockd = rlockd_prepare_text("");
    char text[512];
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[lease]\nlinger = 1h\n"
             "[redis]\nmode = cluster\nurl = %s\nfailover_pause = 0\n" REDIS_PATIENT,
             rlockd->socket_path, nodes.url);
    rlockd_configure_text(rlockd, text);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    struct client *client = client_open(rlockd->socket_path);
    client_call(client, "lock", "{'key':'%s','mode':'shared'}", key);
    client_call(client, "unlock", "{'key':'%s'}", key);
    return rlockd;
}

/* Each message arrives once from every node. The copies of one daemon's response must not count for
 * another daemon, whose lease still lingers. */
START_TEST(test_try_waits_for_each_daemon)
{
    char key[NODES_KEY_CAP];
    open_scene("");
    struct rlockd *quick = start_reader(nodes_key(1, 0, key)), *slow = start_reader(key);
    struct client *client = scene_client();
    for (int i = 0; i < NODES_MASTERS; i++) { /* a daemon subscribes at the masters that it uses */
        char other_key[NODES_KEY_CAP];
        client_lock(client, nodes_key(i, 1, other_key));
    }
    AWAIT(probe_n_listening(nodes.probes[1]) == 3 && probe_n_listening(nodes.probes[2]) > 0);
    rlockd_signal(slow, SIGSTOP);
    int id = client_ask(client, "try_lock", "{'key':'%s','attempt_timeout_ms':600000}", key);
    struct pollfd reply = {.fd = client_fd(client), .events = POLLIN};
    ck_assert_int_eq(poll(&reply, 1, 300), 0);
    rlockd_signal(slow, SIGCONT);
    (void)client_expect_result(client, id);
    stop_daemon(quick);
    stop_daemon(slow);
}
END_TEST

/* The lock has moved to a node to which its daemon has not connected yet, so nobody listens there.
 * The daemon hears through another node that the lock is taken away, and its holder may still work:
 * the key must not be free before that has ended. */
START_TEST(test_forced_where_nobody_listens)
{
    char key[NODES_KEY_CAP];
    open_scene("");
    struct client *holder = scene_client();
    (void)client_lock(holder, nodes_key(1, 0, key));
    rlockd_signal(scene.rlockd, SIGSTOP);
    nodes_begin_move(nodes_slot(key), 1, NODES_SPARE);
    move_rest(key, 1, NODES_SPARE);
    struct rlockd *other_host = start_daemon("");
    struct client *there = client_open(other_host->socket_path);
    client_expect_error(there, client_ask(there, "try_lock", "{'key':'%s'}", key), 1, "held");
    client_call(there, "force_unlock", "{'key':'%s'}", key);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_notice(holder, "lost");
    ck_assert(probe_has(nodes.probes[NODES_SPARE], key));
    client_close(holder);
    AWAIT(!probe_has(nodes.probes[NODES_SPARE], key));
    stop_daemon(other_host);
}
END_TEST

/* The node does not report that it is a cluster, but refuses scripts with keys of several slots. */
START_TEST(test_service_that_spreads_keys)
{
    scene.rlockd = rlockd_start(redis_server_socket(nodes.servers[0]), REDIS_PATIENT);
    AWAIT(scene_stat("redis_up") == 1);
    struct client *client = scene_client();
    for (int i = 0; i < 4; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%d", i);
        int64_t fence = client_lock(client, key);
        client_call(client, "refresh", "{'key':'%s'}", key);
        client_call(client, "unlock", "{'key':'%s'}", key);
        ck_assert_int_gt(client_lock(client, key), fence);
    }
}
END_TEST

/* A node that does not know its own address is reached at the one in the url. */
START_TEST(test_tls)
{
    char more[SCRATCH_PATH_CAP + 32];
    struct certificate certificate;
    struct authority *authority = authority_new();
    skip_unless_localhost();
    authority_issue(authority, "DNS:localhost", 3600, &certificate);
    nodes_start_tls(authority_path(authority), &certificate);
    snprintf(more, sizeof(more), "[tls]\nca_file = %s\n", authority_path(authority));
    open_scene(more);
    client_lock(scene_client(), "k");
    ck_assert(probe_has(nodes.probes[0], "k"));

    /* After the url's host, the master is asked at its address, which its certificate lacks. */
    probe_do(nodes.probes[0], "ACL SETUSER default -cluster");
    probe_do(nodes.probes[0], "CLIENT KILL TYPE normal");
    AWAIT(rlockd_log_has(scene.rlockd, "from any node: NOPERM"));
    ck_assert(!rlockd_log_has(scene.rlockd, "certificate"));
    authority_free(authority);
}
END_TEST

START_TEST(test_doctor)
{
    char here[32], there[32];
    open_scene("");
    struct rlockd *other = start_daemon("");
    struct client *client = client_open(other->socket_path);
    AWAIT(cluster_is_shared(scene_client(), here));
    AWAIT(cluster_is_shared(client, there));
    ck_assert_str_eq(here, there);
    stop_daemon(other);
}
END_TEST

/* The keys of another host, whichever nodes have them. */
START_TEST(test_list_of_another_host)
{
    char data[32];
    open_scene("");
    struct rlockd *other = start_daemon("");
    struct client *holder = client_open(other->socket_path), *asker = scene_client();
    AWAIT(cluster_is_shared(asker, data));
    for (int i = 0; i < 20; i++) {
        client_call(holder, "lock", "{'key':'%02d'}", i);
    }
    char instance[64];
    snprintf(instance, sizeof(instance), "%s",
             member_text(client_query(holder, "hello"), "instance"));
    const json_t *result;
    do { /* on a busy machine, the answer may be too late */
        (void)client_ask(asker, "list", "{'instance':'%s'}", instance);
        result = json_object_get(client_message(asker), "result");
    } while (result == NULL);
    const json_t *locks = json_object_get(result, "locks");
    ck_assert_uint_eq(json_array_size(locks), 20);
    ck_assert_str_eq(member_text(json_array_get(locks, 19), "key"), "19");
    stop_daemon(other);
}
END_TEST

Suite *test_cluster_suite(void)
{
    Suite *suite = suite_create("cluster");
    TCase *tcase;
    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, nodes_start, close_all);
    tcase_add_test(tcase, test_keys_of_all_nodes);
    tcase_add_test(tcase, test_slot_on_its_way);
    tcase_add_test(tcase, test_renewals_of_a_slot_leave_together);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("failing nodes");
    tcase_add_checked_fixture(tcase, nodes_start, close_all);
    tcase_add_test(tcase, test_node_is_down);
    tcase_add_test(tcase, test_node_returns_elsewhere);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("messages");
    tcase_add_checked_fixture(tcase, nodes_start, close_all);
    tcase_add_test(tcase, test_messages_from_node_to_node);
    tcase_add_test(tcase, test_try_waits_for_each_daemon);
    tcase_add_test(tcase, test_forced_where_nobody_listens);
    tcase_add_test(tcase, test_doctor);
    tcase_add_test(tcase, test_list_of_another_host);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("service");
    tcase_add_checked_fixture(tcase, nodes_start_service, close_all);
    tcase_add_test(tcase, test_service_that_spreads_keys);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("tls");
    tcase_add_checked_fixture(tcase, NULL, close_all);
    tcase_add_test(tcase, test_tls);
    suite_add_tcase(suite, tcase);
    return suite;
}
