/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which master the daemon believes in, with three Sentinels that answer as the test wants.
 */

#include "daemon/base/log.h"
#include "daemon/redis/topology/sentinel.h"
#include "tests/lib/await.h"
#include "tests/lib/fake/fake_redis.h"
#include "tests/lib/fake/own_clock.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_votes_suite(void);

enum { N_FAKES = 3 };

static struct world {
    uv_loop_t loop;
    uv_timer_t guard;
    struct fake {
        struct fake_redis *redis;
        const char *reply; /* NULL: none */
        struct fake_client *listener;
        int n_asked;
        const char *count_reply; /* to SENTINEL MASTER; NULL: an empty list */
        int n_asked_for_count;
        const char *quorum_reply; /* to SENTINEL CKQUORUM; NULL: all Sentinels are usable */
    } fakes[N_FAKES];
    struct sentinel *sentinel;
    char told[512]; /* the master, or why there is none */
    int n_told;
} world;

#define UNTIL(condition)                        \
    while (!(condition)) {                      \
        (void)uv_run(&world.loop, UV_RUN_ONCE); \
    }

#define MASTER_A "*2\r\n$7\r\n1.1.1.1\r\n$4\r\n6379\r\n"
#define MASTER_B "*2\r\n$7\r\n2.2.2.2\r\n$4\r\n6380\r\n"
#define NO_SUCH_NAME "*-1\r\n"

static void on_guard(uv_timer_t *timer)
{
    (void)timer;
    ck_abort_msg("the loop waits for something that never comes; told last: %s", world.told);
}

static bool on_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    struct fake *fake = ctx;
    if (strcmp(argv[0], "SUBSCRIBE") == 0) {
        ck_assert_str_eq(argv[1], "+switch-master");
        fake->listener = client;
    }
    if (strcmp(argv[0], "SENTINEL") != 0) {
        ck_assert_str_ne(argv[0], "ROLE"); /* it has another */
        return false;
    }
    ck_assert_int_eq(argc, 3);
    ck_assert_str_eq(argv[2], "main");
    if (strcmp(argv[1], "master") == 0) {
        fake->n_asked_for_count++;
        fake_reply(client, fake->count_reply != NULL ? fake->count_reply : "*0\r\n");
        return true;
    }
    if (strcmp(argv[1], "ckquorum") == 0) {
        fake_reply(client, fake->quorum_reply != NULL ? fake->quorum_reply : "+OK 9 usable\r\n");
        return true;
    }
    ck_assert_str_eq(argv[1], "get-master-addr-by-name");
    fake->n_asked++;
    if (fake->reply != NULL) {
        fake_reply(client, fake->reply);
    }
    return true;
}

static void on_master(void *ctx, unsigned number, const char *host, int port, const char *text)
{
    ck_assert_uint_eq(number, 0);
    ck_assert_ptr_eq(ctx, &world);
    ck_assert((host == NULL) == (text != NULL));
    snprintf(world.told, sizeof(world.told), host != NULL ? "%s:%d" : "%s",
             host != NULL ? host : text, port);
    world.n_told++;
}

static void set_up(void)
{
    memset(&world, 0, sizeof(world));
    log_setup(LOG_LEVEL_ERROR, /* with_priority= */ false);
    uv_loop_init(&world.loop);
    uv_timer_init(&world.loop, &world.guard);
    uv_timer_start(&world.guard, on_guard, AWAIT_MS_MAX, 0);
}

/* The first replies of the Sentinels; NULL: that one is not there. */
static void open_all(const char *a, const char *b, const char *c)
{
    const char *const replies[N_FAKES] = {a, b, c};
    struct sentinel_config config = {.hosts.n = N_FAKES, .master = "main"};
    const struct sentinel_sinks sinks = {on_master, &world};
    for (int i = 0; i < N_FAKES; i++) {
        struct fake *fake = &world.fakes[i];
        fake->reply = replies[i];
        fake->redis = fake_redis_open(&world.loop, NULL, on_command, fake);
        config.hosts.list[i] = (struct host_port){"127.0.0.1", fake_redis_port(fake->redis)};
        if (replies[i] == NULL) {
            fake_redis_close(fake->redis);
            fake->redis = NULL;
        }
    }
    world.sentinel = sentinel_open(&world.loop, &config, &sinks);
}

static void tear_down(void)
{
    sentinel_close(world.sentinel);
    for (int i = 0; i < N_FAKES; i++) {
        if (world.fakes[i].redis != NULL) {
            fake_redis_close(world.fakes[i].redis);
        }
    }
    uv_close((uv_handle_t *)&world.guard, NULL);
    uv_run(&world.loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&world.loop), 0);
}

static const struct row {
    const char *replies[N_FAKES];
    const char *told;
} rows[] = {
    {{MASTER_A, MASTER_A, MASTER_A}, "1.1.1.1:6379"},
    {{MASTER_B, MASTER_A, MASTER_A}, "1.1.1.1:6379"},
    {{MASTER_A, MASTER_A, NULL}, "1.1.1.1:6379"},
    {{NO_SUCH_NAME, MASTER_B, MASTER_B}, "2.2.2.2:6380"},
    {{MASTER_A, MASTER_B, NULL}, "the Sentinels disagree on where the master is"},
    {{MASTER_A, MASTER_B, NO_SUCH_NAME}, "the Sentinels disagree on where the master is"},
    {{NO_SUCH_NAME, NO_SUCH_NAME, MASTER_A}, "the Sentinels know no master named main"},
    {{MASTER_A, NULL, NULL}, "only 1 of 3 Sentinels answer"},
    {{NULL, NULL, NULL}, "no Sentinel answers"},
};

START_TEST(a_majority_is_believed)
{
    const struct row *row = &rows[_i];
    open_all(row->replies[0], row->replies[1], row->replies[2]);
    UNTIL(world.n_told > 0);
    ck_assert_str_eq(world.told, row->told);
}
END_TEST

static const char *const rejected_replies[][2] = {
    {"-ERR no\r\n", "(ERR no)"},
    {":1\r\n", "is rejected: it is not a host and a port)"},
    {"*2\r\n$0\r\n\r\n$1\r\n1\r\n", "is rejected: the host is empty)"},
    {"*2\r\n$2\r\na\n\r\n$1\r\n1\r\n", "is rejected: the host has a byte that is not printable"},
    {"*2\r\n$1\r\na\r\n$1\r\n0\r\n", "is rejected: the port is not from 1 to 65535)"},
};

static void expect_told(const char *text)
{
    UNTIL(world.n_told > 0);
    ck_assert_msg(strstr(world.told, text) != NULL, "%s", world.told);
}

START_TEST(a_rejected_reply_is_reported_with_the_reason)
{
    open_all(NULL, MASTER_A, rejected_replies[_i][0]);
    expect_told("1 of 3 Sentinels are usable: cannot use the Sentinel at 127.0.0.1:");
    expect_told(rejected_replies[_i][1]);
}
END_TEST

/* Redis itself allows 255 bytes. `_i` is the length. */
START_TEST(a_long_name_is_used_whole_or_rejected)
{
    static char reply[512];
    char place[512];
    snprintf(reply, sizeof(reply), "*2\r\n$%d\r\nh%0*d\r\n$1\r\n7\r\n", _i, _i - 1, 0);
    snprintf(place, sizeof(place), "h%0*d:7", _i - 1, 0);
    open_all(reply, reply, reply);
    expect_told(_i <= 255 ? place : "is rejected: the host is longer than 255 bytes");
}
END_TEST

/* One Sentinel reports a failover: the daemon asks them all, and does nothing else. */
START_TEST(another_master_needs_a_majority_too)
{
    static const char message[] = "*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n$2\r\nhi\r\n";
    open_all(MASTER_A, MASTER_A, MASTER_A);
    UNTIL(world.fakes[0].listener != NULL && world.n_told == 1);
    int n_asked = world.fakes[2].n_asked;
    world.fakes[0].reply = MASTER_B;
    fake_reply(world.fakes[0].listener, message);
    UNTIL(world.fakes[2].n_asked > n_asked + 1);
    ck_assert_int_eq(world.n_told, 1);
    world.fakes[1].reply = MASTER_B;
    fake_reply(world.fakes[0].listener, message);
    UNTIL(world.n_told == 2);
    ck_assert_str_eq(world.told, "2.2.2.2:6380");
}
END_TEST

/* The master may have been replaced unnoticed. */
START_TEST(without_a_majority_the_master_is_left_after_a_while)
{
    uint64_t since_ms = uv_now(&world.loop);
    open_all(MASTER_A, MASTER_A, NULL);
    UNTIL(world.n_told == 1);
    world.fakes[1].reply = MASTER_B;
    UNTIL(world.n_told == 2);
    ck_assert_str_eq(world.told, "the Sentinels disagree on where the master is");
    ck_assert_uint_ge(uv_now(&world.loop) - since_ms, 3900);
    world.fakes[1].reply = MASTER_A;
    UNTIL(world.n_told == 3);
    ck_assert_str_eq(world.told, "1.1.1.1:6379");
}
END_TEST

#define OTHERS(n) "*4\r\n$4\r\nname\r\n$4\r\nmain\r\n$19\r\nnum-other-sentinels\r\n$1\r\n" n "\r\n"

/* A Sentinel that has just started knows fewer than there are. */
START_TEST(the_largest_count_of_sentinels_is_believed)
{
    world.fakes[0].count_reply = OTHERS("0");
    world.fakes[1].count_reply = OTHERS("4");
    world.fakes[2].count_reply = "-NOPERM this user has no permissions\r\n";
    open_all(MASTER_A, MASTER_A, MASTER_A);
    UNTIL(world.fakes[1].n_asked > 1 && world.fakes[2].n_asked > 1);
    struct sentinel_census census = sentinel_count(world.sentinel);
    ck_assert_uint_eq(census.n_named, N_FAKES);
    ck_assert_uint_eq(census.n_watching, 5);
    ck_assert(census.is_refused);
    ck_assert_int_eq(world.fakes[2].n_asked_for_count, 1);
}
END_TEST

/* --- a url that omits Sentinels --------------------------------------------------------------- */

#define NO_QUORUM(n) "-NOQUORUM " n " usable Sentinels. Not enough available Sentinels\r\n"
#define CUT_OFF "is cut off from most Sentinels"

static void set_reach(const char *count_reply, const char *quorum_reply)
{
    for (int i = 0; i < N_FAKES; i++) {
        world.fakes[i].count_reply = count_reply;
        world.fakes[i].quorum_reply = quorum_reply;
    }
}

/* Returns when the daemon has judged a new reply of each Sentinel. */
static void await_new_votes(void)
{
    for (int i = 0; i < N_FAKES; i++) {
        int n_asked = world.fakes[i].n_asked;
        while (world.fakes[i].n_asked < n_asked + 2) {
            sentinel_ask(world.sentinel);
            (void)uv_run(&world.loop, UV_RUN_ONCE);
        }
    }
}

static const struct {
    const char *count_reply, *quorum_reply, *told;
} reaches[] = {
    {OTHERS("6"), NO_QUORUM("3"), CUT_OFF},
    {OTHERS("4"), NO_QUORUM("2"), CUT_OFF},
    {OTHERS("3"), NO_QUORUM("1"), CUT_OFF},
    {OTHERS("6"), "+OK 4 usable Sentinels.\r\n", "1.1.1.1:6379"},
    /* The quorum is larger than the majority. */
    {OTHERS("4"), NO_QUORUM("4"), "1.1.1.1:6379"},
    /* All three were replaced without a reset. The missing half cannot elect a master. */
    {OTHERS("5"), NO_QUORUM("3"), "1.1.1.1:6379"},
    /* The url names all, so the daemon would hear of a failover. */
    {OTHERS("2"), NO_QUORUM("1"), "1.1.1.1:6379"},
    {OTHERS("6"), "-NOPERM this user has no permissions\r\n", "1.1.1.1:6379"},
    {OTHERS("6"), "-ERR unknown subcommand\r\n", "1.1.1.1:6379"},
};

/* The first report counts: a daemon that starts in a partition must not use the old master. */
START_TEST(a_sentinel_in_a_minority_is_ignored)
{
    set_reach(reaches[_i].count_reply, reaches[_i].quorum_reply);
    open_all(MASTER_A, MASTER_A, MASTER_A);
    expect_told(reaches[_i].told);
}
END_TEST

/* The clock stands still, so the master is left without the usual delay. When the partition ends,
 * the Sentinels reach the others before they learn of the new master. */
START_TEST(a_sentinel_is_believed_again_when_it_is_up_to_date)
{
    bool has_failed_over = _i == 1;
    own_clock_stop(0);
    set_reach(OTHERS("6"), NULL);
    open_all(MASTER_A, MASTER_A, MASTER_A);
    expect_told("1.1.1.1:6379");
    set_reach(OTHERS("6"), NO_QUORUM("3"));
    await_new_votes();
    expect_told(CUT_OFF);

    set_reach(OTHERS("6"), NULL);
    await_new_votes();
    own_clock_stop(10000);
    await_new_votes();
    expect_told(CUT_OFF);
    if (has_failed_over) {
        world.fakes[0].reply = world.fakes[1].reply = MASTER_B;
    } else {
        own_clock_stop(20000);
    }
    await_new_votes();
    expect_told(has_failed_over ? "2.2.2.2:6380" : "1.1.1.1:6379");
    own_clock_reset();
}
END_TEST

Suite *test_votes_suite(void)
{
    Suite *suite = suite_create("votes");
    TCase *tcase = tcase_create("votes");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, a_majority_is_believed, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_loop_test(tcase, a_rejected_reply_is_reported_with_the_reason, 0,
                        sizeof(rejected_replies) / sizeof(rejected_replies[0]));
    tcase_add_loop_test(tcase, a_long_name_is_used_whole_or_rejected, 255, 257);
    tcase_add_test(tcase, another_master_needs_a_majority_too);
    tcase_add_test(tcase, without_a_majority_the_master_is_left_after_a_while);
    tcase_add_test(tcase, the_largest_count_of_sentinels_is_believed);
    tcase_add_loop_test(tcase, a_sentinel_in_a_minority_is_ignored, 0,
                        sizeof(reaches) / sizeof(reaches[0]));
    tcase_add_loop_test(tcase, a_sentinel_is_believed_again_when_it_is_up_to_date, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
