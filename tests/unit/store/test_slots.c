/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the daemon learns the masters and slots of a cluster, from nodes that answer as the
 * test wants. A node is written as a letter, which stands for its id and for its address.
 *
 *     "0-99 a, 100-16383 b"    the slots
 *     "0=a 1=b slots"          told: where masters are, which may be "-", and that slots have moved
 *
 * The letter S stands for the second fake node, at its own address.
 */

#include "daemon/base/buf.h"
#include "daemon/base/log.h"
#include "daemon/redis/connection/link_config.h"
#include "daemon/redis/connection/password.h"
#include "daemon/redis/topology/cluster.h"
#include "tests/lib/await.h"
#include "tests/lib/fake/fake_redis.h"
#include "tests/lib/fake/own_clock.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_slots_suite(void);

enum { N_FAKES = 2 };

static struct world {
    uv_loop_t loop;
    uv_timer_t guard;
    struct fake {
        struct fake_redis *redis;
        const char *info, *slots;
        struct fake_client *client; /* that asked last */
        int n_slots_asked;
    } fakes[N_FAKES];
    struct password password;
    struct cluster *cluster;
    struct buf told;
} world;

#define UNTIL(condition)                        \
    while (!(condition)) {                      \
        (void)uv_run(&world.loop, UV_RUN_ONCE); \
    }

#define ALL_WELL "cluster_state:ok\r\ncluster_current_epoch:7\r\n"

/* --- the nodes -------------------------------------------------------------------------------- */

/* Two letters: the second one is the address that the node reports; "0" for nothing, "-" for "",
 * "?" for "?" with an address behind it. */
static void print_node(struct buf *out, const char *name)
{
    char host = name[1] != '\0' ? name[1] : name[0];
    int port = host == 'S' ? fake_redis_port(world.fakes[1].redis) : 6379;
    if (host == 'S') {
        buf_printf(out, "*4\r\n$9\r\n127.0.0.1\r\n");
    } else if (host == '0') {
        buf_printf(out, "*4\r\n$-1\r\n");
    } else if (host == '-') {
        buf_printf(out, "*4\r\n$0\r\n\r\n");
    } else {
        buf_printf(out, "*4\r\n$1\r\n%c\r\n", host);
    }
    buf_printf(out, ":%d\r\n$1\r\n%c\r\n%s", port, name[0],
               host == '?' ? "*4\r\n$1\r\nx\r\n$1\r\ny\r\n$2\r\nip\r\n$4\r\n10.9\r\n" : "*0\r\n");
}

static void reply_slots(struct fake_client *client, const char *text)
{
    struct buf out, all;
    char name[3];
    int first, last, len, n_ranges = 0;
    buf_init(&out);
    buf_init(&all);
    while (sscanf(text, " %d-%d %2[^, ]%n", &first, &last, name, &len) == 3) {
        buf_printf(&out, "*4\r\n:%d\r\n:%d\r\n", first, last);
        print_node(&out, name);
        print_node(&out, "r"); /* a replica */
        text += len + (text[len] == ',');
        n_ranges++;
    }
    buf_printf(&all, "*%d\r\n%.*s", n_ranges, (int)out.len, out.len > 0 ? buf_bytes(&out) : "");
    fake_reply_bytes(client, buf_bytes(&all), all.len);
    buf_deinit(&out);
    buf_deinit(&all);
}

static bool on_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    struct fake *fake = ctx;
    char info[128];
    ck_assert_str_ne(argv[0], "ROLE"); /* it may be a replica */
    if (strcmp(argv[0], "CLUSTER") != 0) {
        return false;
    }
    ck_assert_int_eq(argc, 2);
    fake->client = client;
    if (strcmp(argv[1], "INFO") == 0) {
        snprintf(info, sizeof(info), "$%zu\r\n%s\r\n", strlen(fake->info), fake->info);
        fake_reply(client, info);
    } else {
        ck_assert_str_eq(argv[1], "SLOTS");
        fake->n_slots_asked++;
        if (fake->slots[0] == '-' || fake->slots[0] == '*') {
            fake_reply(client, fake->slots);
        } else {
            reply_slots(client, fake->slots);
        }
    }
    return true;
}

/* --- reports ---------------------------------------------------------------------------------- */

static void tell(const char *word)
{
    buf_printf(&world.told, "%s%s", world.told.len > 0 ? " " : "", word);
}

static void on_master(void *ctx, unsigned number, const char *host, int port, const char *text)
{
    char word[160];
    ck_assert_ptr_eq(ctx, &world);
    ck_assert((host == NULL) == (text != NULL));
    ck_assert(port == (host != NULL ? 6379 : 0) || port == fake_redis_port(world.fakes[1].redis));
    snprintf(word, sizeof(word), "%u=%s%s", number, host != NULL ? host : "-",
             text != NULL ? text : "");
    tell(word);
}

static void on_slots(void *ctx)
{
    ck_assert_ptr_eq(ctx, &world);
    tell("slots");
}

static void until_told(const char *text)
{
    UNTIL(world.told.len == strlen(text) &&
          memcmp(buf_bytes(&world.told), text, world.told.len) == 0);
    buf_clear(&world.told);
}

/* --- the stage -------------------------------------------------------------------------------- */

static void on_guard(uv_timer_t *timer)
{
    (void)timer;
    ck_abort_msg("the loop waits for something that never comes; told: %.*s", (int)world.told.len,
                 buf_bytes(&world.told));
}

static void set_up(void)
{
    memset(&world, 0, sizeof(world));
    log_setup(LOG_LEVEL_ERROR, /* with_priority= */ false);
    buf_init(&world.told);
    uv_loop_init(&world.loop);
    uv_timer_init(&world.loop, &world.guard);
    uv_timer_start(&world.guard, on_guard, AWAIT_MS_MAX, 0);
    for (int i = 0; i < N_FAKES; i++) {
        struct fake *fake = &world.fakes[i];
        *fake = (struct fake){.info = ALL_WELL, .slots = "0-16383 a"};
        fake->redis = fake_redis_open(&world.loop, NULL, on_command, fake);
    }
}

/* The configuration names this many of the fake nodes. */
static void open_cluster_of(size_t n_named)
{
    const struct cluster_sinks sinks = {on_master, on_slots, &world};
    struct host_ports hosts = {.n = n_named};
    static struct link_config config;
    config = (struct link_config){.password = &world.password,
                                  .timeout_ms = AWAIT_MS_MAX,
                                  .connect_timeout_ms = AWAIT_MS_MAX,
                                  .reconnect_min_ms = 1,
                                  .reconnect_max_ms = 20};
    for (size_t i = 0; i < n_named; i++) {
        hosts.list[i] = (struct host_port){"127.0.0.1", fake_redis_port(world.fakes[i].redis)};
    }
    world.cluster = cluster_open(&world.loop, &hosts, &config, &sinks);
}

static void open_cluster(void)
{
    open_cluster_of(N_FAKES);
}

static void tear_down(void)
{
    cluster_close(world.cluster);
    for (int i = 0; i < N_FAKES; i++) {
        fake_redis_close(world.fakes[i].redis);
    }
    uv_close((uv_handle_t *)&world.guard, NULL);
    uv_run(&world.loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&world.loop), 0);
    cluster_free(world.cluster);
    buf_deinit(&world.told);
}

/* --- maps ------------------------------------------------------------------------------------- */

static const struct row {
    const char *first, *told, *second, *told_then;
} rows[] = {
    /* a node takes over: it gets the number of the former master */
    {"0-16383 a", "0=a", "0-16383 b", "0=b"},
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-99 a, 100-16383 c", "1=c"},
    /* the same, and it also has a slot of a master that still exists */
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-98 a, 99-16383 c", "1=c slots"},
    /* slots move, also to a new master */
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-200 a, 201-16383 b", "slots"},
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-9 a, 10-10 c, 11-99 a, 100-16383 b", "2=c slots"},
    /* a master has no slots any more, and they did not go to a new one */
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-16383 b", "0=- slots"},
    /* slots without a master stay where they were */
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-99 c", "0=c"},
    /* the same master at another address */
    {"0-99 a, 100-16383 b", "0=a 1=b slots", "0-99 a, 100-16383 bx", "1=x"},
    /* a node that does not know its own name is at the address that was asked */
    {"0-16383 a0", "0=127.0.0.1", "0-16383 ac", "0=c"},
    {"0-16383 a-", "0=127.0.0.1", "0-16383 ac", "0=c"},
    /* a node without a name is at its address */
    {"0-16383 a?", "0=10.9", "0-16383 ac", "0=c"},
};

/* After a new connection, the daemon asks at once. */
START_TEST(test_maps)
{
    const struct row *row = &rows[_i];
    struct fake *fake = &world.fakes[0];
    fake->slots = row->first;
    open_cluster();
    until_told(row->told);
    fake->slots = row->second;
    fake_client_close(fake->client);
    until_told(row->told_then);
}
END_TEST

/* --- which nodes are asked -------------------------------------------------------------------- */

static const struct bad_row {
    const char *info, *slots;
} bad_rows[] = {
    {"cluster_state:fail\r\ncluster_current_epoch:9\r\n", "0-16383 x"},
    {ALL_WELL, ""},
    {ALL_WELL, "-ERR This instance has cluster support disabled\r\n"},
    {ALL_WELL, "0-16384 x"},
    {ALL_WELL, "9-8 x"},
};

/* A node that is cut off from the others, or sends nonsense, is not trusted. */
START_TEST(test_next_node)
{
    world.fakes[0].info = bad_rows[_i].info;
    world.fakes[0].slots = bad_rows[_i].slots;
    open_cluster();
    until_told("0=a");
}
END_TEST

/* The nodes of the configuration are gone: the daemon asks the masters that it knows. */
START_TEST(test_node_that_is_not_named)
{
    world.fakes[0].slots = "0-16383 S";
    world.fakes[1].slots = "0-16383 b";
    open_cluster_of(1);
    until_told("0=127.0.0.1");
    world.fakes[0].info = bad_rows[0].info;
    fake_client_close(world.fakes[0].client);
    until_told("0=b");
}
END_TEST

START_TEST(test_no_node)
{
    static const char refusal[] = "-ERR This instance has cluster support disabled\r\n";
    world.fakes[0].slots = world.fakes[1].slots = refusal;
    open_cluster();
    until_told("0=-ERR This instance has cluster support disabled");
    world.fakes[1].slots = "0-16383 a";
    until_told("0=a");
}
END_TEST

#define ONLY_NODE(node) "*1\r\n*3\r\n:0\r\n:16383\r\n" node
#define BYTES_64 "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static const char *const rejected_maps[][2] = {
    {"*1\r\n:1\r\n", "an entry is not a range of slots with a node"},
    {"9-8 x", "a range of slots is not within 0 to 16383"},
    {ONLY_NODE("*3\r\n$1\r\na\r\n:1\r\n$0\r\n\r\n"), "a node has no id of 1 to 63 bytes"},
    {ONLY_NODE("*3\r\n$1\r\na\r\n:0\r\n$1\r\na\r\n"), "the port is not from 1 to 65535"},
    {ONLY_NODE("*3\r\n$256\r\n" BYTES_64 BYTES_64 BYTES_64 BYTES_64 "\r\n:6379\r\n$1\r\na\r\n"),
     "the host is longer than 255 bytes"},
};

START_TEST(test_rejected_map)
{
    char told[160];
    snprintf(told, sizeof(told), "0=-the reply to CLUSTER SLOTS is rejected: %s",
             rejected_maps[_i][1]);
    world.fakes[0].slots = world.fakes[1].slots = rejected_maps[_i][0];
    open_cluster();
    UNTIL(world.told.len > 0);
    buf_append(&world.told, "", 1);
    ck_assert_str_eq(buf_bytes(&world.told), told);
}
END_TEST

/* The epoch grows before all nodes know the slots. */
START_TEST(test_new_epoch)
{
    struct fake *fake = &world.fakes[0];
    open_cluster();
    until_told("0=a");
    fake->info = "cluster_state:ok\r\ncluster_current_epoch:8\r\n";
    int n_asked = fake->n_slots_asked;
    UNTIL(fake->n_slots_asked > n_asked);
    fake->slots = "0-16383 b";
    until_told("0=b");
}
END_TEST

/* A master that has the newest epoch keeps it when it gains another slot. */
START_TEST(test_move_without_new_epoch)
{
    struct fake *fake = &world.fakes[0];
    fake->slots = "0-99 a, 100-16383 b";
    open_cluster();
    until_told("0=a 1=b slots");
    ck_assert_int_eq(cluster_moved_at_ms(world.cluster, 100), 0);
    own_clock_stop(60000); /* the doubts of a new connection are over */
    fake->slots = "0-100 a, 101-16383 b";
    until_told("slots");
    ck_assert_int_ne(cluster_moved_at_ms(world.cluster, 100), 0);
    ck_assert_int_eq(cluster_moved_at_ms(world.cluster, 101), 0);
}
END_TEST

/* --- MOVED and ASK ---------------------------------------------------------------------------- */

START_TEST(test_redirects)
{
    struct host_port a = {"a", 6379}, b = {"b", 6379}, c = {"c", 6379};
    struct fake *fake = &world.fakes[0];
    fake->slots = "0-99 a, 100-16383 b";
    open_cluster();
    until_told("0=a 1=b slots");
    ck_assert_uint_eq(cluster_master(world.cluster, 99), 0);
    ck_assert_uint_eq(cluster_master(world.cluster, 100), 1);
    /* to a known master: applies at once, and is reported when the slots have been read */
    ck_assert_int_eq(cluster_redirect(world.cluster, 99, &b, /* has_moved= */ true), 1);
    ck_assert_uint_eq(cluster_master(world.cluster, 99), 1);
    /* for one command */
    ck_assert_int_eq(cluster_redirect(world.cluster, 100, &a, /* has_moved= */ false), 0);
    ck_assert_uint_eq(cluster_master(world.cluster, 100), 1);
    /* a new master may have taken over, or is about to get its first slot */
    ck_assert_int_eq(cluster_redirect(world.cluster, 98, &c, /* has_moved= */ true), -1);
    ck_assert_uint_eq(cluster_master(world.cluster, 98), 0);
    ck_assert_int_eq(cluster_redirect(world.cluster, 98, &c, /* has_moved= */ false), 2);
    until_told("2=c");
    fake->slots = "0-97 a, 98-98 c, 99-16383 b";
    until_told("slots");
    ck_assert_uint_eq(cluster_master(world.cluster, 98), 2);
    ck_assert_int_eq(cluster_redirect(world.cluster, 16384, &a, true), -1);
}
END_TEST

Suite *test_slots_suite(void)
{
    Suite *suite = suite_create("slots");
    TCase *tcase = tcase_create("slots");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_maps, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_loop_test(tcase, test_next_node, 0, sizeof(bad_rows) / sizeof(bad_rows[0]));
    tcase_add_test(tcase, test_node_that_is_not_named);
    tcase_add_test(tcase, test_no_node);
    tcase_add_loop_test(tcase, test_rejected_map, 0,
                        sizeof(rejected_maps) / sizeof(rejected_maps[0]));
    tcase_add_test(tcase, test_new_epoch);
    tcase_add_test(tcase, test_move_without_new_epoch);
    tcase_add_test(tcase, test_redirects);
    suite_add_tcase(suite, tcase);
    return suite;
}
