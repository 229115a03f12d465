/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/hosts/introductions.h"

#include "daemon/base/host_names.h"
#include "daemon/core/state/route.h"
#include "daemon/hosts/daemon_messages.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/roll_call.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"

#include <stdio.h>
#include <string.h>

#define INTRODUCTIONS_TYPE "name "

enum {
    INTRODUCTIONS_ANSWER_MS = 500,
    INTRODUCTIONS_PAUSE_MS = 20, /* between two questions */
};

static void introductions_write_self(const struct introductions *introductions, struct buf *out)
{
    const struct own_host *own = introductions->own;
    char host[HOST_NAMES_HOST_CAP];
    host_names_write_line(out, own->instance, host_names_own(own->is_disclosed, host));
}

static bool introductions_is_closed(const struct introductions *introductions)
{
    return uv_is_closing((const uv_handle_t *)&introductions->timer) != 0;
}

/* --- announcements ---------------------------------------------------------------------------- */

static void introductions_on_announced(void *ctx, const struct resp_value *value, const char *text)
{
    struct introductions *introductions = ctx;
    (void)text;
    if (value == NULL && !introductions_is_closed(introductions)) {
        buf_clear(&introductions->announced); /* it is repeated after the next roll call */
    }
}

static void introductions_announce(struct introductions *introductions, struct link *link)
{
    struct buf *announced = &introductions->announced;
    struct buf message;
    buf_init(&message);
    buf_printf(&message, INTRODUCTIONS_TYPE);
    introductions_write_self(introductions, &message);
    lock_spaces_write(introductions->own, /* wants_replies= */ false, &message);
    buf_append(&message, "", 1);
    bool is_news = announced->len == 0 || strcmp(buf_bytes(announced), buf_bytes(&message)) != 0;
    const char *words[] = {"PUBLISH", KEY_NAMES_HOSTS, buf_bytes(&message), NULL};
    if (is_news && link_ask(link, words, introductions_on_announced, introductions) == 0) {
        buf_clear(announced);
        buf_append(announced, buf_bytes(&message), message.len);
    }
    buf_deinit(&message);
}

static void introductions_take_former(struct introductions *introductions, const char *text,
                                      size_t len)
{
    const char *instance = text + strlen(HOST_NAMES_FORMER);
    if (strncmp(instance, introductions->own->instance, HOST_NAMES_INSTANCE_LEN) == 0) {
        buf_clear(&introductions->announced); /* it is repeated after the next roll call */
    } else {
        host_names_read(introductions->names, text, len, HOST_NAMES_SECOND_HAND);
    }
}

static void introductions_announce_former(struct introductions *introductions, const char *instance)
{
    char message[sizeof(HOST_NAMES_FORMER) + HOST_NAMES_INSTANCE_LEN];
    snprintf(message, sizeof(message), HOST_NAMES_FORMER "%s", instance);
    introductions_take_former(introductions, message, strlen(message));
    const char *words[] = {"PUBLISH", KEY_NAMES_HOSTS, message, NULL};
    struct link *link = server_route(introductions->server, introductions->route_id)->link;
    (void)link_ask(link, words, reply_ignore, NULL);
}

bool introductions_take(struct introductions *introductions, const char *text, size_t len)
{
    const size_t type_len = strlen(INTRODUCTIONS_TYPE);
    if (strncmp(text, HOST_NAMES_FORMER, strlen(HOST_NAMES_FORMER)) == 0) {
        introductions_take_former(introductions, text, len);
        return true;
    }
    if (strncmp(text, INTRODUCTIONS_TYPE, type_len) != 0) {
        return lock_spaces_take(&introductions->spaces, text, len);
    }
    const char *line = text + type_len;
    if (strncmp(line, introductions->own->instance, HOST_NAMES_INSTANCE_LEN) == 0) {
        return true;
    }
    host_names_read(introductions->names, line, len - type_len, HOST_NAMES_FIRST_HAND);
    const char *newline = strchr(line, '\n');
    if (newline != NULL) {
        const char *space = newline + 1;
        (void)lock_spaces_take(&introductions->spaces, space, (size_t)(text + len - space));
    }
    return true;
}

/* --- questions -------------------------------------------------------------------------------- */

static void introductions_on_timer(uv_timer_t *timer);

static void introductions_ask_in(struct introductions *introductions, uint64_t in_ms)
{
    uv_timer_t *timer = &introductions->timer;
    if (!introductions->is_asking && !introductions_is_closed(introductions) &&
        uv_is_active((uv_handle_t *)timer) == 0) {
        uv_timer_start(timer, introductions_on_timer, in_ms, /* repeat= */ 0);
    }
}

static void introductions_take_result(struct host_names *names, const char *instance,
                                      const json_t *result)
{
    const char *host = json_string_value(json_object_get(result, "host"));
    const json_t *others = json_object_get(result, "names");
    struct buf line;
    buf_init(&line);
    host_names_write_line(&line, instance, host != NULL ? host : "");
    host_names_read(names, buf_bytes(&line), line.len, HOST_NAMES_FIRST_HAND);
    host_names_read(names, json_string_value(others), json_string_length(others),
                    HOST_NAMES_SECOND_HAND);
    buf_deinit(&line);
}

/* This host's name, unless a running daemon is known to have it, too; otherwise "". */
static const char *introductions_unique_host(const struct introductions *introductions,
                                             char room[HOST_NAMES_HOST_CAP])
{
    const char *host = host_names_own(introductions->own->is_disclosed, room);
    return host_names_has_heard_from(introductions->names, host) ? "" : host;
}

static bool introductions_is_predecessor(const struct introductions *introductions,
                                         const struct daemon_answer *answer)
{
    char room[HOST_NAMES_HOST_CAP];
    const char *host = host_names_find(introductions->names, answer->instance);
    return answer->is_silent && host != NULL &&
           strcmp(host, introductions_unique_host(introductions, room)) == 0;
}

/* Chooses the daemon to ask next. False: there is none. */
static bool introductions_pop_next(struct introductions *introductions,
                                   char ret[HOST_NAMES_INSTANCE_LEN + 1])
{
    char room[HOST_NAMES_HOST_CAP];
    struct host_names *names = introductions->names;
    if (host_names_pop_wanted(names, ret)) {
        return true;
    }
    /* Until an answer has arrived, silence might be this daemon's own fault. */
    if (!introductions->has_answer) {
        return false;
    }
    const char *host = introductions_unique_host(introductions, room);
    while (host_names_pop_namesake(names, host, ret)) {
        /* The names from another daemon include this daemon's own. */
        if (strcmp(ret, introductions->own->instance) != 0) {
            return true;
        }
    }
    return false;
}

/* A daemon that does not answer is asked again when the list changes. */
static void introductions_on_answer(void *ctx, uint64_t request_id,
                                    const struct daemon_answer *answer)
{
    struct introductions *introductions = ctx;
    (void)request_id;
    if (json_is_object(answer->result)) {
        introductions_take_result(introductions->names, answer->instance, answer->result);
        introductions->has_answer = true;
    } else if (introductions_is_predecessor(introductions, answer)) {
        introductions_announce_former(introductions, answer->instance);
    }
    introductions->is_asking = false;
    introductions_ask_in(introductions, INTRODUCTIONS_PAUSE_MS);
}

static void introductions_on_timer(uv_timer_t *timer)
{
    struct introductions *introductions = timer->data;
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    /* No answer can arrive without a subscription. A roll call follows each new subscription. */
    if (server_route(introductions->server, introductions->route_id)->heard_since_ms == INT64_MAX) {
        return;
    }
    if (!introductions_pop_next(introductions, instance)) {
        return;
    }
    json_t *params = json_pack("{s:b}", "names", 1);
    introductions->is_asking = true;
    daemon_messages_ask(introductions->messages, &(struct daemon_question){
                                                     .instance = instance,
                                                     .method = "doctor",
                                                     .params = params,
                                                     .wait_ms = INTRODUCTIONS_ANSWER_MS,
                                                     .on_answer = introductions_on_answer,
                                                     .ctx = introductions,
                                                 });
    json_decref(params);
}

/* --- lists of daemons ------------------------------------------------------------------------- */

static void introductions_want(struct introductions *introductions, const char *member, size_t len)
{
    if (strncmp(member, introductions->own->instance, HOST_NAMES_INSTANCE_LEN) != 0) {
        host_names_want(introductions->names, member, len);
    }
}

static void introductions_on_list(void *ctx, const struct resp_value *value, const char *text)
{
    struct introductions *introductions = ctx;
    (void)text;
    if (value == NULL || value->kind != RESP_LIST) {
        return;
    }
    for (size_t i = 0; i < value->n_items; i++) {
        if (value->items[i].kind == RESP_TEXT) {
            introductions_want(introductions, value->items[i].text, value->items[i].len);
        }
    }
    introductions_ask_in(introductions, 0);
}

/* Roll calls return no list during a recovery. A daemon that starts then reads the list itself, to
 * find others that can name the awaited daemon. */
static void introductions_read_list(struct introductions *introductions,
                                    const struct endpoint *endpoint)
{
    char key[ROLL_CALL_NAME_CAP];
    roll_call_name(endpoint, KEY_NAMES_HOSTS, key);
    const char *words[] = {"ZRANGE", key, "0", "-1", NULL};
    (void)link_ask(endpoint->link, words, introductions_on_list, introductions);
}

void introductions_on_roll_call(struct introductions *introductions,
                                const struct ev_roll_call *answer)
{
    if (answer->answer != ANSWER_OURS) {
        return;
    }
    const struct endpoint *endpoint = server_route(introductions->server, answer->route_id);
    introductions->route_id = answer->route_id;
    introductions_announce(introductions, endpoint->link);
    lock_spaces_on_roll_call(&introductions->spaces, endpoint);

    const char *member = answer->hosts;
    while (member != NULL && *member != '\0') {
        size_t len = strcspn(member, "\n");
        introductions_want(introductions, member, len);
        member += len + (member[len] == '\n');
    }
    const char *awaited = route_get(introductions->broker, answer->route_id)->recovery.wait.awaited;
    if (host_names_is_stranger(introductions->names, awaited)) {
        host_names_want(introductions->names, awaited, strlen(awaited));
        introductions_read_list(introductions, endpoint);
        return;
    }
    introductions_ask_in(introductions, 0);
}

/* --- opening and closing ---------------------------------------------------------------------- */

void introductions_open(struct introductions *introductions, uv_loop_t *loop)
{
    buf_init(&introductions->announced);
    uv_timer_init(loop, &introductions->timer);
    introductions->timer.data = introductions;
    lock_spaces_open(&introductions->spaces, loop, introductions->own, introductions->server);
}

void introductions_close(struct introductions *introductions)
{
    uv_close((uv_handle_t *)&introductions->timer, NULL);
    buf_deinit(&introductions->announced);
    lock_spaces_close(&introductions->spaces);
}
