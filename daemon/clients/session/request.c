/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Creates, finds and frees requests.
 *
 * A request and all of its text are one allocation.
 */

#include "daemon/clients/session/request.h"

#include <string.h>

static const char *request_keep(char **at, const char *bytes, size_t len)
{
    char *kept = *at;
    if (bytes == NULL) {
        return NULL;
    }
    *at += len;
    return memcpy(kept, bytes, len);
}

bool request_may_take_long(enum method method)
{
    return method == METHOD_REFRESH || method == METHOD_INSPECT || method == METHOD_LIST ||
           method == METHOD_FORCE_UNLOCK || method == METHOD_DOCTOR || method == METHOD_WATCH ||
           method == METHOD_JOB || method == METHOD_JOBS || method == METHOD_FORGET_JOB ||
           method == METHOD_END_JOB || method == METHOD_PAUSE_JOB;
}

/* The history of this host is answered at once, but that of another host is not. */
static bool request_is_long(const struct request *request)
{
    return request_may_take_long(request->method) ||
           (request->method == METHOD_HISTORY && request->is_remote);
}

bool request_is_claim(const struct request *request)
{
    return request->method == METHOD_LOCK || request->method == METHOD_TRY_LOCK;
}

bool request_awaits_holder(const struct request *request)
{
    return request_is_claim(request) && request->lock.refused_key != NULL;
}

bool request_resumes(const struct request *request)
{
    return request->method == METHOD_HELLO && request->hello.resumes;
}

bool request_is_watching(const struct request *request)
{
    return request->method == METHOD_WATCH && request->watch.watcher != NULL;
}

struct request *request_next_list(const struct request_set *set)
{
    struct fair_queue_item *item = fair_queue_peek(&set->lists);
    return item != NULL ? CONTAINER_OF(item, struct request, list.queue_item) : NULL;
}

/* Lists of this host take turns. Those of other hosts are made there. */
static bool request_takes_turn(const struct request *request)
{
    return request->method == METHOD_LIST && !request->is_remote;
}

/* After a list, it is another user's turn. */
static void request_remove_list(struct request_set *set, struct request *request)
{
    if (request == request_next_list(set)) {
        fair_queue_pop(&set->lists);
    } else {
        fair_queue_remove(&set->lists, &request->list.queue_item);
    }
}

void request_push_job_reader(struct request_set *set, struct request *request)
{
    request->jobs.is_queued = true;
    DL_APPEND2(set->job_readers, request, jobs.prev, jobs.next);
}

static void request_remove_job_reader(struct request_set *set, struct request *request)
{
    if (request->jobs.is_queued) {
        request->jobs.is_queued = false;
        DL_DELETE2(set->job_readers, request, jobs.prev, jobs.next);
    }
}

struct request *request_pop_job_reader(struct request_set *set)
{
    struct request *request = set->job_readers;
    if (request != NULL) {
        request_remove_job_reader(set, request);
    }
    return request;
}

/* An initializer would be required to zero only the first member of the union. */
void request_init(struct request *request, enum method method)
{
    memset(request, 0, sizeof(*request));
    request->method = method;
}

struct request *request_new(struct request_set *set, struct request_table *table,
                            struct session *session, const struct request *from)
{
    size_t fault_len = from->fault != NULL ? strlen(from->fault) + 1 : 0; /* with its NUL */
    size_t text_len = from->wire_id.len + from->canonical.len + from->key.len + fault_len;
    if (from->method == METHOD_LIST) {
        text_len += from->list.after.len + from->list.instance.len;
    } else if (from->method == METHOD_HISTORY) {
        text_len += from->history.instance.len;
    }
    struct request *request = alloc_bytes(sizeof(*request) + text_len);
    *request = *from;
    request->id = ++set->last_id;
    request->session = session;
    user_recharge(table->user, &request->n_charged, sizeof(*request) + text_len);
    char *at = request->bytes;
    request->wire_id.text = request_keep(&at, from->wire_id.text, from->wire_id.len);
    request->canonical.bytes = request_keep(&at, from->canonical.bytes, from->canonical.len);
    request->key.bytes = request_keep(&at, from->key.bytes, from->key.len);
    request->fault = request_keep(&at, from->fault, fault_len);
    if (from->method == METHOD_LIST) {
        struct request_list *list = &request->list;
        list->after.bytes = request_keep(&at, list->after.bytes, list->after.len);
        list->instance.bytes = request_keep(&at, list->instance.bytes, list->instance.len);
    } else if (from->method == METHOD_HISTORY) {
        struct request_text *instance = &request->history.instance;
        instance->bytes = request_keep(&at, instance->bytes, instance->len);
    }
    id_map_add(&set->by_id, request->id, request);
    if (request->canonical.len > 0) {
        HASH_ADD_KEYPTR(hh_name, table->by_name, request->canonical.bytes, request->canonical.len,
                        request);
    }
    DL_APPEND(table->all, request);
    table->n_long += request_is_long(request);
    if (request_takes_turn(request)) {
        fair_queue_push(&set->lists, &table->user->listing, &request->list.queue_item);
    }
    return request;
}

/* Frees what the method's member of the union owns. */
static void request_deinit_method(struct request_set *set, struct request *request)
{
    switch (request->method) {
    case METHOD_UNLOCK:
    case METHOD_REFRESH:
        buf_deinit(&request->parts.json);
        break;
    case METHOD_LIST:
        errand_free(request->list.errand);
        break;
    case METHOD_HISTORY:
        errand_free(request->history.errand);
        break;
    case METHOD_DOCTOR:
        errand_free(request->doctor.errand);
        buf_deinit(&request->doctor.json);
        break;
    case METHOD_WATCH:
        set->free_watcher(request->watch.watcher);
        break;
    case METHOD_JOB:
    case METHOD_JOBS:
    case METHOD_FORGET_JOB:
    case METHOD_END_JOB:
    case METHOD_PAUSE_JOB:
        request_remove_job_reader(set, request);
        errand_free(request->jobs.errand);
        break;
    default:
        break;
    }
}

void request_free(struct request_set *set, struct request_table *table, struct request *request)
{
    id_map_remove(&set->by_id, request->id);
    if (request->canonical.len > 0) {
        HASH_DELETE(hh_name, table->by_name, request);
    }
    if (table->cursor == request) {
        table->cursor = request->next;
    }
    DL_DELETE(table->all, request);
    table->n_long -= request_is_long(request);
    if (request_takes_turn(request)) {
        request_remove_list(set, request);
    }
    request_deinit_method(set, request);
    user_recharge(table->user, &request->n_charged, 0);
    free(request);
}

struct request *request_find(struct request_set *set, uint64_t id)
{
    return id_map_find(&set->by_id, id);
}

struct request *request_find_by_name(const struct request_table *table, const char *canonical,
                                     size_t len)
{
    struct request *request;
    HASH_FIND(hh_name, table->by_name, canonical, len, request);
    return request;
}
