/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts Redis, the proxy and the daemon, and stops them in order. So each test also shows that the
 * daemon can stop cleanly after it.
 */

#include "tests/lib/scene.h"

#include "tests/lib/fault_page.h"
#include "tests/lib/other_user.h"

#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SCENE_HOSTS_MAX = 8, SCENE_STEP_MS = 5 };

struct scene scene;

static struct client *scene_watcher;

static char scene_host_paths[SCENE_HOSTS_MAX][SCRATCH_PATH_CAP]; /* sockets of added hosts */
static int scene_n_hosts;
static pid_t scene_pacer; /* the process that moves a paced clock; 0: none */

static void scene_start_redis(void)
{
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}

static void scene_start_daemon(const char *redis_socket, const char *extra)
{
    scene.rlockd = rlockd_start(redis_socket, extra);
    AWAIT(scene_stat("redis_up") == 1);
}

void scene_open(const char *extra)
{
    scene_start_redis();
    scene_start_daemon(redis_server_socket(scene.redis), extra);
}

struct fault_page *scene_open_on_older_kernel(const char *call, const char *extra)
{
    struct fault_page *page;
    scene_start_redis();
    page = preload_begin("fault", FAULT_PAGE_VARIABLE, sizeof(*page));
    strcpy(page->only, call);
    page->at = 1;
    page->times = INT_MAX - 1;
    page->kind = FAULT_CALL;
    scene_start_daemon(redis_server_socket(scene.redis), extra);
    preload_end(FAULT_PAGE_VARIABLE);
    return page;
}

void scene_open_with_proxy(const char *extra)
{
    scene_start_redis();
    scene.proxy =
        proxy_start(scratch_path(scene.proxy_path, "proxy.sock"), redis_server_socket(scene.redis));
    scene_start_daemon(scene.proxy_path, extra);
}

void scene_open_with_clock(void (*open)(const char *extra), const char *extra)
{
    scene.clock = shifted_clock_begin();
    open(extra);
    shifted_clock_end();
}

/* Valkey 9.1 reads the wall clock once in a millisecond, so it sees the jump only after that time.
 * There is no event to wait for: the server may be stopped. */
void scene_pass_ms(int64_t ms)
{
    scene.clock->realtime_ms += ms;
    scene.clock->boottime_ms += ms;
    (void)nanosleep(&(struct timespec){.tv_nsec = 1100000}, NULL);
}

int64_t scene_now_ms(void)
{
    return shifted_clock_now_ms(scene.clock);
}

void scene_open_still(void (*open)(const char *extra), const char *extra)
{
    scene.clock = shifted_clock_begin();
    scene_stop_clock();
    /* Gaps between leases depend on the clock's phase (core/turns/handoff.c), so it is always the
     * same. */
    scene.clock->boottime_ms -= scene_now_ms() % 1000;
    open(extra);
    scene.clock->realtime_ms++; /* the daemon's start was a recovery, too */
}

void scene_open_still_default(void)
{
    scene_open_still(scene_open, "");
}

static void scene_end_pacer(void)
{
    if (scene_pacer != 0) {
        ck_assert_int_eq(kill(scene_pacer, SIGKILL), 0);
        ck_assert_int_eq(waitpid(scene_pacer, NULL, 0), scene_pacer);
        scene_pacer = 0;
    }
}

void scene_stop_clock(void)
{
    scene_end_pacer();
    shifted_clock_stop(scene.clock);
}

void scene_start_clock(void)
{
    scene_end_pacer();
    shifted_clock_start(scene.clock);
}

/* Waits for the server's reply, unless it does not run. `*fd` is the connection, or -1. */
static void scene_ping(int *fd, const char *path, const char *ping)
{
    char reply[256];
    if (*fd < 0) {
        *fd = client_connect(path);
    }
    if (*fd >= 0 &&
        (send(*fd, ping, strlen(ping), MSG_NOSIGNAL) < 0 || read(*fd, reply, sizeof(reply)) <= 0)) {
        close(*fd);
        *fd = -1;
    }
}

static _Noreturn void scene_run_pacer(const char *skipped_path)
{
    static const char ping[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}\n";
    int redis_fd = -1, daemon_fd = -1, host_fds[SCENE_HOSTS_MAX];
    memset(host_fds, -1, sizeof(host_fds));
    closefrom(STDERR_FILENO + 1); /* copies would keep the test's connections open */
    for (;;) {
        scene_ping(&redis_fd, redis_server_socket(scene.redis), "PING\r\n");
        if (strcmp(scene.rlockd->socket_path, skipped_path) != 0) {
            scene_ping(&daemon_fd, scene.rlockd->socket_path, ping);
        }
        for (int i = 0; i < scene_n_hosts; i++) {
            if (strcmp(scene_host_paths[i], skipped_path) != 0) {
                scene_ping(&host_fds[i], scene_host_paths[i], ping);
            }
        }
        (void)poll(NULL, 0, SCENE_STEP_MS - 1); /* scene_pass_ms() sleeps, too */
        scene_pass_ms(SCENE_STEP_MS);
    }
}

void scene_pace_clock_without(const struct rlockd *stopped)
{
    scene_stop_clock();
    scene_pacer = scratch_fork();
    if (scene_pacer == 0) {
        scene_run_pacer(stopped != NULL ? stopped->socket_path : "");
    }
}

void scene_pace_clock(void)
{
    scene_pace_clock_without(NULL);
}

static bool scene_is_subscribed(struct client *client)
{
    const char *instance = member_text(client_call(client, "hello", "{}"), "instance");
    return probe_do(scene.probe, "EVAL %s 0 rlockd:%s",
                    "return #redis.call('PUBSUB', 'CHANNELS', ARGV[1])", instance) == 1;
}

struct rlockd *scene_add_host_without_subscription(const char *extra)
{
    struct rlockd *host = rlockd_start(redis_server_socket(scene.redis), extra);
    struct client *client = client_open(host->socket_path);
    ck_assert_int_lt(scene_n_hosts, SCENE_HOSTS_MAX);
    strcpy(scene_host_paths[scene_n_hosts++], host->socket_path);
    if (scene_pacer != 0) {
        scene_pace_clock();
    }
    AWAIT(client_stat(client, "redis_up") == 1 && client_stat(client, "stalled") == 0);
    client_close(client);
    return host;
}

struct rlockd *scene_add_host(const char *extra)
{
    struct rlockd *host = scene_add_host_without_subscription(extra);
    struct client *client = client_open(host->socket_path);
    AWAIT(scene_is_subscribed(client));
    client_close(client);
    return host;
}

void scene_await_subscriptions(int n_daemons)
{
    /* Once the new daemon is connected, Redis has dropped the subscription of its predecessor. */
    AWAIT(scene_stat("redis_up") == 1);
    AWAIT(probe_n_listening(scene.probe) == n_daemons);
}

void scene_open_default(void)
{
    scene_open("");
}

void scene_open_without_sessions(void)
{
    scene_open("[session]\ngrace_max = 0\n");
}

void scene_close_clients(void)
{
    client_close_all();
    scene_watcher = NULL;
}

void scene_close(void)
{
    if (scene.clock != NULL) {
        scene_start_clock(); /* the last releases can take time */
    }
    scene_n_hosts = 0;
    scene_close_clients();
    if (scene.rlockd->pid) {
        rlockd_signal(scene.rlockd, SIGTERM);
        ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    }
    rlockd_free(scene.rlockd);
    if (scene.proxy) {
        proxy_stop(scene.proxy);
        scene.proxy = NULL;
    }
    probe_close(scene.probe);
    redis_server_stop(scene.redis);
}

struct client *scene_client(void)
{
    return client_open(scene.rlockd->socket_path);
}

struct client *scene_client_as(uid_t uid)
{
    struct client *client;
    other_user_let_in(scene.rlockd->socket_path);
    other_user_become(uid);
    client = scene_client();
    other_user_return();
    return client;
}

int64_t scene_stat(const char *name)
{
    if (!scene_watcher) {
        scene_watcher = scene_client();
    }
    return client_stat(scene_watcher, name);
}

int64_t scene_lock_calls(void)
{
    return scene_stat("attempts") + scene_stat("renewals") + scene_stat("releases");
}

void scene_stop_redis(void)
{
    int status;
    ck_assert_int_eq(kill(redis_server_pid(scene.redis), SIGSTOP), 0);
    ck_assert_int_eq(waitpid(redis_server_pid(scene.redis), &status, WUNTRACED),
                     redis_server_pid(scene.redis));
    ck_assert(WIFSTOPPED(status));
}

void scene_continue_redis(void)
{
    ck_assert_int_eq(kill(redis_server_pid(scene.redis), SIGCONT), 0);
}

int scene_list_sockets(ino_t ret[SCENE_SOCKETS_MAX])
{
    char pattern[64];
    glob_t fds;
    int n_sockets = 0;
    (void)snprintf(pattern, sizeof(pattern), "/proc/%d/fd/*", (int)scene.rlockd->pid);
    ck_assert_int_eq(glob(pattern, GLOB_NOSORT, NULL, &fds), 0);
    ck_assert_uint_le(fds.gl_pathc, SCENE_SOCKETS_MAX);
    for (size_t i = 0; i < fds.gl_pathc; i++) {
        struct stat st;
        if (stat(fds.gl_pathv[i], &st) == 0 && S_ISSOCK(st.st_mode)) {
            ret[n_sockets++] = st.st_ino;
        }
    }
    globfree(&fds);
    return n_sockets;
}

TCase *scene_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, scene_close);
    suite_add_tcase(suite, tcase);
    return tcase;
}
