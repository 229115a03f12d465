/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts the servers and hosts of a fleet, and keeps the daemons in step with the clock.
 */

#include "tests/lib/fleet.h"

#include "tests/lib/port.h"
#include "tests/lib/preload.h"
#include "tests/lib/proxy.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

enum {
    FLEET_STEP_MS = 500,
    FLEET_LONG_STEP_MS = 2000, /* used while the end of a wait is far away */
    FLEET_FAR_MS = 12000,
    FLEET_UNKNOWN_WAIT_MS = 3000, /* the first daemon on a server waits for unknown daemons */
};

struct fleet fleet;

static char fleet_port[8];
static bool fleet_is_replica_frozen;

/* --- servers ---------------------------------------------------------------------------------- */

/* The servers never give up on each other, however far the clock moves. */
static struct redis_server *fleet_start_master(void)
{
    snprintf(fleet_port, sizeof(fleet_port), "%d", port_reserve());
    return redis_server_start("--port", fleet_port, "--bind", "127.0.0.1", "--dbfilename",
                              "master.rdb", "--repl-diskless-sync-delay", "0", "--repl-timeout",
                              "86400", NULL);
}

/* With $RLOCK_TEST_RIGHTS, only the probe's user is allowed to replicate. */
static struct redis_server *fleet_start_replica(void)
{
    bool needs_user = getenv("RLOCK_TEST_RIGHTS") != NULL;
    return redis_server_start(
        "--dbfilename", "replica.rdb", "--repl-timeout", "86400", "--replicaof", "127.0.0.1",
        fleet_port, needs_user ? "--masteruser" : NULL, "probe", "--masterauth", "any", NULL);
}

/* Without a write, WAIT also counts a replica that is still loading. */
static bool fleet_replica_confirms(void)
{
    probe_do(fleet.probe, "PUBLISH nobody nothing");
    return probe_do(fleet.probe, "WAIT 1 10") == 1;
}

/* The clock stays preloaded until the fleet is closed, because processes start at any time. */
void fleet_open(void)
{
    fleet.clock = shifted_clock_begin();
    fleet.master = fleet_start_master();
    fleet.probe = probe_open(redis_server_socket(fleet.master));
}

void fleet_open_with_replica(void)
{
    fleet_open();
    fleet.replica = fleet_start_replica();
    AWAIT(fleet_replica_confirms() && fleet_replica_confirms());
}

void fleet_close(void)
{
    client_close_all();
    for (int i = 0; i < fleet.n_hosts; i++) {
        struct host *host = &fleet.hosts[i];
        if (host->rlockd->pid != 0) {
            rlockd_signal(host->rlockd, SIGKILL);
            ck_assert_int_eq(rlockd_wait(host->rlockd), 128 + SIGKILL);
        }
        rlockd_free(host->rlockd);
        proxy_stop(host->proxy);
    }
    probe_close(fleet.probe);
    redis_server_stop(fleet.replica);
    redis_server_stop(fleet.master);
    shifted_clock_end();
}

TCase *fleet_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, fleet_close);
    suite_add_tcase(suite, tcase);
    return tcase;
}

void fleet_restart_master(void)
{
    probe_close(fleet.probe);
    redis_server_restart(fleet.master);
    fleet.probe = probe_open(redis_server_socket(fleet.master));
}

static bool fleet_is_recovering(void)
{
    char *history = probe_get(fleet.probe, "rlockd:history");
    bool is_recovering = history != NULL && strncmp(history, "doubt ", 6) == 0;
    free(history);
    return is_recovering;
}

void fleet_await_recovery(void)
{
    AWAIT(fleet_is_recovering());
}

void fleet_freeze_replica(void)
{
    pid_t pid = redis_server_pid(fleet.replica);
    int status;
    ck_assert_int_eq(kill(pid, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(pid, &status, WUNTRACED), pid);
    ck_assert(WIFSTOPPED(status));
    fleet_is_replica_frozen = true;
}

void fleet_thaw_replica(void)
{
    ck_assert_int_eq(kill(redis_server_pid(fleet.replica), SIGCONT), 0);
    fleet_is_replica_frozen = false;
    AWAIT(fleet_replica_confirms());
}

/* --- hosts ------------------------------------------------------------------------------------ */

/*
 * Whether the daemon can use Redis, and has the answers to all commands that were due: it sends the
 * query after them.
 *
 * The query alone is not enough. It is answered as soon as a new connection is up, whereas the
 * first roll call waits for the probe for a twin, whose timer does not follow the fleet's clock.
 */
static bool host_reaches_redis(struct host *host)
{
    if (client_stat(host->pacer, "redis_up") == 0) {
        return false;
    }
    (void)client_ask(host->pacer, "inspect", "{'key':'never locked'}");
    return json_object_get(client_message(host->pacer), "result") != NULL;
}

void host_start(struct host *host)
{
    rlockd_spawn(host->rlockd, NULL);
    ck_assert_msg(rlockd_await_ready(host->rlockd), "%s", rlockd_log(host->rlockd));
    host->client = client_open(host->rlockd->socket_path);
    host->pacer = client_open(host->rlockd->socket_path);
}

void host_stop(struct host *host, int signo)
{
    rlockd_signal(host->rlockd, signo);
    ck_assert_int_eq(rlockd_wait(host->rlockd), signo == SIGKILL ? 128 + SIGKILL : 0);
    client_close(host->client);
    client_close(host->pacer);
    host->client = NULL;
    host->pacer = NULL;
}

/* The timeout is long enough that a step of the clock does not fail a command in flight. */
struct host *fleet_boot_host(const char *extra)
{
    char proxy_path[SCRATCH_PATH_CAP], conf[512];
    ck_assert_int_lt(fleet.n_hosts, FLEET_HOSTS_MAX);
    struct host *host = &fleet.hosts[fleet.n_hosts++];
    scratch_path(proxy_path, "proxy.sock");
    host->proxy = proxy_start(proxy_path, redis_server_socket(fleet.master));
    snprintf(conf, sizeof(conf), "timeout = 5s\nreconnect_min = 10ms\nreconnect_max = 20ms\n%s",
             extra);
    host->rlockd = rlockd_prepare(proxy_path, conf);
    host_start(host);
    return host;
}

struct host *fleet_add_host(const char *extra)
{
    struct host *host = fleet_boot_host(extra);
    host_await_open(host, FLEET_UNKNOWN_WAIT_MS);
    return host;
}

void host_cut_off(struct host *host)
{
    proxy_refuse(host->proxy, true);
    host->is_cut_off = true;
}

void host_reconnect(struct host *host)
{
    proxy_refuse(host->proxy, false);
    host->is_cut_off = false;
    AWAIT(host_reaches_redis(host));
}

void host_freeze(struct host *host)
{
    rlockd_signal(host->rlockd, SIGSTOP);
    host->is_frozen = true;
}

void host_thaw(struct host *host)
{
    rlockd_signal(host->rlockd, SIGCONT);
    host->is_frozen = false;
}

/* --- time ------------------------------------------------------------------------------------- */

int64_t fleet_now_ms(void)
{
    return await_now_ms() + fleet.clock->boottime_ms;
}

void fleet_skip_ms(int64_t ms)
{
    fleet.clock->realtime_ms += ms;
    fleet.clock->boottime_ms += ms;
}

/* Returns when each daemon that can reach Redis has made a round trip. */
static void fleet_let_daemons_work(void)
{
    for (int i = 0; i < fleet.n_hosts; i++) {
        struct host *host = &fleet.hosts[i];
        if (host->pacer != NULL && !host->is_frozen && !host->is_cut_off) {
            AWAIT(host_reaches_redis(host));
        }
    }
}

/* Otherwise the clock could outrun a slow replica, and each WAIT would time out. */
static void fleet_let_replica_work(void)
{
    if (fleet.replica != NULL && redis_server_pid(fleet.replica) != 0 && !fleet_is_replica_frozen) {
        struct redisContext *replica = probe_open(redis_server_socket(fleet.replica));
        probe_do(replica, "INFO server");
        probe_close(replica);
        fleet_let_daemons_work();
    }
}

static void fleet_step_towards(int64_t end_ms)
{
    int64_t step_ms = end_ms - fleet_now_ms() > FLEET_FAR_MS ? FLEET_LONG_STEP_MS : FLEET_STEP_MS;
    fleet_let_replica_work();
    fleet_skip_ms(step_ms);
    fleet_let_daemons_work();
}

void fleet_pass_ms(int64_t ms)
{
    int64_t end_ms = fleet_now_ms() + ms;
    while (fleet_now_ms() < end_ms) {
        fleet_step_towards(end_ms);
    }
}

/* Only the steps count towards the limit, not the real time that they take. */
void fleet_await_message(struct client *client, int64_t limit_ms)
{
    int64_t end_ms = fleet.clock->boottime_ms + limit_ms;
    fleet_let_daemons_work();
    while (!client_has_input(client, 1)) {
        int64_t left_ms = end_ms - fleet.clock->boottime_ms;
        ck_assert_msg(left_ms > 0, "no reply within %lld ms", (long long)limit_ms);
        fleet_step_towards(fleet_now_ms() + left_ms);
    }
}

/* --- locks ------------------------------------------------------------------------------------ */

json_t *host_lock_within(struct host *host, const char *key, int64_t limit_ms)
{
    int id = client_ask(host->client, "lock", "{'key':'%s','wait_ms':null}", key);
    fleet_await_message(host->client, limit_ms + FLEET_SLACK_MS);
    return client_expect_result(host->client, id);
}

/* Each call uses a new key, because a lingering lease is granted without Redis. */
void host_await_open(struct host *host, int64_t limit_ms)
{
    static int n_keys;
    char key[32];
    snprintf(key, sizeof(key), "free key %d", n_keys++);
    (void)host_lock_within(host, key, limit_ms);
    client_call(host->client, "unlock", "{'key':'%s'}", key);
}

void host_expect_refused(struct host *host, const char *key)
{
    int id = client_ask(host->client, "try_lock", "{'key':'%s'}", key);
    fleet_await_message(host->client, FLEET_SLACK_MS);
    client_expect_error(host->client, id, 1, "held");
}

void host_expect_holding(struct host *host, const char *key)
{
    client_call(host->client, "refresh", "{'key':'%s'}", key);
    ck_assert_int_eq(client_stat(host->pacer, "lost"), 0);
}
