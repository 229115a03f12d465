/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that locks work the same with every kind of Redis server: the same three tests with each
 * kind that the daemon knows. Each kind's special cases are in a suite of its own.
 *
 *     client "here"  --- rlockd --+-- one Redis, or Sentinels and their master, or a cluster
 *     client "there" --- rlockd --'
 *
 * Servers and daemons start once for the three, since a cluster needs seconds for that.
 */

#include "tests/lib/await.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/port.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/real/client.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/daemon.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_servers_suite(void);

enum { SERVERS_HOSTS = 2, SERVERS_HOUR_S = 3600 };

static struct redis_server *master; /* who has the lock */
static struct rlockd *hosts[SERVERS_HOSTS];
/* the clock of servers and daemons: the test lets time pass */
static struct clock_page *machine_clock;

static void begin_clock(void)
{
    machine_clock = shifted_clock_begin();
}

static void follow_waits(void)
{
    shifted_clock_follow_waits(machine_clock);
}

/* The servers outlive the test, and their fixture needs time to end them. */
static void start_clock(void)
{
    shifted_clock_start(machine_clock);
}

static void pass_ms(int64_t ms)
{
    shifted_clock_pass_ms(machine_clock, ms);
}

/* --- daemons ---------------------------------------------------------------------------------- */

static struct client *client_of(int host)
{
    return client_open(hosts[host]->socket_path);
}

/* In a cluster a daemon subscribes at a master when it first needs one of its keys. */
static void await_listeners(void)
{
    struct redisContext *probe = probe_open(redis_server_socket(master));
    for (int i = 0; i < SERVERS_HOSTS; i++) {
        struct client *client = client_of(i);
        client_lock(client, "k");
        client_call(client, "unlock", "{'key':'k'}");
        client_close(client);
    }
    AWAIT(probe_n_listening(probe) == SERVERS_HOSTS);
    probe_close(probe);
}

/* `redis` begins in the section [redis]. The daemons retry after an hour, so only messages can tell
 * waiting clients. */
static void start_hosts(const char *redis)
{
    char text[1024];
    for (int i = 0; i < SERVERS_HOSTS; i++) {
        hosts[i] = rlockd_prepare_text("");
        int len = snprintf(text, sizeof(text),
                           "[listen]\nsocket = %s\n[lock]\nwait = forever\nretry_interval = 1h\n"
                           "[redis]\nreconnect_min = 1ms\nreconnect_max = 5ms\n" REDIS_PATIENT "%s",
                           hosts[i]->socket_path, redis);
        ck_assert_int_lt(len, (int)sizeof(text));
        rlockd_configure_text(hosts[i], text);
        rlockd_spawn(hosts[i], NULL);
        ck_assert(rlockd_await_ready(hosts[i]));
    }
    await_listeners();
}

static void stop_hosts(void)
{
    for (int i = 0; i < SERVERS_HOSTS; i++) {
        rlockd_signal(hosts[i], SIGTERM);
        ck_assert_int_eq(rlockd_wait(hosts[i]), 0);
        rlockd_free(hosts[i]);
    }
}

/* --- one server ------------------------------------------------------------------------------- */

static void open_socket(void)
{
    char redis[SCRATCH_PATH_CAP + 32];
    master = redis_server_start(NULL);
    snprintf(redis, sizeof(redis), "url = unix://%s\n", redis_server_socket(master));
    start_hosts(redis);
}

static void open_tcp(void)
{
    char port[8], redis[64];
    snprintf(port, sizeof(port), "%d", port_reserve());
    master = redis_server_start("--bind", "127.0.0.1", "--port", port, NULL);
    redis_server_mark_used(master);
    snprintf(redis, sizeof(redis), "url = redis://127.0.0.1:%s\n", port);
    start_hosts(redis);
}

/* `clients`: whether they need certificates, as Redis says it; then they show one. */
static void start_tls(const char *clients, const char *protocol)
{
    char port[8], redis[4 * SCRATCH_PATH_CAP];
    struct certificate server, client;
    struct authority *authority = authority_new();
    authority_issue(authority, "IP:127.0.0.1", SERVERS_HOUR_S, &server);
    authority_issue(authority, "DNS:client", SERVERS_HOUR_S, &client);
    snprintf(port, sizeof(port), "%d", port_reserve());
    master = redis_server_start("--bind", "127.0.0.1", "--tls-port", port, "--tls-cert-file",
                                server.cert_path, "--tls-key-file", server.key_path,
                                "--tls-ca-cert-file", authority_path(authority),
                                "--tls-auth-clients", clients, "--tls-protocols", protocol, NULL);
    redis_server_mark_used(master);
    int len = snprintf(redis, sizeof(redis), "url = rediss://127.0.0.1:%s\n[tls]\nca_file = %s\n",
                       port, authority_path(authority));
    if (strcmp(clients, "yes") == 0) {
        snprintf(redis + len, sizeof(redis) - (size_t)len, "cert_file = %s\nkey_file = %s\n",
                 client.cert_path, client.key_path);
    }
    start_hosts(redis);
    authority_free(authority);
}

static void open_tls(void)
{
    start_tls("no", "TLSv1.3");
}

static void open_tls_older(void)
{
    start_tls("no", "TLSv1.2");
}

static void open_tls_mutual(void)
{
    start_tls("yes", "TLSv1.3");
}

static void close_one(void)
{
    stop_hosts();
    redis_server_stop(master);
}

/* --- several servers -------------------------------------------------------------------------- */

static void open_replicas(void)
{
    char redis[SCRATCH_PATH_CAP + 64];
    sentinels_start_pair();
    master = sentinels.servers[0];
    snprintf(redis, sizeof(redis), "url = unix://%s\nreplicas = 1\nreplica_timeout = 60s\n",
             redis_server_socket(master));
    start_hosts(redis);
}

static void close_replicas(void)
{
    stop_hosts();
    redis_server_stop(sentinels.servers[0]);
    redis_server_stop(sentinels.servers[1]);
}

static void start_sentinel_hosts(void)
{
    char redis[512];
    master = sentinels.servers[0];
    snprintf(redis, sizeof(redis), "mode = sentinel\nurl = %s\n[sentinel]\nmaster = main\n%s%s\n",
             sentinels.url, sentinels.ca_path[0] != '\0' ? "[tls]\nca_file = " : "",
             sentinels.ca_path);
    start_hosts(redis);
}

static void open_sentinels(void)
{
    sentinels_start();
    start_sentinel_hosts();
}

static void open_sentinels_tls(void)
{
    sentinels_start_tls();
    start_sentinel_hosts();
}

static void close_sentinels(void)
{
    stop_hosts();
    sentinels_stop();
}

static void open_nodes(void)
{
    char redis[256];
    nodes_start();
    master = nodes.servers[1]; /* of "k" */
    snprintf(redis, sizeof(redis), "mode = cluster\nurl = %s\n", nodes.url);
    start_hosts(redis);
}

static void close_nodes(void)
{
    stop_hosts();
    nodes_stop();
}

/* --- the tests -------------------------------------------------------------------------------- */

/* A lease of the previous test can linger. The next test would inherit it with its longer ttl, and
 * would then wait in vain for `at_risk`. */
static void await_no_lease(void)
{
    for (int i = 0; i < SERVERS_HOSTS; i++) {
        struct client *client = client_of(i);
        AWAIT(client_stat(client, "leases_held") == 0);
        client_close(client);
    }
}

/* Asks for a lock on a host that must wait: it knows that the lock is taken, and the other host
 * knows that it waits. */
static int wait_for_lock(struct client *client, struct client *holder)
{
    int64_t n_held = client_stat(client, "attempts_held");
    int64_t n_recalls = client_stat(holder, "recalls");
    int id = client_ask_lock(client, "k");
    AWAIT(client_stat(client, "attempts_held") > n_held);
    AWAIT(client_stat(holder, "recalls") > n_recalls);
    return id;
}

START_TEST(test_lock)
{
    struct client *here = client_of(0), *there = client_of(1);
    const json_t *grant = client_call(here, "lock", "{'key':'k','ttl_ms':10000}");
    int64_t fence = member_int(grant, "fence"), until_ms = member_int(grant, "valid_until_ms");
    client_expect_error(there, client_ask(there, "try_lock", "{'key':'k'}"), 1, "held");
    grant = client_call(here, "refresh", "{'key':'k','ttl_ms':20000}");
    ck_assert_int_eq(member_int(grant, "fence"), fence);
    ck_assert_int_gt(member_int(grant, "valid_until_ms"), until_ms);
    ck_assert_int_eq(member_int(client_call(here, "unlock", "{'key':'k'}"), "fence"), fence);
    ck_assert_int_gt(client_lock(there, "k"), fence);
}
END_TEST

START_TEST(test_hand_off)
{
    struct client *clients[SERVERS_HOSTS] = {client_of(0), client_of(1)};
    int64_t fence = client_lock(clients[0], "k");
    for (int i = 0; i < 4; i++) {
        struct client *holder = clients[i % 2], *next = clients[(i + 1) % 2];
        int id = wait_for_lock(next, holder);
        client_call(holder, "unlock", "{'key':'k'}");
        int64_t next_fence = member_int(client_expect_result(next, id), "fence");
        ck_assert_int_gt(next_fence, fence);
        fence = next_fence;
    }
}
END_TEST

/* The holder is told while Redis is silent, and the waiting client gets the lock when Redis is
 * back. */
START_TEST(test_loss_and_recovery)
{
    struct client *here = client_of(0), *there = client_of(1);
    int64_t fence = member_int(client_call(here, "lock", "{'key':'k','ttl_ms':10000}"), "fence");
    shifted_clock_stop(machine_clock);
    int id = wait_for_lock(there, here);
    idle_kill(redis_server_pid(master), SIGSTOP);
    command_await_stop(redis_server_pid(master));
    pass_ms(6000);
    int64_t lost_at_ms = member_int(client_expect_notice(here, "at_risk"), "lost_at_ms");
    pass_ms(lost_at_ms - shifted_clock_now_ms(machine_clock));
    ck_assert(member_is(client_expect_notice(here, "lost"), "reason", "expired"));
    pass_ms(1000); /* by Redis's clock the lock ends a little later */
    follow_waits();
    idle_kill(redis_server_pid(master), SIGCONT);
    int64_t next_fence = member_int(client_expect_result(there, id), "fence");
    ck_assert_int_gt(next_fence, fence);
    client_call(there, "unlock", "{'key':'k'}");
    ck_assert_int_gt(client_lock(here, "k"), next_fence);
}
END_TEST

Suite *test_servers_suite(void)
{
    static const struct {
        const char *name;
        void (*open)(void), (*close)(void);
        bool needs_rights; /* more connections than the daemon makes */
    } rows[] = {
        {"Unix socket", open_socket, close_one, false},
        {"TCP", open_tcp, close_one, false},
        {"TLS", open_tls, close_one, false},
        {"TLS 1.2", open_tls_older, close_one, false},
        {"TLS with client certificates", open_tls_mutual, close_one, false},
        {"confirmed replicas", open_replicas, close_replicas, true},
        {"Sentinel", open_sentinels, close_sentinels, true},
        {"Sentinel over TLS", open_sentinels_tls, close_sentinels, true},
        {"cluster", open_nodes, close_nodes, true},
    };
    Suite *suite = suite_create("servers");
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        TCase *tcase = tcase_create(rows[i].name);
        /* An unchecked fixture cannot skip the tests. */
        if (rows[i].needs_rights && getenv("RLOCK_TEST_RIGHTS") != NULL) {
            tcase_add_checked_fixture(tcase, skip_unless_all_rights, NULL);
        } else {
            tcase_add_unchecked_fixture(tcase, begin_clock, NULL);
            tcase_add_unchecked_fixture(tcase, rows[i].open, rows[i].close);
            tcase_add_unchecked_fixture(tcase, shifted_clock_end, NULL);
            tcase_add_checked_fixture(tcase, follow_waits, start_clock);
            tcase_add_checked_fixture(tcase, await_no_lease, NULL);
        }
        tcase_add_test(tcase, test_lock);
        tcase_add_test(tcase, test_hand_off);
        tcase_add_test(tcase, test_loss_and_recovery);
        suite_add_tcase(suite, tcase);
    }
    return suite;
}
