/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs a store for tests, in the place of the main loop: after each run of the loop the test
 * flushes the link if necessary.
 */

#include "tests/lib/store_stage.h"

#include "daemon/base/log.h"
#include "tests/lib/await.h"
#include "tests/lib/script_reply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct store_stage store_stage;

static void store_stage_on_guard(uv_timer_t *timer)
{
    (void)timer;
    ck_abort_msg("the loop waits for something that never comes; %d events, state %d",
                 store_stage.n_seen, store_stage.state);
}

static void store_stage_post(void *ctx, const struct event *event)
{
    ck_assert_ptr_eq(ctx, &store_stage);
    if (event->kind == EV_LINK) {
        store_stage.state = event->link.state;
        return;
    }
    if (store_stage.n_seen == STORE_STAGE_EVENTS_MAX || event->kind == EV_REVOKED) {
        return; /* no test looks at so many, or at what it has told itself */
    }
    struct store_stage_seen *seen = &store_stage.seen[store_stage.n_seen++];
    const char *text = event->kind == EV_OUTCOME   ? event->outcome.text
                       : event->kind == EV_QUERIED ? event->queried.text
                                                   : NULL;
    seen->event = *event;
    snprintf(seen->text, sizeof(seen->text), "%s", text != NULL ? text : "");
    if (event->kind == EV_QUERIED) {
        snprintf(seen->key, sizeof(seen->key), "%.*s", (int)event->queried.from.key_len,
                 event->queried.from.key);
        snprintf(seen->type, sizeof(seen->type), "%s",
                 event->queried.type != NULL ? event->queried.type : "");
    } else if (event_has_hint(event)) {
        snprintf(seen->key, sizeof(seen->key), "%.*s", (int)event->hint.key_len, event->hint.key);
    }
}

static enum script_name store_stage_find_script(const char *text)
{
    struct script scripts[N_SCRIPTS];
    script_table(scripts);
    int i = 0;
    while (i < N_SCRIPTS && strcmp(scripts[i].text, text) != 0) {
        i++;
    }
    ck_assert_int_lt(i, N_SCRIPTS);
    return (enum script_name)i;
}

/* The digest of a script is its number. */
static bool store_stage_on_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    bool is_second = strcmp(argv[0], "EVAL") == 0;
    (void)ctx;
    if (strcmp(argv[0], "SCRIPT") == 0) {
        char digest[64];
        snprintf(digest, sizeof(digest), "$40\r\n%040d\r\n", store_stage_find_script(argv[2]));
        fake_reply(client, digest);
        store_stage.n_loads++;
        return true;
    }
    if (!is_second && strcmp(argv[0], "EVALSHA") != 0) {
        return false;
    }
    ck_assert_int_lt(store_stage.n_commands, STORE_STAGE_COMMANDS_MAX);
    struct store_stage_command *command = &store_stage.commands[store_stage.n_commands++];
    command->script =
        is_second ? store_stage_find_script(argv[1]) : (enum script_name)atoi(argv[1]);
    command->argc = argc;
    for (int i = 0; i < argc && i < STORE_STAGE_WORDS_MAX; i++) {
        snprintf(command->argv[i], STORE_STAGE_TEXT_CAP, "%s", argv[i]);
    }
    const char *reply = is_second && store_stage.second_reply != NULL ? store_stage.second_reply
                                                                      : store_stage.reply;
    if (strcmp(reply, STORE_STAGE_SUCCESS) == 0) {
        reply = script_reply_success(command->script, argc, argv, &store_stage.next_fence);
    }
    fake_reply(client, script_reply(reply));
    if (store_stage.next_reply != NULL) {
        store_stage.reply = store_stage.next_reply;
        store_stage.next_reply = NULL;
    }
    return true;
}

static void store_stage_on_state(void *ctx, uint32_t route_id, int link_state, const char *text)
{
    store_stage_post(ctx, &(struct event){.kind = EV_LINK,
                                          .link = {.route_id = route_id,
                                                   .state = (enum link_state)link_state,
                                                   .text = text}});
}

static void store_stage_on_routed(void *ctx)
{
    (void)ctx;
}

static void store_stage_on_subscribed(void *ctx, uint32_t route_id)
{
    (void)ctx, (void)route_id;
}

static void store_stage_on_message(void *ctx, const char *text, size_t len)
{
    (void)ctx;
    store_on_message(store_stage.store, text, len);
}

void store_stage_open_server(const char *path)
{
    const struct store_config store_config = {.prefix = "pre:",
                                              .instance = STORE_STAGE_INSTANCE,
                                              .is_cluster = store_stage.follows_redirects,
                                              .post = store_stage_post,
                                              .post_ctx = &store_stage};
    store_stage.config.instance = STORE_STAGE_INSTANCE;
    store_stage.config.link = (struct link_config){.unix_path = path,
                                                   .timeout_ms = AWAIT_MS_MAX,
                                                   .connect_timeout_ms = AWAIT_MS_MAX,
                                                   .reconnect_min_ms = 1,
                                                   .reconnect_max_ms = 20};
    const struct redis_sinks sinks = {.on_state = store_stage_on_state,
                                      .on_routed = store_stage_on_routed,
                                      .on_subscribed = store_stage_on_subscribed,
                                      .on_message = store_stage_on_message,
                                      .ctx = &store_stage};
    log_setup(LOG_LEVEL_ERROR, false);
    store_stage.store = store_new(&store_config, &store_stage.stats);
    store_stage.server =
        server_open(&store_stage.loop, &store_stage.config, &sinks, &store_stage.stats);
    store_use_server(store_stage.store, store_stage.server);
}

void store_stage_open_loop(void)
{
    ck_assert_int_eq(uv_loop_init(&store_stage.loop), 0);
    ck_assert_int_eq(uv_timer_init(&store_stage.loop, &store_stage.guard), 0);
    uv_timer_start(&store_stage.guard, store_stage_on_guard, AWAIT_MS_MAX, 0);
    uv_unref((uv_handle_t *)&store_stage.guard);
}

void store_stage_open_fake(void)
{
    store_stage_open_loop();
    store_stage.next_fence = 1000;
    scratch_path(store_stage.path, "fake.sock");
    store_stage.fake =
        fake_redis_open(&store_stage.loop, store_stage.path, store_stage_on_command, NULL);
    store_stage_open_server(store_stage.path);
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
}

void store_stage_close(void)
{
    server_close(store_stage.server);
    store_stage.store = store_free(store_stage.store);
    if (store_stage.fake != NULL) {
        fake_redis_close(store_stage.fake);
    }
    uv_close((uv_handle_t *)&store_stage.guard, NULL);
    while (uv_run(&store_stage.loop, UV_RUN_DEFAULT) != 0) {
    }
    ck_assert_int_eq(uv_loop_close(&store_stage.loop), 0);
    store_stage.server = server_free(store_stage.server);
}

void store_stage_carry_out(enum effect_kind kind, uint64_t lease_id, uint64_t op_id,
                           const char *key)
{
    struct effect effect = {.kind = kind};
    if (kind == FX_QUERY || kind == FX_FORCE) {
        effect.query = (struct fx_query){.session_id = 7,
                                         .request_id = op_id,
                                         .key = key,
                                         .key_len = strlen(key),
                                         .now = kind == FX_FORCE};
    } else {
        effect.command = (struct fx_command){.lease_id = lease_id,
                                             .op_id = op_id,
                                             .key = key,
                                             .key_len = strlen(key),
                                             .ttl_ms = 30000,
                                             .n_permits = kind != FX_RELEASE,
                                             .fence_count = kind != FX_RELEASE ? 64 : 0,
                                             .may_queue = kind == FX_ACQUIRE,
                                             .offer_ms = 900};
    }
    store_carry_out(store_stage.store, &effect);
}

void store_stage_order_key(enum effect_kind kind, uint64_t lease_id, uint64_t op_id,
                           const char *key)
{
    store_stage_carry_out(kind, lease_id, op_id, key);
    store_flush(store_stage.store);
}

void store_stage_order(enum effect_kind kind, uint64_t lease_id, uint64_t op_id)
{
    store_stage_order_key(kind, lease_id, op_id, "key");
}

const struct ev_outcome *store_stage_outcome(int i)
{
    ck_assert_int_eq(store_stage.seen[i].event.kind, EV_OUTCOME);
    return &store_stage.seen[i].event.outcome;
}

void store_stage_until_seen(int n_seen)
{
    while (store_stage.n_seen < n_seen) {
        store_flush(store_stage.store);
        (void)uv_run(&store_stage.loop, UV_RUN_ONCE);
    }
}
