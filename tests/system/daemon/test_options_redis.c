/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of each option of [redis], except `mode`. See effect.h.
 */

#include "tests/lib/fixtures/effect.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_options_redis_suite(void);

enum { HALF_MINUTE_MS = 30000, HOUR_MS = 3600000 };

#define THROUGH_PROXY "[redis]\nurl = unix://$PROXY"
#define ABSENT_REDIS "[redis]\nurl = unix://$DIR/absent"

/* --- which server, and as which user ---------------------------------------------------------- */

static void listen_on_port(void)
{
    skip_unless_redis(scene.probe, 700);
    (void)probe_do(scene.probe, "CONFIG SET bind 127.0.0.1");
    (void)probe_do(scene.probe, "CONFIG SET port %s", effect_reserve_port("PORT"));
}

static void add_user(void)
{
    probe_set_user(scene.probe, "one on >right ~* &* +@all");
    effect_write_file("right", "right");
    effect_write_file("wrong", "wrong");
}

static void add_user_and_port(void)
{
    listen_on_port();
    add_user();
}

/* The daemon reads the file again for each connection, without a reload. */
static bool follows_new_password(void)
{
    (void)probe_do(scene.probe, "ACL SETUSER one resetpass >%s", effect_key());
    effect_write_file("right", effect_key());
    return effect_reconnects();
}

static bool uses_database_5(void)
{
    (void)probe_do(scene.probe, "CLIENT KILL TYPE normal");
    (void)client_lock(scene_client(), effect_key());
    (void)probe_do(scene.probe, "SELECT 5");
    return probe_has(scene.probe, effect_key());
}

static bool doctor_names_database_5(void)
{
    AWAIT(effect_stat("redis_up") == 1);
    const json_t *doctor = client_query(scene_client(), "doctor");
    return member_int(json_object_get(doctor, "server"), "database") == 5;
}

static void let_redis_evict(void)
{
    (void)probe_do(scene.probe, "CONFIG SET maxmemory-policy allkeys-lru");
    (void)probe_do(scene.probe, "CONFIG SET maxmemory 1gb");
}

/* --- timeouts --------------------------------------------------------------------------------- */

static void start_proxy(void)
{
    scene.proxy =
        proxy_start(scratch_path(scene.proxy_path, "proxy.sock"), redis_server_socket(scene.redis));
    setenv("PROXY", scene.proxy_path, 1);
}

/* Whether the daemon stops waiting for Redis within half a minute, and replies to the request. */
static bool gives_up(struct client *client, const char *method, const char *key)
{
    proxy_hold_requests(scene.proxy, true);
    (void)client_ask(client, method, "{'key':'%s'}", key);
    client_expect_nothing(client);
    AWAIT(proxy_held_requests(scene.proxy) > 0);
    scene_pass_ms(HALF_MINUTE_MS);
    bool has_given_up = effect_has_message(client);
    proxy_hold_requests(scene.proxy, false);
    return has_given_up;
}

static struct client *lock_for_an_hour(void)
{
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'key':'%s','ttl_ms':%d}", effect_key(), HOUR_MS);
    return client;
}

static bool attempt_times_out(void)
{
    return gives_up(lock_for_an_hour(), "try_lock", "another");
}

static bool unlock_times_out(void)
{
    return gives_up(lock_for_an_hour(), "unlock", effect_key());
}

/* The timers of a connection do not follow the test's clock. So both values are short, and the
 * error says which one has ended the connection. */
static bool is_told_of_silence(struct client *client, bool *ret_is_150_ms)
{
    (void)client_ask(client, "lock", "{'key':'%s','fail_fast':true,'attempt_timeout_ms':%d}",
                     effect_key(), HOUR_MS);
    const json_t *error = json_object_get(client_message(client), "error");
    const char *text = member_text(json_object_get(error, "data"), "last_error");
    *ret_is_150_ms = strstr(text, "within 150 ms") != NULL;
    return strstr(text, "no answer from Redis within") != NULL;
}

static bool silence_ends_after_150_ms(bool is_connecting)
{
    struct client *client = scene_client();
    bool is_150_ms;
    (void)client_call(client, "lock", "{'key':'%s/connected','ttl_ms':%d}", effect_key(), HOUR_MS);
    proxy_hold_replies(scene.proxy, true);
    if (is_connecting) {
        proxy_cut(scene.proxy);
    }
    AWAIT(is_told_of_silence(client, &is_150_ms));
    proxy_hold_replies(scene.proxy, false);
    AWAIT(client_stat(client, "redis_up") == 1);
    return is_150_ms;
}

static bool connection_times_out(void)
{
    return silence_ends_after_150_ms(/* is_connecting= */ false);
}

static bool connecting_times_out(void)
{
    return silence_ends_after_150_ms(/* is_connecting= */ true);
}

/* --- pauses ----------------------------------------------------------------------------------- */

static bool fails_again(int times)
{
    struct client *client = scene_client();
    int64_t n_failures = client_stat(client, "redis_failures");
    return EFFECT_HAPPENS(client_stat(client, "redis_failures") >= n_failures + times);
}

/* A pause that began before the reload can explain one failure. */
static bool first_pause_is_short(void)
{
    return fails_again(2);
}

/* Pauses that double from 1 ms on allow fewer failures in an hour. */
static bool pauses_stay_short(void)
{
    return fails_again(25);
}

/* The daemon's entry in the list of hosts says how long the others wait for it. */
static bool is_listed_with_77_s(const char *instance)
{
    static const char script[] =
        "local until_ms = tonumber(redis.call('ZSCORE', KEYS[1], ARGV[1]) or 0) "
        "return until_ms > redis.call('TIME')[1] * 1000";
    char entry[64];
    (void)snprintf(entry, sizeof(entry), "%s 77000", instance);
    return probe_do(scene.probe, "EVAL %s 1 rlockd:hosts %s", script, entry) == 1;
}

static bool others_wait_77_s(void)
{
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'key':'before','ttl_ms':10000}");
    (void)client_call(client, "unlock", "{'key':'before'}");
    (void)probe_do(scene.probe, "PING");
    scene_pass_ms(HOUR_MS); /* ends the entries of earlier steps */
    (void)client_call(client, "lock", "{'key':'%s','ttl_ms':10000}", effect_key());
    const char *instance = member_text(client_query(client, "hello"), "instance");
    return EFFECT_HAPPENS(is_listed_with_77_s(instance));
}

/* --- replicas, of which this Redis has none --------------------------------------------------- */

/* The least rights of the daemon do not include WAIT. */
static void allow_wait(void)
{
    probe_set_user(scene.probe, "default +wait");
}

static bool misses_replicas(void)
{
    struct client *client = scene_client();
    AWAIT(client_stat(client, "redis_up") == 1);
    (void)client_ask(client, "try_lock", "{'key':'%s'}", effect_key());
    return strcmp(effect_read_reason(client), "unavailable") == 0;
}

/* The daemon can repeat the previous step's WAIT until the reload, so that WAIT is ended here. */
static bool stops_waiting_for_replicas(void)
{
    struct client *client = scene_client();
    idle_await();
    (void)probe_do(scene.probe, "CLIENT KILL TYPE normal");
    idle_await();
    AWAIT(client_stat(client, "redis_up") == 1);
    (void)client_ask(client, "try_lock", "{'key':'%s'}", effect_key());
    return effect_gets_reply(client);
}

static const struct effect_row rows[] = {
    /* Another server or database needs a restart, and so do the other changes of that reload. */
    {"redis.url", "unix://$REDIS", "unix://$DIR/absent", effect_reconnects, .needs_restart = true},
    {"redis.url", "redis://127.0.0.1:$PORT", "unix://$DIR/absent", effect_reconnects,
     .prepare = listen_on_port, .needs_restart = true},
    {"redis.url", "unix://$REDIS?db=5", "unix://$REDIS", uses_database_5, .needs_restart = true},
    {"redis.url", "unix://$REDIS?db=5", "unix://$REDIS", doctor_names_database_5,
     .needs_restart = true},
    {"redis.url", "unix://$PROXY?db=5\ntimeout = 20s", "unix://$PROXY", attempt_times_out,
     .prepare = start_proxy, .needs_restart = true},
    {"redis.url", "redis://one:right@127.0.0.1:$PORT", "redis://one:wrong@127.0.0.1:$PORT",
     effect_reconnects, .prepare = add_user_and_port},
    {"redis.username", "one", "unknown", effect_reconnects, "[redis]\npassword_file = $DIR/right",
     .prepare = add_user},
    {"redis.password_file", "$DIR/right", "$DIR/wrong", effect_reconnects,
     "[redis]\nusername = one", .prepare = add_user},
    {"redis.password_file", "$DIR/right", "$DIR/wrong", follows_new_password,
     "[redis]\nusername = one", .prepare = add_user},
    {"redis.timeout", "20s", "1m", attempt_times_out, THROUGH_PROXY, .prepare = start_proxy},
    {"redis.timeout", "20s", "1m", unlock_times_out, THROUGH_PROXY, .prepare = start_proxy},
    {"redis.timeout", "150ms", "200ms", connection_times_out, THROUGH_PROXY,
     .prepare = start_proxy},
    {"redis.connect_timeout", "150ms", "200ms", connecting_times_out, THROUGH_PROXY,
     .prepare = start_proxy},
    {"redis.reconnect_min", "1ms", "1m\nreconnect_max = 1h", first_pause_is_short,
     .base = ABSENT_REDIS},
    {"redis.reconnect_max", "1ms", "1h", pauses_stay_short, .base = ABSENT_REDIS},
    {"redis.strict", "no", "yes", effect_reconnects, .prepare = let_redis_evict},
    {"redis.failover_pause", "77s", "55s", .is_there = others_wait_77_s},
    /* With failover_pause = auto, the pause begins as the ttl, and only longer locks raise it. */
    {"lease.ttl", "77s", "55s", .is_there = others_wait_77_s},
    {"redis.replicas", "1", "0", misses_replicas, "[redis]\nreplica_timeout = 1ms",
     .prepare = allow_wait},
    {"redis.replicas", "all", "0", misses_replicas, "[redis]\nreplica_timeout = 1ms",
     .prepare = allow_wait},
    {"redis.replica_timeout", "1ms", "1m", stops_waiting_for_replicas, "[redis]\nreplicas = 1",
     .prepare = allow_wait},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
}
END_TEST

Suite *test_options_redis_suite(void)
{
    Suite *suite = suite_create("system: options redis");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
