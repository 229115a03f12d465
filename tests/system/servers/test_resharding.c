/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that locks survive, and that new locks are granted, while the slots with the keys of roll
 * calls move in a real Redis Cluster. The first master has few slots, so that it is emptied
 * quickly. tests/redis/test_roll_call_slots.c tests what the script does in another slot.
 */

#include "daemon/base/clock.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/slot.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/job.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_resharding_suite(void);

enum {
    SECOND_FROM = 200, /* the first slot of the second master */
    THIRD_FROM = 8292,
    N_HOSTS = 2,
    NAME_CAP = 96,
    GRANT_WAIT_MS = 25000, /* less than a recovery waits for one of these daemons */
};

struct host {
    struct rlockd *rlockd;
    struct client *client;
    char instance[KEY_NAMES_UUID_LEN + 1];
};

static struct host hosts[N_HOSTS];
static struct clock_page *host_clock;

/* --- hosts ------------------------------------------------------------------------------------ */

/* The timeout is long because tests stop the daemons, and advance their clock. */
static void start_host(struct host *host, const char *more)
{
    char text[512];
    host->rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n"
             "[redis]\nmode = cluster\nurl = %s\n" REDIS_PATIENT "%s",
             host->rlockd->socket_path, nodes.url, more);
    rlockd_configure_text(host->rlockd, text);
    rlockd_spawn(host->rlockd, NULL);
    ck_assert(rlockd_await_ready(host->rlockd));
    host->client = client_open(host->rlockd->socket_path);
    snprintf(host->instance, sizeof(host->instance), "%s",
             member_text(client_query(host->client, "hello"), "instance"));
}

static void stop_host(struct host *host)
{
    client_close(host->client);
    rlockd_signal(host->rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(host->rlockd), 0);
    rlockd_free(host->rlockd);
    host->rlockd = NULL;
}

static const char *name_in_slot(const char *name, int slot, char ret[NAME_CAP])
{
    snprintf(ret, NAME_CAP, "%s:{%u}", name, slot_tag((unsigned)slot));
    return ret;
}

static bool is_listed(const struct host *host, int window_ms, int node, int slot)
{
    char list[NAME_CAP], member[NAME_CAP];
    snprintf(member, sizeof(member), "%s %d", host->instance, window_ms);
    return probe_do(nodes.probes[node], "ZSCORE %s %s", name_in_slot(KEY_NAMES_HOSTS, slot, list),
                    member) != 0;
}

static void await_listed_everywhere(const struct host *host, int window_ms)
{
    for (int master = 0; master < NODES_MASTERS; master++) {
        AWAIT(is_listed(host, window_ms, master, nodes.first_slots[master]));
    }
}

/* --- locks ------------------------------------------------------------------------------------ */

static int64_t lock_in_slot(const struct host *host, const char *name, int slot)
{
    char key[NAME_CAP];
    return member_int(client_call(host->client, "lock", "{'key':'%s','wait_ms':%d}",
                                  name_in_slot(name, slot, key), GRANT_WAIT_MS),
                      "fence");
}

static void call_in_slot(const struct host *host, const char *method, const char *name, int slot)
{
    char key[NAME_CAP];
    client_call(host->client, method, "{'key':'%s'}", name_in_slot(name, slot, key));
}

/* A key whose own slot is moving is "unavailable", and any other key is "held". */
static void expect_refused(const struct host *host, const char *name, int slot)
{
    char key[NAME_CAP];
    (void)client_ask(host->client, "try_lock", "{'key':'%s'}", name_in_slot(name, slot, key));
    const json_t *reply = client_message(host->client);
    ck_assert_msg(json_object_get(reply, "error") != NULL, "%s was granted twice", key);
}

/* Passes a lock through both hosts. Each is refused while the other has the lock. */
static void take_turns(int slot)
{
    int64_t last_fence = 0;
    for (int i = 0; i < N_HOSTS; i++) {
        int64_t fence = lock_in_slot(&hosts[i], "turns", slot);
        ck_assert_int_gt(fence, last_fence);
        last_fence = fence;
        expect_refused(&hosts[1 - i], "turns", slot);
        call_in_slot(&hosts[i], "unlock", "turns", slot);
    }
}

static void ask_for_roll_calls(void)
{
    probe_do(nodes.probes[2], "PUBLISH " KEY_NAMES_HOSTS " hosts");
}

static int64_t count_recoveries(void)
{
    return client_stat(hosts[0].client, "doubts") + client_stat(hosts[1].client, "doubts");
}

/* --- fixtures --------------------------------------------------------------------------------- */

/* A daemon that waits for nobody comes first, which saves three seconds on a new cluster. */
static void open_cluster(void)
{
    struct host pioneer;
    nodes_start_with(SECOND_FROM, THIRD_FROM);
    start_host(&pioneer, "failover_pause = 0\n");
    for (int master = 0; master < NODES_MASTERS; master++) {
        (void)lock_in_slot(&pioneer, "first", nodes.first_slots[master] + 1);
        call_in_slot(&pioneer, "unlock", "first", nodes.first_slots[master] + 1);
    }
    stop_host(&pioneer);
    host_clock = shifted_clock_begin();
    for (int i = 0; i < N_HOSTS; i++) {
        start_host(&hosts[i], "[lease]\nttl = 30s\n"); /* a window that can widen */
    }
    shifted_clock_end();
}

/* Each daemon has then had a lock at each master, and knows the other daemon. */
static void open_used_cluster(void)
{
    open_cluster();
    for (int master = 0; master < NODES_MASTERS; master++) {
        take_turns(nodes.first_slots[master] + 1);
    }
}

static void close_cluster(void)
{
    for (int i = 0; i < N_HOSTS; i++) {
        if (hosts[i].rlockd != NULL) {
            ck_assert_int_eq(client_stat(hosts[i].client, "lost"), 0);
            stop_host(&hosts[i]);
        }
    }
    nodes_stop();
}

static void kill_host(struct host *host)
{
    client_close(host->client);
    rlockd_free(host->rlockd);
    host->rlockd = NULL;
}

/* --- redis-cli -------------------------------------------------------------------------------- */

/* The slots of the locks: some move early, some late, some twice, and some never. */
static const int load_slots[] = {0, 20, 99, 150, SECOND_FROM - 1, SECOND_FROM, 8000, THIRD_FROM};
enum { N_LOAD_SLOTS = sizeof(load_slots) / sizeof(load_slots[0]) };

static struct command *start_redis_cli(const char *verb, const char *options)
{
    char line[1024];
    snprintf(line, sizeof(line), "exec redis-cli --cluster %s 127.0.0.1:%d %s", verb,
             nodes.ports[1], options);
    return command_start((const char *[]){"sh", "-c", line, NULL});
}

/* Discards the output that is ready. */
static bool has_ended(const struct command *command)
{
    char output[4096];
    struct pollfd ready = {.fd = command->out_fd, .events = POLLIN};
    while (poll(&ready, 1, 0) == 1) {
        if (read(command->out_fd, output, sizeof(output)) <= 0) {
            return true;
        }
    }
    return false;
}

static bool nodes_agree(void)
{
    struct command *check = start_redis_cli("check", "");
    command_expect_end(check);
    return command_wait(check) == 0;
}

/* These reshardings are so short that no roll call might be due while they last. */
static void run_load(void)
{
    for (int i = 0; i < N_LOAD_SLOTS; i++) {
        ask_for_roll_calls();
        take_turns(load_slots[i]);
        expect_refused(&hosts[1 - i % N_HOSTS], "held", load_slots[i]);
    }
}

static void run_under_load(const char *verb, const char *options)
{
    AWAIT(nodes_agree());
    struct command *redis_cli = start_redis_cli(verb, options);
    while (!has_ended(redis_cli)) {
        run_load();
    }
    ck_assert_int_eq(command_wait(redis_cli), 0);
    run_load();
    for (int i = 0; i < N_LOAD_SLOTS; i++) {
        call_in_slot(&hosts[i % N_HOSTS], "refresh", "held", load_slots[i]);
    }
}

/* The weights are the numbers of slots that the first master and the empty node get. */
static void rebalance_under_load(int first_weight, int spare_weight)
{
    char options[512];
    int other_weight = (SLOT_COUNT - first_weight - spare_weight) / 2;
    snprintf(options, sizeof(options),
             "--cluster-use-empty-masters --cluster-threshold 0.01 "
             "--cluster-weight %s=%d %s=%d %s=%d %s=%d",
             nodes.ids[0], first_weight, nodes.ids[1], other_weight, nodes.ids[2], other_weight,
             nodes.ids[NODES_SPARE], spare_weight);
    run_under_load("rebalance", options);
}

START_TEST(test_reshard_and_rebalance)
{
    char options[256];
    skip_unless_program("redis-cli");
    for (int i = 0; i < N_LOAD_SLOTS; i++) {
        (void)lock_in_slot(&hosts[i % N_HOSTS], "held", load_slots[i]);
    }
    int64_t n_recoveries = count_recoveries();
    snprintf(options, sizeof(options),
             "--cluster-from %s --cluster-to %s --cluster-slots 100 --cluster-yes", nodes.ids[0],
             nodes.ids[1]);
    run_under_load("reshard", options);
    ck_assert_int_eq(count_recoveries(), n_recoveries);

    rebalance_under_load(100, 100);
    ck_assert_int_gt(probe_do(nodes.probes[NODES_SPARE], "DBSIZE"), 0);
    /* Valkey confirms each move with a replica. If the replica follows the master's last slot too
     * early, redis-cli fails with NOREPLICAS. */
    if (probe_version(nodes.probes[NODES_REPLICA]) >= 602) {
        probe_do(nodes.probes[NODES_REPLICA], "CONFIG SET cluster-allow-replica-migration no");
    }
    rebalance_under_load(0, 200);
    ck_assert_int_gt(probe_do(nodes.probes[NODES_SPARE], "CLUSTER COUNTKEYSINSLOT 150"), 0);
}
END_TEST

/* --- single moves ----------------------------------------------------------------------------- */

static void move_slot(int slot, int from, int to)
{
    nodes_begin_move(slot, from, to);
    nodes_move_keys(slot, from, to);
    nodes_end_move(slot, from, to);
}

static void abandon_move(int slot, int from, int to)
{
    nodes_begin_move(slot, from, to);
    nodes_move_keys(slot, from, to);
}

START_TEST(test_first_slot_of_a_new_master)
{
    enum { SLOT = 8000 };
    (void)lock_in_slot(&hosts[0], "held", SLOT);
    abandon_move(SLOT, 1, NODES_SPARE);
    call_in_slot(&hosts[0], "unlock", "held", SLOT);
    nodes_end_move(SLOT, 1, NODES_SPARE);
    call_in_slot(&hosts[1], "try_lock", "held", SLOT);
}
END_TEST

START_TEST(test_replacement_does_not_wait_for_a_new_master)
{
    enum { SLOT = 8000, UNAVAILABLE = 4 };
    char key[NAME_CAP];
    struct client *client = hosts[0].client;
    (void)lock_in_slot(&hosts[0], "held", SLOT);
    abandon_move(SLOT, 1, NODES_SPARE);
    nodes_stop_process(NODES_SPARE);
    int id = client_ask(client, "unlock", "{'key':'%s'}", name_in_slot("held", SLOT, key));
    client_query(client, "ping");
    rlockd_signal(hosts[0].rlockd, SIGUSR2);
    const json_t *error = client_expect_error(client, id, UNAVAILABLE, "unavailable");
    ck_assert_str_eq(member_text(error, "last_error"),
                     "the key's slot is migrating to another master");
    nodes_continue_process(NODES_SPARE);
    nodes_end_move(SLOT, 1, NODES_SPARE);
    (void)lock_in_slot(&hosts[0], "held", SLOT);
}
END_TEST

/* Lets more time pass than an entry stays on the list. */
static void expect_service_for_a_minute(int slot)
{
    for (int i = 0; i < 8; i++) {
        shifted_clock_pass_ms(host_clock, 8000);
        call_in_slot(&hosts[0], "refresh", "held", slot);
        expect_refused(&hosts[1], "held", slot);
        take_turns(slot);
    }
}

START_TEST(test_abandoned_moves)
{
    enum { SLOT = 50 };
    (void)lock_in_slot(&hosts[0], "held", SLOT);
    int64_t n_recoveries = count_recoveries();
    abandon_move(0, 0, 1);
    expect_service_for_a_minute(SLOT);
    abandon_move(SECOND_FROM - 1, 0, 1);
    expect_service_for_a_minute(SLOT);

    /* Each connection begins with a roll call, and nothing is renewed before its answer. */
    probe_do(nodes.probes[0], "CLIENT KILL TYPE normal");
    (void)lock_in_slot(&hosts[0], "other", SLOT);
    call_in_slot(&hosts[0], "unlock", "other", SLOT);
    expect_service_for_a_minute(SLOT);

    nodes_end_move(0, 0, 1);
    nodes_end_move(SECOND_FROM - 1, 0, 1);
    expect_service_for_a_minute(SLOT);
    ck_assert_int_eq(count_recoveries(), n_recoveries);
}
END_TEST

/* The script takes a lone daemon off the list for a moment, and then cannot create the list. */
static void expect_detour_after_a_failed_script(void)
{
    AWAIT(!is_listed(&hosts[1], 30000, 0, 0));
    nodes_begin_move(0, 0, 1);
    ask_for_roll_calls();
    AWAIT(is_listed(&hosts[0], 30000, 0, SECOND_FROM - 1));
    ck_assert(!rlockd_log_has(hosts[0].rlockd, "non local key"));
}

/* Redis loses a lock, and the slot of the recovery moves before the lock is restored. */
START_TEST(test_move_between_roll_call_and_again)
{
    enum { SLOT = 8000 };
    char history[NAME_CAP], key[NAME_CAP];
    struct redisContext *master = nodes.probes[1];
    skip_unless_redis(master, 602);
    stop_host(&hosts[1]);
    expect_detour_after_a_failed_script();
    (void)lock_in_slot(&hosts[0], "held", SLOT);
    rlockd_signal(hosts[0].rlockd, SIGSTOP);
    probe_do(master, "FLUSHALL");
    probe_do(master, "CLIENT PAUSE 60000 WRITE");
    ask_for_roll_calls();
    rlockd_signal(hosts[0].rlockd, SIGCONT);
    AWAIT(nodes_has_blocked_client(1));
    rlockd_signal(hosts[0].rlockd, SIGSTOP);
    probe_do(master, "CLIENT UNPAUSE");
    AWAIT(probe_has(master, name_in_slot(KEY_NAMES_RECOVERY, SECOND_FROM, history)));
    move_slot(SECOND_FROM, 1, 2);
    rlockd_signal(hosts[0].rlockd, SIGCONT);
    (void)lock_in_slot(&hosts[0], "other", SLOT);
    ck_assert(probe_has(master, name_in_slot("held", SLOT, key)));
    call_in_slot(&hosts[0], "refresh", "held", SLOT);
}
END_TEST

/* A lock has left for a node that then fails. A recovery at its old master must not wait for it. */
START_TEST(test_recovery_while_a_target_is_down)
{
    enum { STUCK_SLOT = 7000, SLOT = 8000 };
    char history[NAME_CAP];
    (void)lock_in_slot(&hosts[0], "held", STUCK_SLOT);
    abandon_move(STUCK_SLOT, 1, NODES_SPARE);
    nodes_stop_process(NODES_SPARE);
    int64_t n_recoveries = count_recoveries();
    probe_do(nodes.probes[1], "DEL %s", name_in_slot(KEY_NAMES_RECOVERY, SECOND_FROM, history));
    ask_for_roll_calls();
    AWAIT(count_recoveries() >= n_recoveries + N_HOSTS);
    take_turns(SLOT);
    nodes_continue_process(NODES_SPARE);
    nodes_end_move(STUCK_SLOT, 1, NODES_SPARE);
}
END_TEST

static bool is_refreshed(const struct host *host, const char *name, int slot)
{
    char key[NAME_CAP];
    (void)client_ask(host->client, "refresh", "{'key':'%s'}", name_in_slot(name, slot, key));
    return json_object_get(client_message(host->client), "result") != NULL;
}

/* No roll call can succeed, not even the first one of a new connection. */
static void expect_renewal_while_the_only_slot_moves(int slot, int from, int to)
{
    abandon_move(slot, from, to);
    probe_do(nodes.probes[from], "CLIENT KILL TYPE normal");
    AWAIT(is_refreshed(&hosts[0], "held", slot));
}

/* --- keys that a move loses ------------------------------------------------------------------- */

enum { LOSSY_SLOT = 8000, LOSSY_FROM = 1, LOSSY_TO = 2 };

static const struct {
    const char *name, *terms;
    bool is_released;
} lossy_locks[] = {
    {"held", "", false},
    {"shared", ",'mode':'shared'", false},
    {"counted", ",'limit':2", false},
    {"resting", ",'at_least_ms':3600000", true},
};
enum { N_LOSSY_LOCKS = sizeof(lossy_locks) / sizeof(lossy_locks[0]) };

static void restart_empty(int node)
{
    nodes_end_process(node);
    nodes_return_elsewhere(node);
    take_turns(nodes.first_slots[node] + 2);
    nodes_begin_move(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
}

static void lose_at_target(void)
{
    nodes_move_keys(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    restart_empty(LOSSY_TO);
}

static void lose_at_source(void)
{
    restart_empty(LOSSY_FROM);
}

/* The move stays unfinished for longer than the time between two renewals. */
static void lose_and_renew(void)
{
    lose_at_target();
    for (int i = 0; i < N_LOSSY_LOCKS; i++) {
        if (!lossy_locks[i].is_released) {
            call_in_slot(&hosts[0], "refresh", lossy_locks[i].name, LOSSY_SLOT);
        }
    }
}

/* An atomic migration does this if the target's clock is ahead. No master restarts. */
static void expire_on_arrival(void)
{
    char key[NAME_CAP];
    nodes_move_keys(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    for (int i = 0; i < N_LOSSY_LOCKS; i++) {
        name_in_slot(lossy_locks[i].name, LOSSY_SLOT, key);
        probe_do(nodes.probes[LOSSY_TO], "ASKING");
        ck_assert_int_eq(probe_do(nodes.probes[LOSSY_TO], "PEXPIREAT %s 1", key), 1);
    }
}

static void (*const losses[])(void) = {lose_at_target, lose_at_source, lose_and_renew,
                                       expire_on_arrival};

START_TEST(test_keys_are_restored_after_a_move)
{
    char key[NAME_CAP];
    for (int i = 0; i < N_LOSSY_LOCKS; i++) {
        client_call(hosts[0].client, "lock", "{'key':'%s'%s}",
                    name_in_slot(lossy_locks[i].name, LOSSY_SLOT, key), lossy_locks[i].terms);
        if (lossy_locks[i].is_released) {
            call_in_slot(&hosts[0], "unlock", lossy_locks[i].name, LOSSY_SLOT);
        }
    }
    nodes_begin_move(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    losses[_i]();
    nodes_move_keys(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    int64_t moved_at_ms = clock_now_ms();
    nodes_end_move(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);

    /* Another host leaves the holders time. On a busy machine they might need more. */
    (void)lock_in_slot(&hosts[1], "other", LOSSY_SLOT);
    ck_assert_int_ge(clock_now_ms() - moved_at_ms, 2000);
    for (int i = 0; i < N_LOSSY_LOCKS; i++) {
        name_in_slot(lossy_locks[i].name, LOSSY_SLOT, key);
        AWAIT(probe_has(nodes.probes[LOSSY_TO], key));
        expect_refused(&hosts[1], lossy_locks[i].name, LOSSY_SLOT);
        if (!lossy_locks[i].is_released) {
            call_in_slot(&hosts[0], "refresh", lossy_locks[i].name, LOSSY_SLOT);
        }
    }
}
END_TEST

static bool is_called_free(const struct host *host, const char *key)
{
    return member_is(client_call(host->client, "inspect", "{'key':'%s'}", key), "state", "free");
}

/* The holder's daemon is stopped, so it cannot restore the key before the other host looks. */
START_TEST(test_a_key_is_not_called_free_just_after_a_move)
{
    char key[NAME_CAP];
    (void)lock_in_slot(&hosts[0], "held", LOSSY_SLOT);
    nodes_begin_move(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    nodes_move_keys(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    rlockd_signal(hosts[0].rlockd, SIGSTOP);
    probe_do(nodes.probes[LOSSY_TO], "ASKING");
    probe_do(nodes.probes[LOSSY_TO], "DEL %s", name_in_slot("held", LOSSY_SLOT, key));
    int64_t moved_at_ms = clock_now_ms();
    nodes_end_move(LOSSY_SLOT, LOSSY_FROM, LOSSY_TO);
    AWAIT(is_called_free(&hosts[1], key));
    ck_assert_int_ge(clock_now_ms() - moved_at_ms, 2000);
    rlockd_signal(hosts[0].rlockd, SIGCONT);
}
END_TEST

/* --- the lists -------------------------------------------------------------------------------- */

/* A lock's slot can move to any master, and its replica can be promoted at any time. */
START_TEST(test_listed_at_every_master)
{
    char key[NAME_CAP];
    await_listed_everywhere(&hosts[0], 30000);
    client_call(hosts[0].client, "lock", "{'key':'%s','ttl_ms':60000}",
                name_in_slot("wide", 8001, key));
    await_listed_everywhere(&hosts[0], 75000);
    (void)lock_in_slot(&hosts[0], "held", 8000);

    /* A daemon that is gone stays on the list in the next slot, and delays no lock. */
    await_listed_everywhere(&hosts[1], 30000);
    take_turns(50);
    kill_host(&hosts[1]);
    move_slot(0, 0, 1);
    ask_for_roll_calls();
    AWAIT(is_listed(&hosts[1], 30000, 0, SECOND_FROM - 1));
    (void)lock_in_slot(&hosts[0], "other", 50);

    /* A new master waits for it too, and meanwhile renews the lock that has arrived. */
    move_slot(8000, 1, NODES_SPARE);
    AWAIT(is_listed(&hosts[1], 30000, NODES_SPARE, 8000));
    call_in_slot(&hosts[0], "refresh", "held", 8000);
    ck_assert(!is_listed(&hosts[0], 75000, NODES_SPARE, 8000));
    expect_renewal_while_the_only_slot_moves(8000, NODES_SPARE, 2);
}
END_TEST

/* The job's own key is at the third master, and its record in slot 0. */
static void expect_job_recorded(int status, const char *state)
{
    char key[NAME_CAP], line[16];
    snprintf(line, sizeof(line), "exit %d", status);
    ck_assert_int_eq(job_run(hosts[0].rlockd, name_in_slot("job", THIRD_FROM + 1, key), line),
                     status);
    job_await_state(hosts[1].rlockd, key, state);
}

START_TEST(test_jobs_are_recorded_while_their_slot_moves)
{
    char key[NAME_CAP];
    expect_job_recorded(0, "ok");
    nodes_begin_move(0, 0, 1);
    expect_job_recorded(1, "failed");
    nodes_move_keys(0, 0, 1);
    expect_job_recorded(0, "ok");
    nodes_end_move(0, 0, 1);
    expect_job_recorded(1, "failed");
    probe_do(nodes.probes[1], "FLUSHALL");
    ask_for_roll_calls();
    job_await_state(hosts[1].rlockd, name_in_slot("job", THIRD_FROM + 1, key), "failed");
}
END_TEST

Suite *test_resharding_suite(void)
{
    Suite *suite = suite_create("resharding");
    TCase *tcase = tcase_create("moves");
    tcase_add_checked_fixture(tcase, open_used_cluster, close_cluster);
    tcase_add_test(tcase, test_reshard_and_rebalance);
    tcase_add_test(tcase, test_first_slot_of_a_new_master);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("work during moves");
    tcase_add_checked_fixture(tcase, open_used_cluster, close_cluster);
    tcase_add_test(tcase, test_replacement_does_not_wait_for_a_new_master);
    tcase_add_test(tcase, test_jobs_are_recorded_while_their_slot_moves);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("faults during moves");
    tcase_add_checked_fixture(tcase, open_used_cluster, close_cluster);
    tcase_add_test(tcase, test_abandoned_moves);
    tcase_add_test(tcase, test_move_between_roll_call_and_again);
    tcase_add_test(tcase, test_recovery_while_a_target_is_down);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("keys lost in moves");
    tcase_add_checked_fixture(tcase, open_used_cluster, close_cluster);
    tcase_add_loop_test(tcase, test_keys_are_restored_after_a_move, 0,
                        sizeof(losses) / sizeof(losses[0]));
    tcase_add_test(tcase, test_a_key_is_not_called_free_just_after_a_move);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("lists");
    tcase_add_checked_fixture(tcase, open_cluster, close_cluster);
    tcase_add_test(tcase, test_listed_at_every_master);
    suite_add_tcase(suite, tcase);
    return suite;
}
