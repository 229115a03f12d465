/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the two connections to one Redis server: how trouble on one affects the other.
 */

#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"
#include "tests/lib/fixtures/link_stage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_server_suite(void);

#define INSTANCE "01234567-89ab-cdef-0123-456789abcdef"

static struct world {
    struct server *server;
    struct server_config config;
    int state; /* the state of the route, as reported last */
    int n_ups, n_subscribed;
} world;

static void on_state(void *ctx, uint32_t route_id, int link_state, const char *text)
{
    ck_assert_ptr_eq(ctx, &world);
    ck_assert_uint_eq(route_id, 1);
    ck_assert_int_eq(text != NULL, link_state == LINK_STATE_DOWN);
    world.state = link_state;
    world.n_ups += link_state == LINK_STATE_UP;
}

static void on_subscribed(void *ctx, uint32_t route_id)
{
    ck_assert_uint_eq(route_id, 1);
    ck_assert_ptr_eq(ctx, &world);
    world.n_subscribed++;
}

static void on_message(void *ctx, const char *text, size_t len)
{
    ck_assert_ptr_eq(ctx, &world);
    snprintf(link_stage.messages, sizeof(link_stage.messages), "%.*s", (int)len, text);
}

static void setup(void)
{
    link_stage_open();
    link_stage_open_fake();
    fake_redis_show_subscriptions(link_stage.fake);
    world =
        (struct world){.config = {.link = link_stage.config, .instance = INSTANCE, .prefix = ""}};
}

static void open_server(void)
{
    const struct redis_sinks sinks = {.on_state = on_state,
                                      .on_subscribed = on_subscribed,
                                      .on_message = on_message,
                                      .ctx = &world};
    world.server = server_open(&link_stage.loop, &world.config, &sinks, &link_stage.stats);
}

static void open_up(void)
{
    open_server();
    LINK_STAGE_UNTIL(world.state == LINK_STATE_UP && world.n_subscribed == 1);
}

static void teardown(void)
{
    server_close(world.server);
    link_stage_close();
    world.server = server_free(world.server);
}

/* The number of the connection that sent this last; 0: none has. */
static int who_said(const char *words)
{
    int number = 0;
    for (const char *at = link_stage.log; (at = strstr(at, words)) != NULL; at++) {
        const char *line = at;
        while (line > link_stage.log && line[-1] != '\n') {
            line--;
        }
        number = atoi(line);
    }
    return number;
}

START_TEST(test_both)
{
    open_up();
    ck_assert_int_eq(world.n_ups, 1);
    int subscription = who_said(" SUBSCRIBE " KEY_NAMES_CHANNEL),
        commands = who_said(" SCRIPT LOAD");
    ck_assert(subscription != 0 && commands != 0 && subscription != commands);
    struct endpoint *endpoint = server_endpoint(world.server, 1);
    ck_assert_uint_eq(endpoint->id, 1);
    ck_assert_ptr_eq(server_endpoint(world.server, 16383), endpoint);
    ck_assert_uint_eq(strlen(endpoint->scripts[SCRIPT_LOCK].digest), 40);
    const char *argv[] = {"GET"};
    const size_t argv_len[] = {3};
    ck_assert_int_eq(link_send(endpoint->link, 1, argv, argv_len, link_stage_on_reply, &link_stage),
                     0);
    ck_assert_ptr_null(strstr(link_stage.log, " GET\n"));
    server_flush(world.server);
    LINK_STAGE_UNTIL(link_stage.n_replies == 1);
    ck_assert_int_eq(who_said(" GET\n"), commands);
    /* The status shows the connection for commands. */
    ck_assert_uint_eq(link_stage.stats.redis_connects, 1);
}
END_TEST

/* One connection breaks. Without the connection for commands, messages are useless; without the one
 * for messages, commands go on. */
START_TEST(test_one_breaks)
{
    bool is_commands = _i == 0;
    open_up();
    link_stage.hook =
        (struct link_stage_hook){.command = "PING",
                                 .client = who_said(is_commands ? " SCRIPT LOAD" : " SUBSCRIBE"),
                                 .action = HOOK_CLOSE};
    world.config.link.keepalive_ms = 20;
    server_reconfigure(world.server, &world.config);
    LINK_STAGE_UNTIL(world.n_subscribed == 2 && world.state == LINK_STATE_UP);
    ck_assert_int_eq(world.n_ups, is_commands ? 2 : 1);
}
END_TEST

/* Renewals wait a moment for the subscription (daemon/survive/twin.h). */
START_TEST(test_the_subscription_follows_at_once)
{
    const struct link_config with_short_pauses = link_stage.config;
    fake_redis_close(link_stage.fake);
    link_stage.fake = NULL;
    world.config.link.reconnect_min_ms = world.config.link.reconnect_max_ms = 3600000;
    open_server();
    const struct endpoint *endpoint = server_endpoint(world.server, 0);
    LINK_STAGE_UNTIL(world.state == LINK_STATE_DOWN && endpoint->deaf_reason[0] != '\0');
    link_stage_open_fake();
    link_reconfigure(endpoint->link, &with_short_pauses);
    LINK_STAGE_UNTIL(world.n_subscribed == 1);
}
END_TEST

/* Either connection hangs without being closed: this is noticed. */
START_TEST(test_one_is_dead)
{
    bool is_commands = _i == 0;
    world.config.link.keepalive_ms = 20;
    open_up();
    link_stage.hook = (struct link_stage_hook){
        .command = "PING", .client = who_said(is_commands ? " SCRIPT LOAD" : " SUBSCRIBE")};
    /* Only the dead connection gets a short timeout. */
    struct link_config of_commands = world.config.link;
    if (is_commands) {
        of_commands.timeout_ms = 100;
    } else {
        world.config.link.timeout_ms = 100;
    }
    server_reconfigure(world.server, &world.config);
    link_reconfigure(server_endpoint(world.server, 0)->link, &of_commands);
    if (is_commands) {
        LINK_STAGE_UNTIL(world.state != LINK_STATE_UP);
        server_reconfigure(world.server, &world.config);
    }
    LINK_STAGE_UNTIL(world.n_subscribed == 2 && world.state == LINK_STATE_UP);
    ck_assert_int_eq(world.n_ups, is_commands ? 2 : 1);
}
END_TEST

/* A reload applies to both, from the next connection on. */
START_TEST(test_reconfigure)
{
    world.config.password = "old";
    open_up();
    int n_clients = fake_redis_n_clients(link_stage.fake);
    world.config.password = "new";
    world.config.link.username = "user";
    server_reconfigure(world.server, &world.config);
    link_break(server_endpoint(world.server, 0)->link, "for a test"); /* and so the other one */
    LINK_STAGE_UNTIL(world.n_subscribed == 2 && world.state == LINK_STATE_UP);
    for (int i = n_clients + 1; i <= n_clients + 2; i++) {
        char words[32];
        snprintf(words, sizeof(words), "%d AUTH user new\n", i);
        ck_assert_ptr_nonnull(strstr(link_stage.log, words));
    }
}
END_TEST

/* The name now leads to another server for one of the connections: the subscription follows the
 * commands. */
START_TEST(test_other_server)
{
    open_up();
    fake_redis_set_run_id(link_stage.fake, "second");
    link_stage.hook = (struct link_stage_hook){
        .command = "PING", .client = who_said(" SUBSCRIBE"), .action = HOOK_CLOSE};
    world.config.link.keepalive_ms = 20;
    server_reconfigure(world.server, &world.config);
    /* The subscription reaches the wrong server again and again. */
    LINK_STAGE_UNTIL(fake_redis_n_clients(link_stage.fake) >= 5);
    ck_assert_int_eq(world.n_subscribed, 1);
    ck_assert_int_eq(world.n_ups, 1);
    fake_redis_set_run_id(link_stage.fake, "first");
    LINK_STAGE_UNTIL(world.n_subscribed == 2);
    ck_assert_int_eq(world.n_ups, 1);
}
END_TEST

START_TEST(test_messages)
{
    open_up();
    int subscription = who_said(" SUBSCRIBE");
    link_stage.hook = (struct link_stage_hook){
        .command = "PING",
        .client = subscription,
        .reply =
            "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$8\r\noffer it\r\n*2\r\n$4\r\npong\r\n$0\r\n\r\n"};
    world.config.link.keepalive_ms = 20;
    server_reconfigure(world.server, &world.config);
    LINK_STAGE_UNTIL(link_stage.messages[0] != '\0');
    ck_assert_str_eq(link_stage.messages, "offer it");
}
END_TEST

Suite *test_server_suite(void)
{
    Suite *suite = suite_create("server");
    TCase *tcase = tcase_create("server");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, test_both);
    tcase_add_loop_test(tcase, test_one_breaks, 0, 2);
    tcase_add_test(tcase, test_the_subscription_follows_at_once);
    tcase_add_loop_test(tcase, test_one_is_dead, 0, 2);
    tcase_add_test(tcase, test_reconfigure);
    tcase_add_test(tcase, test_other_server);
    tcase_add_test(tcase, test_messages);
    suite_add_tcase(suite, tcase);
    return suite;
}
