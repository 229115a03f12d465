/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads replies of Redis with hiredis's redisReader, and writes commands.
 *
 * redisReader calls back for each part of a reply. The callbacks replace those of hiredis, which
 * allocate whatever a list's header announces: they refuse a reply that needs more than value_max.
 *
 * Commands are written directly into the output, because hiredis's formatter would allocate memory
 * for each.
 */

#include "daemon/redis/connection/resp.h"

#include "daemon/base/alloc.h"
#include "daemon/base/text.h"

#include <assert.h>
#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>

enum { RESP_HEADER_MAX = 24 };
enum { RESP_DEPTH_MAX = 8 }; /* lists within lists; the limit of hiredis before 1.0 */

/* A text of the current reply, or the items of one of its lists. */
struct resp_part {
    struct resp_part *next;
    alignas(max_align_t) char bytes[];
};

struct resp {
    redisReader *reader;     /* NULL: none yet */
    struct resp_part *parts; /* the newest first */
    size_t used;             /* memory used by the current reply */
    size_t value_max;        /* the limit for `used` */
    struct resp_value root;
    bool is_lent;    /* the last reply was returned completely, so its memory can be freed */
    bool is_between; /* the last byte was the end of a reply */
    bool is_bad, is_too_large;
};

/* Allocates memory for the current reply; NULL if the reply would be too large. */
static void *resp_room(struct resp *resp, size_t len)
{
    len = (len + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    if (len > resp->value_max - resp->used) {
        resp->is_too_large = true;
        return NULL;
    }
    struct resp_part *part = alloc_bytes(sizeof(*part) + len);
    part->next = resp->parts;
    resp->parts = part;
    resp->used += len;
    return part->bytes;
}

/* Frees the memory of the last reply. */
static void resp_free_parts(struct resp *resp)
{
    while (resp->parts != NULL) {
        struct resp_part *next = resp->parts->next;
        free(resp->parts);
        resp->parts = next;
    }
    resp->used = 0;
}

/* The place of the reply: in its list, or at the top. */
static struct resp_value *resp_place(const redisReadTask *task)
{
    struct resp *resp = task->privdata;
    if (task->parent == NULL) {
        return &resp->root;
    }
    struct resp_value *list = task->parent->obj;
    assert(list->kind == RESP_LIST && task->idx >= 0 && (size_t)task->idx < list->n_items);
    return (struct resp_value *)&list->items[task->idx];
}

static void *resp_on_text(const redisReadTask *task, char *bytes, size_t len)
{
    struct resp *resp = task->privdata;
    enum resp_kind kind;
    switch (task->type) {
    case REDIS_REPLY_STRING:
        kind = RESP_TEXT;
        break;
    case REDIS_REPLY_STATUS:
        kind = RESP_STATUS;
        break;
    case REDIS_REPLY_ERROR:
        kind = RESP_ERROR;
        break;
    default:
        return NULL; /* RESP3, which was not asked for */
    }
    char *text = len < resp->value_max ? resp_room(resp, len + 1) : NULL;
    if (text == NULL) {
        resp->is_too_large = true;
        return NULL;
    }
    memcpy(text, bytes, len);
    text[len] = '\0';
    struct resp_value *reply = resp_place(task);
    *reply = (struct resp_value){.kind = kind, .text = text, .len = len};
    return reply;
}

static bool resp_is_too_deep(const redisReadTask *task)
{
    int depth = 0;
    for (; task != NULL; task = task->parent) {
        depth++;
    }
    return depth > RESP_DEPTH_MAX;
}

#if HIREDIS_MAJOR >= 1
static void *resp_on_list(const redisReadTask *task, size_t n_items)
#else
static void *resp_on_list(const redisReadTask *task, int n_items)
#endif
{
    struct resp *resp = task->privdata;
    struct resp_value *items = NULL;
    if (task->type != REDIS_REPLY_ARRAY) {
        return NULL; /* RESP3, which was not asked for */
    }
    if (resp_is_too_deep(task)) {
        resp->is_too_large = true;
        return NULL;
    }
    if (n_items != 0) { /* hiredis 0.13 turns a huge number into a negative one */
        items = (size_t)n_items <= resp->value_max / sizeof(*items)
                    ? resp_room(resp, (size_t)n_items * sizeof(*items))
                    : NULL;
        if (items == NULL) {
            resp->is_too_large = true;
            return NULL;
        }
        memset(items, 0, (size_t)n_items * sizeof(*items));
    }
    struct resp_value *reply = resp_place(task);
    *reply = (struct resp_value){.kind = RESP_LIST, .items = items, .n_items = (size_t)n_items};
    return reply;
}

static void *resp_on_integer(const redisReadTask *task, long long value)
{
    struct resp_value *reply = resp_place(task);
    *reply = (struct resp_value){.kind = RESP_INTEGER, .integer = value};
    return reply;
}

static void *resp_on_nil(const redisReadTask *task)
{
    struct resp_value *reply = resp_place(task);
    *reply = (struct resp_value){.kind = RESP_NIL};
    return reply;
}

#if HIREDIS_MAJOR >= 1
/* Without these two, the reader would return small numbers as if they were replies. */
static void *resp_on_double(const redisReadTask *task, double value, char *text, size_t len)
{
    (void)task, (void)value, (void)text, (void)len;
    return NULL;
}

static void *resp_on_bool(const redisReadTask *task, int value)
{
    (void)task, (void)value;
    return NULL;
}
#endif

static void resp_on_free(void *reply)
{
    (void)reply; /* resp_free_parts() frees it */
}

static redisReplyObjectFunctions resp_functions = {
    .createString = resp_on_text,
    .createArray = resp_on_list,
    .createInteger = resp_on_integer,
    .createNil = resp_on_nil,
#if HIREDIS_MAJOR >= 1
    .createDouble = resp_on_double,
    .createBool = resp_on_bool,
#endif
    .freeObject = resp_on_free,
};

struct resp *resp_new(size_t value_max)
{
    struct resp *resp = alloc_zeroed(1, sizeof(*resp));
    resp->value_max = value_max;
    resp_reset(resp);
    return resp;
}

struct resp *resp_free(struct resp *resp)
{
    if (resp != NULL) {
        resp_free_parts(resp);
        redisReaderFree(resp->reader);
        free(resp);
    }
    return NULL;
}

void resp_reset(struct resp *resp)
{
    if (resp->reader != NULL) {
        redisReaderFree(resp->reader);
    }
    resp_free_parts(resp);
    resp->is_lent = resp->is_bad = resp->is_too_large = false;
    resp->is_between = true;
    resp->reader = redisReaderCreateWithFunctions(&resp_functions);
    if (resp->reader == NULL) {
        alloc_failed(sizeof(*resp->reader));
    }
    resp->reader->privdata = resp;
}

void resp_feed(struct resp *resp, const char *bytes, size_t len)
{
    /* After an error, the rest of the stream is useless; resp_next() reports that. */
    if (!resp->is_bad && redisReaderFeed(resp->reader, bytes, len) != REDIS_OK) {
        alloc_failed(len);
    }
    resp->is_between = false;
}

int resp_next(struct resp *resp, const struct resp_value **ret)
{
    void *reply = NULL;
    if (resp->is_lent) {
        resp->is_lent = false;
        resp->is_between = resp->reader->pos == resp->reader->len;
        resp_free_parts(resp);
    }
    if (resp->is_between) {
        return RESP_E_MORE;
    }
    if (resp->is_bad || redisReaderGetReply(resp->reader, &reply) != REDIS_OK) {
        resp->is_bad = true;
        return RESP_E_BAD;
    }
    if (reply != NULL) {
        assert(reply == &resp->root);
        resp->is_lent = true;
        *ret = reply;
        return 0;
    }
    /* The reader sees a long text only when all of it is there, so its length is limited here. */
    if (resp->reader->len - resp->reader->pos > resp->value_max) {
        resp->is_bad = resp->is_too_large = true;
        return RESP_E_BAD;
    }
    return RESP_E_MORE;
}

bool resp_is_between(const struct resp *resp)
{
    return resp->is_between;
}

const char *resp_fault(const struct resp *resp)
{
    if (resp->is_too_large) {
        return "a reply of Redis is too large";
    }
    return resp->reader->err == REDIS_ERR_PROTOCOL ? resp->reader->errstr
                                                   : "the reply is not in the Redis protocol";
}

/* "*3\r\n" or "$12\r\n". */
static char *resp_print_header(char *at, char type, size_t number)
{
    *at++ = type;
    size_t len = text_number(number, at);
    memcpy(at + len, "\r\n", 2);
    return at + len + 2;
}

void resp_print_command(struct buf *out, int argc, const char **argv, const size_t *argv_len)
{
    size_t room = RESP_HEADER_MAX;
    assert(argc > 0);
    for (int i = 0; i < argc; i++) {
        room += argv_len[i] + RESP_HEADER_MAX + 2;
    }
    char *start = buf_reserve(out, room);
    char *at = resp_print_header(start, '*', (size_t)argc);
    for (int i = 0; i < argc; i++) {
        at = resp_print_header(at, '$', argv_len[i]);
        memcpy(at, argv[i], argv_len[i]);
        memcpy(at + argv_len[i], "\r\n", 2);
        at += argv_len[i] + 2;
    }
    buf_commit(out, (size_t)(at - start));
}
