/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Several hosts on one real Redis, for tests of recovery. Each daemon has a proxy of its own, so
 * that a test can cut it off. All processes share a clock that the test advances, so the tests use
 * the default ttl and still take a fraction of a second.
 *
 *     client ... daemon ... proxy ...
 *                                     master ( ... replica )
 *     client ... daemon ... proxy ...
 *
 * The master has a TCP port, so the daemons must assume that unknown hosts can reach it.
 */

#include "tests/lib/await.h"
#include "tests/lib/client.h"
#include "tests/lib/daemon.h"
#include "tests/lib/probe.h"
#include "tests/lib/redis.h"

enum {
    FLEET_HOSTS_MAX = 4,
    FLEET_WINDOW_MS = 30000, /* the default of lease.ttl */
    /* The longest stall that the manual allows for one missing host. */
    FLEET_STALL_MS = FLEET_WINDOW_MS + 1000,
    /* How much later than it was due a test may see an event, because the clock moves in steps. */
    FLEET_SLACK_MS = 8000,
};

struct host {
    struct rlockd *rlockd;
    struct client *client; /* for the test's requests; NULL while the daemon does not run */
    struct client *pacer;  /* for the fleet's own requests */
    struct proxy *proxy;
    bool is_frozen, is_cut_off;
};

extern struct fleet {
    struct redis_server *master;
    struct redis_server *replica; /* NULL: there is none */
    struct redisContext *probe;   /* connected to the master */
    struct clock_page *clock;
    struct host hosts[FLEET_HOSTS_MAX];
    int n_hosts;
} fleet;

/* Fixtures. fleet_close() also checks that no daemon has crashed. */
void fleet_open(void);
void fleet_open_with_replica(void);
void fleet_close(void);
TCase *fleet_case(Suite *suite, const char *name, void (*open)(void));

/* Starts a host and returns when its daemon listens. `extra`: see rlockd_start(). */
struct host *fleet_boot_host(const char *extra);
/* The same, but returns when the host has been granted a lock, and has released it. */
struct host *fleet_add_host(const char *extra);

/* --- time ------------------------------------------------------------------------------------- */

int64_t fleet_now_ms(void);
/* Advances the clock at once. */
void fleet_skip_ms(int64_t ms);
/* Advances the clock in steps, and lets the running daemons do their work after each step. */
void fleet_pass_ms(int64_t ms);
/* Advances the clock until the client has a message. Fails the test after `limit_ms`. */
void fleet_await_message(struct client *client, int64_t limit_ms);

/* --- faults ----------------------------------------------------------------------------------- */

/* Kills the master and starts it again, with its last snapshot if it has saved one. */
void fleet_restart_master(void);
/* Waits until a daemon has begun a recovery that is still running. */
void fleet_await_recovery(void);
void fleet_freeze_replica(void); /* its connection stays open */
void fleet_thaw_replica(void);

void host_cut_off(struct host *host);
void host_reconnect(struct host *host); /* returns when the daemon reaches Redis again */
void host_freeze(struct host *host);    /* its connections stay open */
void host_thaw(struct host *host);
void host_stop(struct host *host, int signo); /* SIGTERM or SIGKILL; the journal stays */
void host_start(struct host *host);

/* --- locks ------------------------------------------------------------------------------------ */

/* Acquires the key while the clock advances, and returns the grant. Fails the test if the grant
 * takes longer than `limit_ms` and the slack. */
json_t *host_lock_within(struct host *host, const char *key, int64_t limit_ms);
/* Waits until the host grants locks, without advancing the clock by more than `limit_ms`. */
void host_await_open(struct host *host, int64_t limit_ms);
/* The host can use Redis, and another host has the key. */
void host_expect_refused(struct host *host, const char *key);
/* Redis confirms the lock of the host's client, and the host has never lost a lock. */
void host_expect_holding(struct host *host, const char *key);
