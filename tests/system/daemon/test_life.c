/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon as a program: starts that must fail, a stale socket, a second instance, reload,
 * stop, crash.
 */

#include "tests/lib/fake/preload.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/some_url.h"

#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_life_suite(void);

static void life_expect_lost_shutdown(struct client *client)
{
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), "shutdown");
}

START_TEST(test_stop_gives_holders_time_to_unlock)
{
    struct client *tidy = scene_client(), *idle = scene_client(), *waiter = scene_client();
    int id;
    (void)client_lock(tidy, "tidy");
    (void)client_lock(idle, "idle");
    id = client_ask_lock(waiter, "tidy");
    rlockd_signal(scene.rlockd, SIGTERM);
    life_expect_lost_shutdown(tidy);
    life_expect_lost_shutdown(idle);
    client_expect_error(waiter, id, 9, "shutting_down");
    client_expect_error(waiter, client_ask(waiter, "lock", "{'key':'other'}"), 9, "shutting_down");
    client_call(tidy, "unlock", "{'key':'tidy'}");
    ck_assert(!probe_has(scene.probe, "tidy"));
    scene_pass_ms(1999); /* the other holder has 2 s */
    client_expect_nothing(idle);
    scene_pass_ms(1);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    /* A client may still believe in this lock, so it is left to expire. */
    ck_assert(probe_has(scene.probe, "idle"));
    client_expect_end(idle);
    ck_assert(!client_can_connect(scene.rlockd->socket_path));
    ck_assert_int_ne(access(scene.rlockd->socket_path, F_OK), 0);
}
END_TEST

START_TEST(test_stop_when_idle_is_at_once)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    client_call(client, "unlock", "{'key':'k'}");
    rlockd_signal(scene.rlockd, SIGINT);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

/* Redis confirms the unlock in the daemon's last turn. */
START_TEST(test_stop_sends_the_last_reply)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    rlockd_signal(scene.rlockd, SIGTERM);
    life_expect_lost_shutdown(client);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

START_TEST(test_second_stop_is_at_once)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    rlockd_signal(scene.rlockd, SIGTERM);
    life_expect_lost_shutdown(client);
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

START_TEST(test_late_signal_does_not_spoil_the_stop)
{
    (void)preload_begin("late_signals", "RLOCK_TEST_UNUSED", 1);
    struct rlockd *rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    preload_end("RLOCK_TEST_UNUSED");
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
}
END_TEST

START_TEST(test_stop_while_redis_is_down)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    scene_stop_redis();
    client_ask(client, "unlock", "{'key':'k'}");
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    scene_continue_redis();
}
END_TEST

START_TEST(test_crash_leaves_only_what_runs_out)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    rlockd_signal(scene.rlockd, SIGKILL);
    client_expect_end(client);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 128 + SIGKILL);
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), 0);
    ck_assert_int_le(probe_ttl_ms(scene.probe, "k"), RLOCKD_TTL_MS);

    rlockd_spawn(scene.rlockd, NULL); /* on the socket that was left behind */
    ck_assert(rlockd_await_ready(scene.rlockd));
    client = scene_client();
    AWAIT(client_stat(client, "redis_up") == 1);
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    client_expect_error(client, client_ask(client, "unlock", "{'key':'k'}"), 2, "not_held");
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_second_instance_does_no_harm)
{
    struct client *client = scene_client();
    struct rlockd second = *scene.rlockd;
    (void)client_lock(client, "k");
    second.pid = 0;
    rlockd_spawn(&second, NULL);
    ck_assert(!rlockd_await_ready(&second));
    ck_assert_int_ne(rlockd_wait(&second), 0);
    client_expect_nothing(client);
    client_expect_nothing(scene_client());
}
END_TEST

/* The socket was deleted, and a new daemon has its own there when the old one ends. */
START_TEST(test_old_instance_leaves_the_new_ones_socket_alone)
{
    struct rlockd other = *scene.rlockd;
    char pattern[SCRATCH_PATH_CAP + 1];
    glob_t files;
    snprintf(pattern, sizeof(pattern), "%s*", other.socket_path);
    ck_assert_int_eq(glob(pattern, 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        ck_assert_int_eq(unlink(files.gl_pathv[i]), 0); /* the socket and its lock file */
    }
    globfree(&files);
    other.pid = 0;
    rlockd_spawn(&other, NULL);
    ck_assert(rlockd_await_ready(&other));
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert(client_can_connect(other.socket_path));
    scene.rlockd->pid = other.pid; /* ended by the fixture */
}
END_TEST

START_TEST(test_socket_mode)
{
    struct stat st;
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &st), 0);
    ck_assert(S_ISSOCK(st.st_mode));
    ck_assert_int_eq(st.st_mode & 0777, 0660);
}
END_TEST

/* At no moment can other users connect, whatever the umask is. The daemon's other files are for
 * itself alone. */
START_TEST(test_socket_mode_from_the_first_moment)
{
    struct rlockd *rlockd = rlockd_prepare(redis_server_socket(scene.redis), "");
    struct stat st;
    umask(0);
    rlockd_spawn(rlockd, NULL);
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    while (stat(rlockd->socket_path, &st) != 0) {
        ck_assert_int_lt(await_now_ms(), end_ms);
    }
    ck_assert_int_eq(st.st_mode & 0777, 0660);
    ck_assert(rlockd_await_ready(rlockd));
    static const char *const others[] = {"lock", "journal"};
    for (size_t i = 0; i < 2; i++) {
        char path[SCRATCH_PATH_CAP + 16];
        (void)snprintf(path, sizeof(path), "%s.%s", rlockd->socket_path, others[i]);
        ck_assert_int_eq(stat(path, &st), 0);
        ck_assert_int_eq(st.st_mode & 0777, 0600);
    }
    rlockd_free(rlockd);
}
END_TEST

/* Variables that a service manager has set for another process. */
START_TEST(test_sockets_of_another_process)
{
    setenv("LISTEN_PID", "1", 1);
    setenv("LISTEN_FDS", "1", 1);
    struct rlockd *rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    (void)client_lock(client_open(rlockd->socket_path), "k");
    rlockd_free(rlockd);
}
END_TEST

START_TEST(test_root_is_warned)
{
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "running as root"), geteuid() == 0);
}
END_TEST

START_TEST(test_starts_without_redis)
{
    char nowhere[SCRATCH_PATH_CAP];
    struct rlockd *rlockd = rlockd_start(scratch_path(nowhere, "nowhere.sock"), "");
    struct client *client = client_open(rlockd->socket_path);
    client_expect_nothing(client);
    ck_assert_int_eq(client_stat(client, "redis_up"), 0);
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4, "unavailable");
    client_close(client);
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
}
END_TEST

/* The values that `hello` shows. */
static int64_t life_default(struct client *client, const char *name)
{
    return member_int(json_object_get(client_query(client, "hello"), "defaults"), name);
}

static bool life_has_ttl(struct client *client, int64_t ttl_ms)
{
    return life_default(client, "ttl_ms") == ttl_ms;
}

START_TEST(test_reload)
{
    struct client *client = scene_client(), *holder = scene_client();
    const char *redis = redis_server_socket(scene.redis);
    (void)client_lock(holder, "k");
    ck_assert(life_has_ttl(client, RLOCKD_TTL_MS));
    rlockd_configure(scene.rlockd, redis,
                     "[lease]\nttl = 20s\n[log]\nlevel = debug\n"
                     "[limits]\nheld_per_connection = 1\n");
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(life_has_ttl(client, 20000));
    ck_assert_int_eq(member_int(client_call(client, "lock", "{'key':'a'}"), "ttl_ms"), 20000);
    client_expect_error(client, client_ask(client, "lock", "{'key':'b'}"), 7, "limit");

    /* A file with an error changes nothing, and the log names the error. */
    rlockd_configure(scene.rlockd, redis, "[lease]\nttl = 10s\n[nonsense]\nx = 1\n");
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_has(scene.rlockd, "nonsense"));
    ck_assert(life_has_ttl(client, 20000));
    client_call(holder, "unlock", "{'key':'k'}"); /* and no lock is lost */
}
END_TEST

/* Waits for the break, and until the daemon has found its way back to a Redis. */
static void life_break_link(void)
{
    int64_t n_connects = scene_stat("redis_connects");
    /* This includes the subscribing connection, if it has not subscribed yet. */
    ck_assert_int_ge(probe_do(scene.probe, "CLIENT KILL TYPE normal SKIPME yes"), 1);
    AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
}

/* Another Redis does not have the current locks, so no reload makes the daemon use it. */
START_TEST(test_reload_keeps_the_server)
{
    struct redis_server *other = redis_server_start("--requirepass", "secret", NULL);
    struct client *client = scene_client(), *holder = scene_client();
    char secret_path[SCRATCH_PATH_CAP], extra[SCRATCH_PATH_CAP + 64];
    FILE *secret = fopen(scratch_path(secret_path, "secret"), "we");
    ck_assert_int_ge(fputs("secret\n", secret), 0);
    ck_assert_int_eq(fchmod(fileno(secret), 0600), 0);
    ck_assert_int_eq(fclose(secret), 0);
    snprintf(extra, sizeof(extra), "password_file = %s\ntimeout = 7s\n[lease]\nttl = 20s\n",
             secret_path);
    (void)client_lock(holder, "k");
    rlockd_configure(scene.rlockd, redis_server_socket(other), extra);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(life_has_ttl(client, 20000));
    ck_assert(rlockd_log_has(scene.rlockd,
                             "needs a restart: redis.url, redis.password_file, redis.timeout"));
    ck_assert_int_eq(life_default(client, "attempt_timeout_ms"), 30000); /* the whole section */
    life_break_link();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    (void)client_lock(client, "new");
    ck_assert(probe_has(scene.probe, "new"));

    /* The log names the server that is used, not the one in the last file. */
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis),
                     "[lease]\nttl = 10s\nprefix = p:\n");
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(life_has_ttl(client, 10000));
    ck_assert_int_eq(life_default(client, "attempt_timeout_ms"), 1000);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "redis.url"), 1);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "needs a restart: lease.prefix"), 1);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_count(scene.rlockd, "needs a restart: lease.prefix") == 2);
    life_break_link();
    client_call(holder, "unlock", "{'key':'k'}"); /* no lock was lost */
    ck_assert(!probe_has(scene.probe, "k"));
    redis_server_stop(other);
}
END_TEST

/* Connected clients are not affected, and new ones can connect again. The socket has the same
 * permissions as before. */
START_TEST(test_reload_puts_the_socket_back)
{
    const char *path = scene.rlockd->socket_path;
    struct client *holder = scene_client();
    struct stat before, after;
    (void)client_lock(holder, "k");
    ck_assert_int_eq(stat(path, &before), 0);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_count(scene.rlockd, "reloaded") == 1);
    ck_assert_int_eq(stat(path, &after), 0);
    ck_assert_int_eq(before.st_ino, after.st_ino); /* nothing was amiss */

    ck_assert_int_eq(unlink(path), 0);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_count(scene.rlockd, "recreated the missing socket") == 1);
    ck_assert_int_eq(stat(path, &after), 0);
    ck_assert_int_eq(before.st_mode, after.st_mode);
    struct client *other = scene_client();
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
    client_call(holder, "unlock", "{'key':'k'}");

    /* If another file is at that path, it is left alone. */
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_count(scene.rlockd, "clients cannot connect") == 1);
    ck_assert_int_eq(rmdir(path), 0);
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_count(scene.rlockd, "recreated the missing socket") == 2);
    (void)client_lock(scene_client(), "k");
}
END_TEST

/* The log names the options that a reload cannot change at once. */
START_TEST(test_reload_says_what_is_later)
{
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis),
                     "strict = yes\n[limits]\nline = 32k\n");
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_has(scene.rlockd, "reloaded"));
    ck_assert(rlockd_log_has(
        scene.rlockd,
        " reloaded: changed: redis.timeout; for new connections to Redis: redis.strict; "
        "for new clients: limits.line\n"));
    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_has(scene.rlockd, " reloaded: nothing has changed\n"));
}
END_TEST

/* Waits until the daemon has reported this to the service manager. */
static void life_await_status(const char *status)
{
    struct pollfd manager = {.fd = scene.rlockd->notify_fd, .events = POLLIN};
    char text[512] = "";
    while (strcmp(text, status) != 0) {
        ck_assert_msg(poll(&manager, 1, AWAIT_MS_MAX) == 1, "the last status is %s", text);
        ssize_t len = recv(manager.fd, text, sizeof(text) - 1, 0);
        text[len > 0 ? len : 0] = '\0';
    }
}

START_TEST(test_manager_knows_about_redis)
{
    char down[256];
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_receive_status(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    life_await_status("STATUS=holding 0 locks, 0 waiting, Redis connected");
    redis_server_kill(scene.redis);
    snprintf(down, sizeof(down),
             "STATUS=holding 0 locks, 0 waiting, Redis is down: cannot connect to Redis at %s "
             "(connection refused)",
             redis_server_socket(scene.redis));
    life_await_status(down);
    redis_server_restart(scene.redis);
    life_await_status("STATUS=holding 0 locks, 0 waiting, Redis connected");
    probe_close(scene.probe);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}
END_TEST

/* Whole configuration files, and the expected error, if there is one. */
static const struct {
    const char *text, *complaint;
} life_files[] = {
    {"", "[redis] url: is not set"},
    {"[redis]\n;url = " SOME_URL "\n", "[redis] url: is not set"},
    {"[redis]\nmode = cluster\n", "[redis] url: is not set"},
    {"[redis]\nurl =\n", "[redis] url: must name the Redis"},
    {"[redis]\nurl = \"\"\n", "[redis] url: must name the Redis"},
    {"[redis]\nurl = " SOME_URL "\n[lease]\nttl = 10s\nrenew_fraction = 4\n"
     "[lock]\nwait = forever\nretry_max = unlimited\n",
     NULL},
    {"[redis]\nurl = redis://127.0.0.1:6379/3\n", NULL},
    {"[nonsense]\nx = 1\n", "nonsense"},
    {"[lease]\ncolor = red\n", "color"},
    {"[lease]\nttl = 10s\nttl = 11s\n", "ttl"},
    {"[lease]\nttl = 1ms\n", "ttl"},
    {"[lease]\nttl = 10\n", "ttl"},
    {"[lease]\nttl = ten\n", "ttl"},
    {"[limits]\nline = 64x\n", "line"},
    {"[listen]\nmode = 0999\n", "mode"},
    {"[redis]\nurl = http://localhost/\n", "url"},
    {"[redis]\nstrict = perhaps\n", "strict"},
    {"[log]\nlevel = loud\n", "level"},
    {"just words\n", ":1"},
};

/* These words are also valid names of keys, so they do not keep the daemon from starting. */
static const struct {
    const char *keys;
    bool is_odd;
} life_keys[] = {
    {"a,b", true},
    {"a, b", true},
    {"a; b", true},
    {"@sys db/*", true},
    {"\u201ca\u201d b", true},
    {"a \\", true},
    {"a ttl=5s", true},
    {"a max_ttl 5s", true},
    {"a [max_ttl=60s]", true},
    {"a max-lock=5", true},
    {"a max_locks: 5", true},
    {"env=prod/* max_speed a@b little", false},
};

START_TEST(test_odd_keys_are_named)
{
    char text[128];
    snprintf(text, sizeof(text), "[acl]\nallow = root %s\n", life_keys[_i].keys);
    struct rlockd *rlockd = rlockd_prepare_text(text);
    some_url_add(rlockd->conf_path, text);
    rlockd_spawn(rlockd, "-t");
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    char *log = rlockd_log(rlockd);
    ck_assert_msg((strstr(log, ":2: [acl] allow: ") != NULL) == life_keys[_i].is_odd, "%s%s", text,
                  log);
    free(log);
    rlockd_free(rlockd);
}
END_TEST

START_TEST(test_config_is_checked)
{
    for (size_t i = 0; i < sizeof(life_files) / sizeof(life_files[0]); i++) {
        struct rlockd *rlockd = rlockd_prepare_text(life_files[i].text);
        bool is_good = life_files[i].complaint == NULL;
        int status;
        char *log;
        rlockd_spawn(rlockd, "-t");
        status = rlockd_wait(rlockd);
        log = rlockd_log(rlockd);
        ck_assert_msg((status == 0) == is_good, "-t ends with %d: %s%s", status, life_files[i].text,
                      log);
        if (!is_good) {
            ck_assert_msg(strstr(log, life_files[i].complaint) && strstr(log, rlockd->conf_path),
                          "complaint of: %s%s", life_files[i].text, log);
            rlockd_spawn(rlockd, NULL);
            ck_assert(!rlockd_await_ready(rlockd));
            ck_assert_int_ne(rlockd_wait(rlockd), 0);
        }
        free(log);
        rlockd_free(rlockd);
    }
}
END_TEST

START_TEST(test_config_must_be_there)
{
    struct rlockd *rlockd = rlockd_prepare_text("");
    ck_assert_int_eq(unlink(rlockd->conf_path), 0);
    rlockd_spawn(rlockd, NULL);
    ck_assert(!rlockd_await_ready(rlockd));
    ck_assert_int_ne(rlockd_wait(rlockd), 0);
    ck_assert(rlockd_log_has(rlockd, rlockd->conf_path));
    rlockd_free(rlockd);
}
END_TEST

START_TEST(test_secrets_stay_secret)
{
    struct client *client = scene_client();
    char *value;
    client_call(client, "lock", "{'key':'k','note':'n'}");
    value = probe_get(scene.probe, "k");
    value[36] = '\0'; /* the part that is the lock's own */
    client_ask(client, "inspect", "{'key':'k'}");
    ck_assert_ptr_null(strstr(client_line(client), value));
    client_ask(client, "list", "{}");
    ck_assert_ptr_null(strstr(client_line(client), value));
    ck_assert(!rlockd_log_has(scene.rlockd, value));
    free(value);
}
END_TEST

static void life_open_with_timeout(void)
{
    scene_open("timeout = 30s\n");
}

Suite *test_life_suite(void)
{
    Suite *suite = suite_create("system: life");
    TCase *tcase = scene_case(suite, "life", scene_open_default);
    tcase_add_test(tcase, test_late_signal_does_not_spoil_the_stop);
    tcase_add_test(tcase, test_stop_while_redis_is_down);
    tcase_add_test(tcase, test_crash_leaves_only_what_runs_out);
    tcase_add_test(tcase, test_second_instance_does_no_harm);
    tcase_add_test(tcase, test_old_instance_leaves_the_new_ones_socket_alone);
    tcase_add_test(tcase, test_socket_mode);
    tcase_add_test(tcase, test_socket_mode_from_the_first_moment);
    tcase_add_test(tcase, test_sockets_of_another_process);
    tcase_add_test(tcase, test_root_is_warned);
    tcase_add_test(tcase, test_starts_without_redis);
    tcase_add_test(tcase, test_reload);
    tcase_add_test(tcase, test_reload_puts_the_socket_back);
    tcase_add_test(tcase, test_manager_knows_about_redis);
    tcase_add_test(tcase, test_config_is_checked);
    tcase_add_loop_test(tcase, test_odd_keys_are_named, 0,
                        (int)(sizeof(life_keys) / sizeof(life_keys[0])));
    tcase_add_test(tcase, test_config_must_be_there);
    tcase_add_test(tcase, test_secrets_stay_secret);
    tcase = scene_case(suite, "stop", scene_open_still_default);
    tcase_add_test(tcase, test_stop_gives_holders_time_to_unlock);
    tcase_add_test(tcase, test_stop_when_idle_is_at_once);
    tcase_add_test(tcase, test_stop_sends_the_last_reply);
    tcase_add_test(tcase, test_second_stop_is_at_once);
    tcase = scene_case(suite, "reload of [redis]", life_open_with_timeout);
    tcase_add_test(tcase, test_reload_keeps_the_server);
    tcase_add_test(tcase, test_reload_says_what_is_later);
    return suite;
}
