/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of `mode` in [redis], of each option of [sentinel], and of [tls] on the
 * connections to a Sentinel. See effect.h.
 *
 * One Sentinel watches two masters: the scene's Redis as "one", and a second Redis as "other".
 */

#include "tests/lib/fixtures/effect.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/real/redis_program.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_options_sentinel_suite(void);

enum { HOUR_S = 3600 };

#define VIA_SENTINEL "[redis]\nmode = sentinel\nurl = redis://127.0.0.1:$SENTINEL\n"
#define TO_ONE VIA_SENTINEL "[sentinel]\nmaster = one\n"
#define OVER_TLS                                                         \
    "[redis]\nmode = sentinel\nurl = rediss://127.0.0.1:$SENTINEL_TLS\n" \
    "[sentinel]\nmaster = one\n[tls]\nca_file = $CA"

static struct redis_server *other_master;
static char sentinel_conf_path[SCRATCH_PATH_CAP], sentinel_socket_path[SCRATCH_PATH_CAP];
static pid_t sentinel_pid; /* 0: it does not run */
static struct redisContext *sentinel_probe;

static struct redis_server *start_master(const char *port_variable)
{
    struct redis_server *master = redis_server_start("--bind", "127.0.0.1", "--port",
                                                     effect_reserve_port(port_variable), NULL);
    redis_server_mark_used(master);
    return master;
}

static void write_sentinel_conf(void)
{
    struct certificate certificate;
    struct authority *authority = authority_new();
    authority_issue(authority, "DNS:redis.example.net", HOUR_S, &certificate);
    setenv("CA", authority_path(authority), 1);
    authority_free(authority);

    FILE *conf = fopen(sentinel_conf_path, "we");
    ck_assert_ptr_nonnull(conf);
    (void)fprintf(conf, "bind 127.0.0.1\nport %s\nunixsocket %s\ndir %s\nlogfile sentinel.log\n",
                  effect_reserve_port("SENTINEL"), sentinel_socket_path, scratch_dir());
    (void)fprintf(conf, "tls-port %s\ntls-auth-clients no\ntls-cert-file %s\ntls-key-file %s\n",
                  effect_reserve_port("SENTINEL_TLS"), certificate.cert_path, certificate.key_path);
    (void)fprintf(conf, "sentinel monitor one 127.0.0.1 %s 1\n", getenv("ONE"));
    (void)fprintf(conf, "sentinel monitor other 127.0.0.1 %s 1\n", getenv("OTHER"));
    ck_assert_int_eq(fclose(conf), 0);
}

static void prepare_sentinel(void)
{
    probe_close(scene.probe);
    redis_server_stop(scene.redis);
    scene.redis = start_master("ONE");
    scene.probe = probe_open(redis_server_socket(scene.redis));
    other_master = start_master("OTHER");
    scratch_path(sentinel_conf_path, "sentinel.conf");
    scratch_path(sentinel_socket_path, "sentinel.sock");
    write_sentinel_conf();
}

static void spawn_sentinel(void)
{
    sentinel_pid = scratch_fork();
    if (sentinel_pid == 0) {
        execlp(redis_program(), redis_program(), sentinel_conf_path, "--sentinel", (char *)NULL);
        _exit(127);
    }
    AWAIT(client_can_connect(sentinel_socket_path));
    sentinel_probe = probe_open(sentinel_socket_path);
}

static void start_sentinel(void)
{
    prepare_sentinel();
    spawn_sentinel();
}

static void stop_sentinel(void)
{
    if (sentinel_pid != 0) {
        probe_close(sentinel_probe);
        idle_kill(sentinel_pid, SIGKILL);
        int status;
        ck_assert_int_eq(waitpid(sentinel_pid, &status, 0), sentinel_pid);
        ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
        sentinel_pid = 0;
    }
    redis_server_stop(other_master);
}

static void prepare_passwords(void)
{
    skip_unless_redis(scene.probe, 602); /* for users of Sentinels */
    prepare_sentinel();
    effect_write_file("right", "right");
    effect_write_file("wrong", "wrong");
}

static void spawn_sentinel_with_user(void)
{
    spawn_sentinel();
    probe_set_user(sentinel_probe, "one on >right +@all &*");
    probe_set_user(sentinel_probe, "default >unknown");
}

static void start_sentinel_with_user(void)
{
    prepare_passwords();
    spawn_sentinel_with_user();
}

static bool locks_in_master_one(void)
{
    (void)client_lock(scene_client(), effect_key());
    return probe_has(scene.probe, effect_key());
}

static bool sentinel_has_subscriber(void)
{
    redisReply *list = redisCommand(sentinel_probe, "CLIENT LIST TYPE pubsub");
    ck_assert(list != NULL && list->type == REDIS_REPLY_STRING);
    bool has_subscriber = list->len > 0;
    freeReplyObject(list);
    return has_subscriber;
}

/* Ends the daemon's subscription at the Sentinel. Returns whether it subscribes again. */
static bool resubscribes(void)
{
    (void)probe_do(sentinel_probe, "CLIENT KILL TYPE pubsub");
    return EFFECT_HAPPENS(sentinel_has_subscriber());
}

/* The daemon reads the file again for each connection, without a reload. */
static bool follows_new_password(void)
{
    (void)probe_do(sentinel_probe, "ACL SETUSER one resetpass >%s", effect_key());
    effect_write_file("right", effect_key());
    return resubscribes();
}

/* The file is unusable before the Sentinel has started, so the daemon needs its first copy. */
static bool remembers_password(void)
{
    effect_write_file("right", "");
    if (sentinel_pid == 0) {
        spawn_sentinel_with_user();
    }
    bool is_subscribed = resubscribes();
    effect_write_file("right", "right");
    return is_subscribed;
}

static const struct effect_row rows[] = {
    {"redis.mode", "sentinel\nurl = redis://127.0.0.1:$SENTINEL\n[sentinel]\nmaster = one",
     "single\nurl = redis://127.0.0.1:$OTHER", locks_in_master_one, .prepare = start_sentinel},
    {"sentinel.master", "one", "other", locks_in_master_one, VIA_SENTINEL,
     .prepare = start_sentinel},
    {"sentinel.username", "one", "unknown", resubscribes, TO_ONE "password_file = $DIR/right",
     .prepare = start_sentinel_with_user},
    {"sentinel.password_file", "$DIR/right", "$DIR/wrong", resubscribes, TO_ONE "username = one",
     .prepare = start_sentinel_with_user},
    {"sentinel.password_file", "$DIR/right", "$DIR/wrong", follows_new_password,
     TO_ONE "username = one", .prepare = start_sentinel_with_user},
    {"sentinel.password_file", "$DIR/right", "$DIR/wrong", remembers_password,
     TO_ONE "username = one", .prepare = prepare_passwords},
    {"tls.server_name", "redis.example.net", "other.example.net", resubscribes, OVER_TLS,
     .prepare = start_sentinel},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
    stop_sentinel();
}
END_TEST

Suite *test_options_sentinel_suite(void)
{
    Suite *suite = suite_create("system: options sentinel");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
