/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the questions that wait, by key. They belong to no user of this host, so their number and
 * size have fixed limits, beyond which a question is answered at once.
 */

#include "daemon/clients/watch/watch_question.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/remote/remote_holder.h"
#include "daemon/clients/status/holder.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/key.h"

#include <string.h>

enum {
    WATCH_QUESTIONS_MAX = 10000,
    WATCH_QUESTION_ID_MAX = 64, /* bytes: an instance, a number and quotes */
};

/* A key about which questions wait. */
struct asked_key {
    struct watch_question *questions;
    int64_t seen; /* the holder that the questions have seen; 0: all of them are due */
    UT_hash_handle hh;
    size_t name_len;
    char name[];
};

struct watch_question {
    struct asked_key *key;
    struct timer timer;
    struct watch_question *prev, *next; /* in key->questions */
    size_t id_len;
    char id[];
};

static struct asked_key *asked_key_find(const struct watch_set *set, const char *name, size_t len)
{
    struct asked_key *key;
    HASH_FIND(hh, set->asked_keys, name, len, key);
    return key;
}

static struct watch_question *watch_question_new(struct watch_set *set, const char *name,
                                                 size_t name_len, struct rpc_id id)
{
    struct asked_key *key = asked_key_find(set, name, name_len);
    if (key == NULL) {
        key = alloc_zeroed(1, sizeof(*key) + name_len);
        key->name_len = name_len;
        memcpy(key->name, name, name_len);
        HASH_ADD_KEYPTR(hh, set->asked_keys, key->name, name_len, key);
    }
    struct watch_question *question = alloc_zeroed(1, sizeof(*question) + id.len);
    question->key = key;
    question->id_len = id.len;
    memcpy(question->id, id.text, id.len);
    DL_APPEND(key->questions, question);
    set->n_questions++;
    return question;
}

static void watch_question_free(struct watch_set *set, struct watch_question *question)
{
    struct asked_key *key = question->key;
    heap_clear(&set->timers, &question->timer);
    DL_DELETE(key->questions, question);
    if (key->questions == NULL) {
        HASH_DEL(set->asked_keys, key);
        free(key);
    }
    set->n_questions--;
    free(question);
}

/* The holder of the key, as other hosts see it. */
static int64_t watch_question_seen(const struct client_context *context, const char *name,
                                   size_t len)
{
    return holder_seen(context, /* asker= */ NULL, broker_find(context->broker, name, len));
}

/* Whether the answer can wait. If nobody holds the key here, the next holder can be on any host, so
 * the other daemon must ask Redis again. */
static bool watch_question_can_wait(const struct client_context *context,
                                    const struct rpc_call *call, int64_t seen_now)
{
    return context->config.tells_holder && seen_now != WATCHER_NOBODY &&
           seen_now == json_integer_value(json_object_get(call->params, "seen")) &&
           context->watches.n_questions < WATCH_QUESTIONS_MAX &&
           call->id.len <= WATCH_QUESTION_ID_MAX;
}

void watch_take_question(struct client_context *context, const struct rpc_call *call)
{
    int64_t wait_ms = json_integer_value(json_object_get(call->params, "wait_ms"));
    bool is_watched = json_object_get(call->params, "seen") != NULL;
    size_t len;
    const char *name = remote_holder_read_key(context, call, &len);
    if (name == NULL) {
        remote_holder_answer(context, call->id, NULL, is_watched);
        return;
    }
    int64_t seen = watch_question_seen(context, name, len);
    if (wait_ms <= 0 || !watch_question_can_wait(context, call, seen)) {
        remote_holder_answer(context, call->id, broker_find(context->broker, name, len),
                             is_watched);
        return;
    }
    struct watch_question *question = watch_question_new(&context->watches, name, len, call->id);
    question->key->seen = seen;
    watch_set_timer(&context->watches, &question->timer, WATCH_DUE_QUESTION,
                    clock_now_ms() + timing_min(wait_ms, WATCH_QUESTION_WAIT_MS));
}

void watch_question_changed(struct watch_set *set, const char *key, size_t key_len)
{
    struct asked_key *asked = asked_key_find(set, key, key_len);
    if (asked == NULL || asked->seen == 0 ||
        asked->seen == watch_question_seen(set->context, key, key_len)) {
        return;
    }
    struct watch_question *question;
    asked->seen = 0;
    DL_FOREACH (asked->questions, question) {
        watch_set_timer(set, &question->timer, WATCH_DUE_QUESTION, 0);
    }
}

void watch_question_answer(struct watch_set *set, struct timer *due)
{
    struct watch_question *question = CONTAINER_OF(due, struct watch_question, timer);
    const struct asked_key *key = question->key;
    remote_holder_answer(set->context,
                         (struct rpc_id){.text = question->id, .len = question->id_len},
                         broker_find(set->context->broker, key->name, key->name_len),
                         /* is_watched= */ true);
    watch_question_free(set, question);
}

void watch_question_close_all(struct watch_set *set)
{
    while (set->asked_keys != NULL) {
        watch_question_free(set, set->asked_keys->questions);
    }
}
