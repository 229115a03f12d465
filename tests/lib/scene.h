/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The usual setup of a system test: a private Redis, the daemon, and the proxy between them if the
 * test asks for it.
 *
 *     client ... daemon ( ... proxy ) ... redis-server ... probe
 */

#include "tests/lib/await.h"
#include "tests/lib/client.h"
#include "tests/lib/daemon.h"
#include "tests/lib/preload.h"
#include "tests/lib/probe.h"
#include "tests/lib/proxy.h"
#include "tests/lib/redis.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

extern struct scene {
    struct redis_server *redis;
    struct proxy *proxy; /* NULL: the daemon is connected to Redis directly */
    struct rlockd *rlockd;
    struct redisContext *probe;
    char proxy_path[SCRATCH_PATH_CAP];
    struct clock_page *clock; /* NULL: the daemon and Redis use the machine's clock */
} scene;

/* `extra`: see rlockd_start(). The link to Redis is up when these return. */
void scene_open(const char *extra);
void scene_open_with_proxy(const char *extra);
void scene_open_default(void); /* scene_open(""), as a fixture */
/* The same without sessions: the end of a connection ends all its locks. */
void scene_open_without_sessions(void);
/*
 * Plays an older Linux, whose answer to one of the daemon's calls differs:
 *     "setsockopt"              before 6.16 it cannot refuse descriptors that clients send
 *     "getsockopt of the dead"  from 6.5 to 6.14 it says EINVAL of a client that has ended
 * The page counts how often that was so.
 */
struct fault_page *scene_open_on_older_kernel(const char *call, const char *extra);

/* The same with a clock of the test's own for the daemon and Redis. It runs as the machine's clock
 * does, and the test can let time pass at once. So no test waits for a lease to end, and leases can
 * be so long that a slow machine does not matter. */
void scene_open_with_clock(void (*open)(const char *extra), const char *extra);
void scene_pass_ms(int64_t ms);
int64_t scene_now_ms(void);

/*
 * The same with a clock that stands still, so that no ttl, wait, grace or timeout of a command runs
 * out unless the test lets time pass. All processes that the test starts later share the clock.
 *
 * Whatever takes time needs scene_pass_ms() or a running clock: a retry, a renewal, the end of a
 * lingering lease, the gap after a lease that has lasted a second. The timers of libuv keep real
 * time: those for connecting to Redis, for the shutdown and for a replacement. A recovery is named
 * after its time, so let time pass between two losses of data.
 */
void scene_open_still(void (*open)(const char *extra), const char *extra);
void scene_open_still_default(void); /* scene_open_still(scene_open, ""), as a fixture */

/* Each of these three sets how the scene's clock moves from now on. */
void scene_stop_clock(void);
void scene_start_clock(void); /* as the machine's clock */
/* By 5 ms each time that Redis and all daemons have answered a ping. So they never time out on each
 * other, and a stopped one stops the clock. The pings take one connection of each daemon. */
void scene_pace_clock(void);
void scene_pace_clock_without(const struct rlockd *stopped);

/* Starts another daemon on the scene's Redis, and waits until it can grant locks and receives
 * messages. The caller frees it. */
struct rlockd *scene_add_host(const char *extra);
/* Like scene_add_host(), for a test that has removed the permission to subscribe from Redis. */
struct rlockd *scene_add_host_without_subscription(const char *extra);
/* After a replacement of the scene's daemon, waits until all daemons receive messages again.
 * `redis_up` alone does not show that, because it waits at most TWIN_WAIT_MS for a subscription. */
void scene_await_subscriptions(int n_daemons);

/* Ends all clients, including the one of scene_stat(). */
void scene_close_clients(void);
/* Ends all clients, and stops the daemon, which must exit with 0. Also a fixture. */
void scene_close(void);

struct client *scene_client(void); /* connected to the daemon */
/* The same as another user: see other_user.h. */
struct client *scene_client_as(uid_t uid);
int64_t scene_stat(const char *name); /* asked over a connection of its own */
/* How many calls for locks Redis got. Unlike probe_script_calls(), it leaves out the roll calls,
 * which may come at any time. */
int64_t scene_lock_calls(void);
void scene_stop_redis(void); /* sends SIGSTOP, and waits until the process is stopped */
void scene_continue_redis(void);

enum { SCENE_SOCKETS_MAX = 4096 };
/* Stores the inodes of the daemon's sockets, and returns their number. Its other descriptors come
 * and go at any time, because threads read the command lines of clients. */
int scene_list_sockets(ino_t ret[SCENE_SOCKETS_MAX]);

/* A test case with one fixture and enough time. */
TCase *scene_case(Suite *suite, const char *name, void (*open)(void));
