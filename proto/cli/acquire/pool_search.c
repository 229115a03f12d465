/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/acquire/pool_search.h"

#include "proto/cli/base/text.h"
#include "proto/cli/query/reply.h"

#include <string.h>
#include <time.h>

void pool_search_begin(struct pool_search *search)
{
    size_t n_members = search->members->n_keys;
    for (size_t i = 0; i < n_members; i++) {
        if (search->states[i] != POOL_MEMBER_OUTER &&
            search->states[i] != POOL_MEMBER_OUTER_SHARED) {
            search->states[i] = POOL_MEMBER_UNSEEN;
        }
    }
    memset(search->calls, 0, sizeof(search->calls));
    search->n_asked = search->n_in_flight = 0;
    search->failure.code = 0;
    /* If every pass began with the first member, a large pool would fill up from there, and each
     * pass would inspect all the members that are in use. */
    struct timespec noise;
    (void)clock_gettime(CLOCK_MONOTONIC, &noise);
    search->first = n_members > POOL_SEARCH_BATCH ? (size_t)noise.tv_nsec / 1000 % n_members : 0;
}

bool pool_search_ask(struct pool_search *search, struct link *link)
{
    const struct members *members = search->members;
    while (search->n_in_flight < POOL_SEARCH_BATCH && search->n_asked < members->n_keys) {
        size_t member = (search->first + search->n_asked++) % members->n_keys;
        if (search->states[member] == POOL_MEMBER_UNSEEN) {
            struct pool_search_call *call = &search->calls[search->n_in_flight++];
            call->member = member;
            call->id = link_send(link, "inspect", json_pack("{s:s}", "key", members->keys[member]));
        }
    }
    return search->n_in_flight > 0;
}

/* Whether the reply to `inspect` shows that an attempt would be refused. */
static bool pool_search_is_taken(const json_t *lock)
{
    const char *state = reply_text(lock, "state");
    if (strcmp(state, "elsewhere") != 0) {
        return strcmp(state, "held") == 0 || reply_is_resting(lock);
    }
    /* A daemon that does not answer would not release its lease either. */
    if (json_object_get(lock, "silence") != NULL) {
        return true;
    }
    if (json_object_get(lock, "foreign") != NULL || json_object_get(lock, "type") != NULL) {
        return true;
    }
    /* Without a fencing token, the lease only lingers, or lease.describe hides its holder. */
    return reply_int(json_object_get(lock, "elsewhere"), "fence", 0) != 0;
}

static enum pool_member_state pool_search_judge(struct pool_search *search,
                                                const struct rlock_event *event)
{
    if (event->error == NULL) {
        json_t *lock = json_loads(event->result, 0, NULL);
        bool is_taken = pool_search_is_taken(lock);
        json_decref(lock);
        return is_taken ? POOL_MEMBER_TAKEN : POOL_MEMBER_FREE;
    }
    if (search->failure.code == 0 || search->failure.code == RLOCK_E_UNAVAILABLE) {
        search->failure = text_error_without_keys(event->error);
    }
    return POOL_MEMBER_UNKNOWN;
}

bool pool_search_on_reply(struct pool_search *search, const struct rlock_event *event)
{
    for (size_t i = 0; i < POOL_SEARCH_BATCH; i++) {
        struct pool_search_call *call = &search->calls[i];
        if (call->id == event->call_id) {
            call->id = 0;
            search->n_in_flight--;
            search->states[call->member] = pool_search_judge(search, event);
            return true;
        }
    }
    return false;
}

void pool_search_mark_taken(struct pool_search *search, const char *key)
{
    for (size_t i = 0; i < search->members->n_keys; i++) {
        if (strcmp(search->members->keys[i], key) == 0) {
            search->states[i] = POOL_MEMBER_TAKEN;
        }
    }
}

size_t pool_search_count(const struct pool_search *search, enum pool_member_state state)
{
    size_t count = 0;
    for (size_t i = 0; i < search->members->n_keys; i++) {
        count += search->states[i] == state;
    }
    return count;
}

void pool_search_find(const struct pool_search *search, enum pool_member_state state,
                      const char **ret_keys, size_t n_max)
{
    const struct members *members = search->members;
    size_t n_found = 0;
    for (size_t i = 0; i < members->n_keys && n_found < n_max; i++) {
        size_t member = (search->first + i) % members->n_keys;
        if (search->states[member] == state) {
            ret_keys[n_found++] = members->keys[member];
        }
    }
}
