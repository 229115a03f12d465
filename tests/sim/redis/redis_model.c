/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Executes the commands of the simulated Redis. They are rows of a table, for clients and for
 * scripts alike; redis_lua.c runs the scripts.
 */

#include "tests/sim/redis/redis_model.h"

#include "daemon/base/alloc.h"
#include "tests/sim/redis/redis_state.h"

#include <assert.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <lua.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* --- the data --------------------------------------------------------------------------------- */

static bool model_is_at(const char *key, size_t len, const char *other, size_t other_len)
{
    return len == other_len && memcmp(key, other, len) == 0;
}

static void model_drop(struct redis_model *model, struct model_entry *entry)
{
    struct model_data *data = &model->data;
    for (size_t i = data->n_members; entry->type == MODEL_ZSET && i-- > 0;) {
        const struct model_member *member = &data->members[i];
        if (model_is_at(member->key, member->key_len, entry->key, entry->key_len)) {
            data->members[i] = data->members[--data->n_members];
        }
    }
    *entry = data->entries[--data->n_entries];
}

static struct model_entry *model_find(struct redis_model *model, const char *key, size_t len)
{
    if (model->hidden != NULL && model_is_at(model->hidden, model->hidden_len, key, len)) {
        return NULL;
    }
    if (model_is_on_other_shard(model, key, len)) {
        return NULL;
    }
    for (size_t i = 0; i < model->data.n_entries; i++) {
        struct model_entry *entry = &model->data.entries[i];
        if (!model_is_at(entry->key, entry->key_len, key, len)) {
            continue;
        }
        if (entry->expire_at_ms == -1 || entry->expire_at_ms > model->wall_us / 1000) {
            return entry;
        }
        model_drop(model, entry);
        return NULL;
    }
    return NULL;
}

static struct model_entry *model_put(struct redis_model *model, enum model_type type,
                                     const char *key, size_t len)
{
    struct model_entry *entry = model_find(model, key, len);
    if (entry != NULL) {
        model_drop(model, entry);
    }
    assert(len <= MODEL_KEY_CAP);
    assert(model->data.n_entries < MODEL_KEYS_MAX);
    entry = &model->data.entries[model->data.n_entries++];
    entry->type = type;
    entry->key_len = len;
    entry->value_len = entry->n_members = 0;
    entry->expire_at_ms = -1;
    entry->value[0] = '\0';
    memcpy(entry->key, key, len);
    return entry;
}

/* --- replies ---------------------------------------------------------------------------------- */

static void model_say_integer(struct redis_model *model, int64_t integer)
{
    model->reply = (struct resp_value){.kind = RESP_INTEGER, .integer = integer};
}

static void model_say_nil(struct redis_model *model)
{
    model->reply = (struct resp_value){.kind = RESP_NIL};
}

struct resp_value model_keep_text(struct redis_model *model, size_t slot, enum resp_kind kind,
                                  const char *text, size_t len)
{
    assert(len < MODEL_TEXT_CAP);
    memcpy(model->texts[slot], text, len);
    model->texts[slot][len] = '\0';
    return (struct resp_value){.kind = kind, .text = model->texts[slot], .len = len};
}

void model_say(struct redis_model *model, enum resp_kind kind, const char *text)
{
    model->reply = model_keep_text(model, MODEL_ITEMS_MAX, kind, text, strlen(text));
}

static const char model_wrong_type[] =
    "WRONGTYPE Operation against a key holding the wrong kind of value";

/* --- commands --------------------------------------------------------------------------------- */

static void model_get(struct redis_model *model, const struct model_call *call)
{
    const struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    if (entry == NULL) {
        model_say_nil(model);
    } else if (entry->type != MODEL_STRING) {
        model_say(model, RESP_ERROR, model_wrong_type);
    } else {
        model->reply =
            model_keep_text(model, MODEL_ITEMS_MAX, RESP_TEXT, entry->value, entry->value_len);
    }
}

/* The integer in an argument; false: it is none. */
bool model_read(const struct model_call *call, int i, int64_t *ret)
{
    char text[32], *end;
    if (call->argv_len[i] == 0 || call->argv_len[i] >= sizeof(text)) {
        return false;
    }
    memcpy(text, call->argv[i], call->argv_len[i]);
    text[call->argv_len[i]] = '\0';
    *ret = strtoll(text, &end, 10);
    return *end == '\0';
}

bool model_is_word(const struct model_call *call, int i, const char *word)
{
    return i < call->argc && strlen(word) == call->argv_len[i] &&
           strncasecmp(word, call->argv[i], call->argv_len[i]) == 0;
}

static void model_set(struct redis_model *model, const struct model_call *call)
{
    bool is_nx = false;
    int64_t ttl_ms = 0;
    for (int i = 3; i < call->argc; i++) {
        if (model_is_word(call, i, "NX")) {
            is_nx = true;
        } else if (model_is_word(call, i, "PX") && i + 1 < call->argc) {
            if (!model_read(call, ++i, &ttl_ms)) {
                model_say(model, RESP_ERROR, "ERR value is not an integer or out of range");
                return;
            }
            if (ttl_ms <= 0) {
                model_say(model, RESP_ERROR, "ERR invalid expire time in 'set' command");
                return;
            }
        } else {
            model_say(model, RESP_ERROR, "ERR syntax error");
            return;
        }
    }
    if (is_nx && model_find(model, call->argv[1], call->argv_len[1]) != NULL) {
        model_say_nil(model);
        return;
    }
    struct model_entry *entry = model_put(model, MODEL_STRING, call->argv[1], call->argv_len[1]);
    assert(call->argv_len[2] < MODEL_STRING_CAP);
    memcpy(entry->value, call->argv[2], call->argv_len[2]);
    entry->value_len = call->argv_len[2];
    entry->value[entry->value_len] = '\0';
    entry->expire_at_ms = ttl_ms > 0 ? model->wall_us / 1000 + ttl_ms : -1;
    model_say(model, RESP_STATUS, "OK");
}

/* A hash has one field, and the entry keeps its value. */
static void model_hset(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_put(model, MODEL_HASH, call->argv[1], call->argv_len[1]);
    assert(call->argv_len[3] < MODEL_STRING_CAP);
    memcpy(entry->value, call->argv[3], call->argv_len[3]);
    entry->value_len = call->argv_len[3];
    entry->value[entry->value_len] = '\0';
    model_say_integer(model, 1);
}

static void model_del(struct redis_model *model, const struct model_call *call)
{
    int64_t n_deleted = 0;
    for (int i = 1; i < call->argc; i++) {
        struct model_entry *entry = model_find(model, call->argv[i], call->argv_len[i]);
        if (entry != NULL) {
            model_drop(model, entry);
            n_deleted++;
        }
    }
    model_say_integer(model, n_deleted);
}

static void model_exists(struct redis_model *model, const struct model_call *call)
{
    int64_t n_found = 0;
    for (int i = 1; i < call->argc; i++) {
        n_found += model_find(model, call->argv[i], call->argv_len[i]) != NULL;
    }
    model_say_integer(model, n_found);
}

static void model_mget(struct redis_model *model, const struct model_call *call)
{
    size_t n_items = (size_t)call->argc - 1;
    for (size_t i = 0; i < n_items; i++) {
        const struct model_entry *entry =
            model_find(model, call->argv[i + 1], call->argv_len[i + 1]);
        model->items[i] = (struct resp_value){.kind = RESP_NIL};
        if (entry != NULL && entry->type == MODEL_STRING) {
            model->items[i] = model_keep_text(model, i, RESP_TEXT, entry->value, entry->value_len);
        }
    }
    model->reply =
        (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = n_items};
}

static void model_type(struct redis_model *model, const struct model_call *call)
{
    static const char *const names[] = {
        [MODEL_STRING] = "string", [MODEL_HASH] = "hash", [MODEL_ZSET] = "zset"};
    const struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    model_say(model, RESP_STATUS, entry != NULL ? names[entry->type] : "none");
}

static void model_pttl(struct redis_model *model, const struct model_call *call)
{
    const struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    if (entry == NULL) {
        model_say_integer(model, -2);
    } else {
        model_say_integer(
            model, entry->expire_at_ms == -1 ? -1 : entry->expire_at_ms - model->wall_us / 1000);
    }
}

static void model_pexpire(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    int64_t ttl_ms, now_ms = model->wall_us / 1000;
    if (call->argc > 3 && !model_is_word(call, 3, "GT")) {
        model_say(model, RESP_ERROR, "ERR Unsupported option");
        return;
    }
    if (!model_read(call, 2, &ttl_ms)) {
        model_say(model, RESP_ERROR, "ERR value is not an integer or out of range");
        return;
    }
    bool is_set =
        entry != NULL &&
        (call->argc == 3 || (entry->expire_at_ms != -1 && entry->expire_at_ms < now_ms + ttl_ms));
    model_say_integer(model, is_set);
    if (is_set && ttl_ms <= 0) {
        model_drop(model, entry);
    } else if (is_set) {
        entry->expire_at_ms = now_ms + ttl_ms;
    }
}

static void model_persist(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    model_say_integer(model, entry != NULL && entry->expire_at_ms != -1);
    if (entry != NULL) {
        entry->expire_at_ms = -1;
    }
}

static void model_time(struct redis_model *model, const struct model_call *call)
{
    (void)call;
    int64_t parts[2] = {model->wall_us / 1000000, model->wall_us % 1000000};
    for (size_t i = 0; i < 2; i++) {
        char text[24];
        int len = snprintf(text, sizeof(text), "%" PRId64, parts[i]);
        model->items[i] = model_keep_text(model, i, RESP_TEXT, text, (size_t)len);
    }
    model->reply = (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = 2};
}

/* The sorted set at the key; NULL: there is none, or the key has another type, for which the error
 * has been set. */
static struct model_entry *model_find_zset(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_find(model, call->argv[1], call->argv_len[1]);
    if (entry != NULL && entry->type != MODEL_ZSET) {
        model_say(model, RESP_ERROR, model_wrong_type);
        return NULL;
    }
    model_say_integer(model, 0);
    return entry;
}

static struct model_member *model_find_member(struct redis_model *model,
                                              const struct model_entry *entry, const char *value,
                                              size_t len)
{
    for (size_t i = 0; i < model->data.n_members; i++) {
        struct model_member *member = &model->data.members[i];
        if (model_is_at(member->key, member->key_len, entry->key, entry->key_len) &&
            model_is_at(member->value, member->value_len, value, len)) {
            return member;
        }
    }
    return NULL;
}

/* ZADD key [NX | XX] score member */
static void model_zadd(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_find_zset(model, call);
    bool is_new = model_is_word(call, 2, "NX"), is_old = model_is_word(call, 2, "XX");
    int at = 2 + (is_new || is_old);
    int64_t score;
    if (model->reply.kind == RESP_ERROR) {
        return;
    }
    if (call->argc != at + 2 || !model_read(call, at, &score)) {
        model_say(model, RESP_ERROR, "ERR syntax error");
        return;
    }
    struct model_member *member =
        entry != NULL ? model_find_member(model, entry, call->argv[at + 1], call->argv_len[at + 1])
                      : NULL;
    if (member != NULL && !is_new) {
        member->score = (double)score;
    }
    if (member != NULL || is_old) {
        return;
    }
    if (entry == NULL) {
        entry = model_put(model, MODEL_ZSET, call->argv[1], call->argv_len[1]);
    }
    assert(model->data.n_members < MODEL_MEMBERS_MAX && call->argv_len[at + 1] <= MODEL_VALUE_CAP);
    member = &model->data.members[model->data.n_members++];
    member->key_len = entry->key_len;
    memcpy(member->key, entry->key, entry->key_len);
    member->value_len = call->argv_len[at + 1];
    memcpy(member->value, call->argv[at + 1], call->argv_len[at + 1]);
    member->score = (double)score;
    entry->n_members++;
    model_say_integer(model, 1);
}

static void model_zrem(struct redis_model *model, const struct model_call *call)
{
    struct model_entry *entry = model_find_zset(model, call);
    struct model_member *member =
        entry != NULL ? model_find_member(model, entry, call->argv[2], call->argv_len[2]) : NULL;
    if (member == NULL) {
        return;
    }
    *member = model->data.members[--model->data.n_members];
    if (--entry->n_members == 0) {
        model_drop(model, entry);
    }
    model_say_integer(model, 1);
}

static void model_zcard(struct redis_model *model, const struct model_call *call)
{
    const struct model_entry *entry = model_find_zset(model, call);
    if (entry != NULL) {
        model_say_integer(model, (int64_t)entry->n_members);
    }
}

static bool model_is_before(const struct model_member *a, const struct model_member *b)
{
    if (a->score != b->score) {
        return a->score < b->score;
    }
    size_t len = a->value_len < b->value_len ? a->value_len : b->value_len;
    int order = memcmp(a->value, b->value, len);
    return order != 0 ? order < 0 : a->value_len < b->value_len;
}

static int model_compare(const void *a, const void *b)
{
    const struct model_member *const *first = a, *const *second = b;
    return model_is_before(*first, *second) ? -1 : model_is_before(*second, *first);
}

/* ZRANGE key from to [WITHSCORES] */
static void model_zrange(struct redis_model *model, const struct model_call *call)
{
    const struct model_entry *entry = model_find_zset(model, call);
    const struct model_member *found[MODEL_MEMBERS_MAX];
    int64_t from, to, n_found = 0;
    if (model->reply.kind == RESP_ERROR) {
        return;
    }
    if (!model_read(call, 2, &from) || !model_read(call, 3, &to)) {
        model_say(model, RESP_ERROR, "ERR value is not an integer or out of range");
        return;
    }
    for (size_t i = 0; entry != NULL && i < model->data.n_members; i++) {
        const struct model_member *member = &model->data.members[i];
        if (model_is_at(member->key, member->key_len, entry->key, entry->key_len)) {
            found[n_found++] = member;
        }
    }
    qsort(found, (size_t)n_found, sizeof(found[0]), model_compare);
    from += from < 0 ? n_found : 0;
    to += to < 0 ? n_found : 0;
    size_t n_items = 0;
    for (int64_t i = from > 0 ? from : 0; i <= to && i < n_found; i++) {
        assert(n_items + 2 <= MODEL_ITEMS_MAX);
        model->items[n_items] =
            model_keep_text(model, n_items, RESP_TEXT, found[i]->value, found[i]->value_len);
        n_items++;
        if (model_is_word(call, 4, "WITHSCORES")) {
            char score[32];
            int len = snprintf(score, sizeof(score), "%.17g", found[i]->score);
            model->items[n_items] = model_keep_text(model, n_items, RESP_TEXT, score, (size_t)len);
            n_items++;
        }
    }
    model->reply =
        (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = n_items};
}

static void model_publish(struct redis_model *model, const struct model_call *call)
{
    int64_t n_heard = model->quirks.has_pattern_subscriber ? 1 : 0;
    if (model->publish != NULL) {
        struct resp_value channel = {
            .kind = RESP_TEXT, .text = call->argv[1], .len = call->argv_len[1]};
        struct resp_value message = {
            .kind = RESP_TEXT, .text = call->argv[2], .len = call->argv_len[2]};
        n_heard += model->publish(model->publish_ctx, &channel, &message);
    }
    model_say_integer(model, n_heard);
}

/* PUBSUB NUMSUB channel */
static void model_numsub(struct redis_model *model, const struct model_call *call)
{
    char channel[MODEL_VALUE_CAP];
    int64_t n_subscribers = 0;
    for (size_t i = 0; model->channel != NULL && model->channel(model->publish_ctx, i, channel);
         i++) {
        n_subscribers += model_is_at(channel, strlen(channel), call->argv[2], call->argv_len[2]);
    }
    model->items[0] = model_keep_text(model, 0, RESP_TEXT, call->argv[2], call->argv_len[2]);
    model->items[1] = (struct resp_value){.kind = RESP_INTEGER, .integer = n_subscribers};
    model->reply = (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = 2};
}

static bool model_has_item(const struct redis_model *model, size_t n_items, const char *text)
{
    for (size_t i = 0; i < n_items; i++) {
        if (strcmp(model->items[i].text, text) == 0) {
            return true;
        }
    }
    return false;
}

/* PUBSUB CHANNELS pattern */
static void model_channels(struct redis_model *model, const struct model_call *call)
{
    char pattern[MODEL_VALUE_CAP], channel[MODEL_VALUE_CAP];
    size_t n_items = 0;
    if (call->argv_len[2] >= sizeof(pattern)) {
        model_say(model, RESP_ERROR, "ERR syntax error");
        return;
    }
    memcpy(pattern, call->argv[2], call->argv_len[2]);
    pattern[call->argv_len[2]] = '\0';
    for (size_t i = 0; model->channel != NULL && model->channel(model->publish_ctx, i, channel);
         i++) {
        if (fnmatch(pattern, channel, 0) == 0 && !model_has_item(model, n_items, channel)) {
            assert(n_items < MODEL_ITEMS_MAX);
            model->items[n_items] =
                model_keep_text(model, n_items, RESP_TEXT, channel, strlen(channel));
            n_items++;
        }
    }
    model->reply =
        (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = n_items};
}

static void model_pubsub(struct redis_model *model, const struct model_call *call)
{
    if (model_is_word(call, 1, "CHANNELS")) {
        model_channels(model, call);
    } else if (model_is_word(call, 1, "NUMSUB")) {
        model_numsub(model, call);
    } else {
        model_say(model, RESP_ERROR, "ERR unknown subcommand");
    }
}

static void model_info_replication(struct redis_model *model)
{
    const struct model_identity *identity = &model->identity;
    const char *replicas = "connected_slaves:0\r\n";
    uint64_t replid = model->quirks.has_constant_replid ? 1 : identity->history + 1;
    char text[512];
    if (identity->has_replica) {
        replicas = "connected_slaves:1\r\n"
                   "slave0:ip=127.0.0.1,port=6380,state=online,offset=0,lag=0\r\n";
    }
    snprintf(text, sizeof(text),
             "# Replication\r\nrole:%s\r\n%smaster_replid:%040" PRIx64
             "\r\nmaster_replid2:%040d\r\n",
             model->is_replica ? "slave" : "master", replicas, replid, identity->was_replica);
    model_say(model, RESP_TEXT, text);
}

static void model_info_server(struct redis_model *model)
{
    const struct model_identity *identity = &model->identity;
    char text[512];
    snprintf(text, sizeof(text),
             "redis_mode:%s\r\nrun_id:%040" PRIx64 "\r\ntcp_port:%d\r\n"
             "uptime_in_seconds:%" PRId64 "\r\n",
             identity->is_node ? "cluster" : "standalone", identity->run + 1, identity->port,
             (model->wall_us - identity->started_us) / 1000000);
    model_say(model, RESP_TEXT, text);
}

static void model_info_memory(struct redis_model *model)
{
    char text[128];
    snprintf(text, sizeof(text),
             "# Memory\r\nused_memory:1000000\r\nmaxmemory:9000000\r\nmaxmemory_policy:%s\r\n",
             model->statistics.policy);
    model_say(model, RESP_TEXT, text);
}

static void model_info_stats(struct redis_model *model)
{
    char text[128];
    snprintf(text, sizeof(text),
             "# Stats\r\ntotal_commands_processed:%" PRId64 "\r\nevicted_keys:%" PRId64 "\r\n",
             model->statistics.n_commands, model->statistics.n_evicted);
    model_say(model, RESP_TEXT, text);
}

static void model_info(struct redis_model *model, const struct model_call *call)
{
    if (model->quirks.hides_info && model->script_call != NULL) {
        model_say(model, RESP_ERROR, "ERR Unknown Redis command called from script");
    } else if (model_is_word(call, 1, "replication")) {
        model_info_replication(model);
    } else if (model_is_word(call, 1, "memory")) {
        model_info_memory(model);
    } else if (model_is_word(call, 1, "stats")) {
        model_info_stats(model);
    } else {
        model_info_server(model);
    }
}

/* The reply of a master: {"master", offset, {replica, ...}}. Its replicas are static data. */
static void model_role(struct redis_model *model, const struct model_call *call)
{
    static const struct resp_value address[] = {
        {.kind = RESP_TEXT, .text = "127.0.0.1", .len = 9},
        {.kind = RESP_TEXT, .text = "6380", .len = 4},
        {.kind = RESP_TEXT, .text = "0", .len = 1},
    };
    static const struct resp_value replica = {.kind = RESP_LIST, .items = address, .n_items = 3};
    (void)call;
    model->items[0] = model_keep_text(model, 0, RESP_TEXT, "master", strlen("master"));
    model->items[1] = (struct resp_value){.kind = RESP_INTEGER};
    model->items[2] = (struct resp_value){
        .kind = RESP_LIST, .items = &replica, .n_items = model->identity.has_replica ? 1 : 0};
    model->reply = (struct resp_value){.kind = RESP_LIST, .items = model->items, .n_items = 3};
}

static void model_flushall(struct redis_model *model, const struct model_call *call)
{
    (void)call;
    model->data.n_entries = model->data.n_members = 0;
    model_say(model, RESP_STATUS, "OK");
}

enum model_flag {
    MODEL_WRITES = 1 << 0,
    MODEL_HAS_KEY = 1 << 1,   /* the first argument is a key */
    MODEL_NO_SCRIPT = 1 << 2, /* scripts cannot call the command */
};

static const struct model_command {
    const char *name;
    void (*run)(struct redis_model *model, const struct model_call *call);
    int argc_min, argc_max;
    unsigned flags;
} model_commands[] = {
    {"GET", model_get, 2, 2, MODEL_HAS_KEY},
    {"SET", model_set, 3, 6, MODEL_WRITES | MODEL_HAS_KEY},
    {"MGET", model_mget, 2, MODEL_ARGS_MAX, MODEL_HAS_KEY},
    {"DEL", model_del, 2, MODEL_ARGS_MAX, MODEL_WRITES | MODEL_HAS_KEY},
    {"PTTL", model_pttl, 2, 2, MODEL_HAS_KEY},
    {"PEXPIRE", model_pexpire, 3, 4, MODEL_WRITES | MODEL_HAS_KEY},
    {"PERSIST", model_persist, 2, 2, MODEL_WRITES | MODEL_HAS_KEY},
    {"TIME", model_time, 1, 1, 0},
    {"EXISTS", model_exists, 2, MODEL_ARGS_MAX, MODEL_HAS_KEY},
    {"TYPE", model_type, 2, 2, MODEL_HAS_KEY},
    {"HSET", model_hset, 4, 4, MODEL_WRITES | MODEL_HAS_KEY},
    {"FLUSHALL", model_flushall, 1, 1, MODEL_WRITES},
    {"ZADD", model_zadd, 4, 5, MODEL_WRITES | MODEL_HAS_KEY},
    {"ZREM", model_zrem, 3, 3, MODEL_WRITES | MODEL_HAS_KEY},
    {"ZCARD", model_zcard, 2, 2, MODEL_HAS_KEY},
    {"ZRANGE", model_zrange, 4, 5, MODEL_HAS_KEY},
    {"PUBLISH", model_publish, 3, 3, 0},
    {"PUBSUB", model_pubsub, 3, 3, 0},
    {"INFO", model_info, 2, 2, 0},
    {"ROLE", model_role, 1, 1, MODEL_NO_SCRIPT},
    {"EVALSHA", model_evalsha, 3, MODEL_ARGS_MAX, MODEL_NO_SCRIPT},
    {"EVAL", model_eval, 3, MODEL_ARGS_MAX, MODEL_NO_SCRIPT},
    {"SCRIPT", model_script, 2, 3, MODEL_NO_SCRIPT},
};

void model_run(struct redis_model *model, const struct model_call *call, bool is_in_script)
{
    const struct model_command *command = NULL;
    for (size_t i = 0; i < sizeof(model_commands) / sizeof(model_commands[0]); i++) {
        if (model_is_word(call, 0, model_commands[i].name)) {
            command = &model_commands[i];
            break;
        }
    }
    if (command == NULL) {
        model_say(model, RESP_ERROR, "ERR unknown command");
    } else if (call->argc < command->argc_min || call->argc > command->argc_max) {
        model_say(model, RESP_ERROR, "ERR wrong number of arguments");
    } else if (is_in_script && (command->flags & MODEL_NO_SCRIPT) != 0) {
        model_say(model, RESP_ERROR, "ERR This Redis command is not allowed from script");
    } else if (is_in_script && (command->flags & MODEL_HAS_KEY) != 0 &&
               model->quirks.needs_declared_keys &&
               !model_is_declared(model, call->argv[1], call->argv_len[1])) {
        model_say(model, RESP_ERROR, "ERR script tried accessing undeclared key");
    } else if (is_in_script && (command->flags & MODEL_HAS_KEY) != 0 && model->is_local != NULL &&
               !model->is_local(model->is_local_ctx, call->argv[1], call->argv_len[1])) {
        model_say(model, RESP_ERROR,
                  "ERR Script attempted to access a non local key in a cluster node");
    } else if ((command->flags & MODEL_WRITES) != 0 && model->is_replica &&
               !model->quirks.is_replica_writable) {
        model_say(model, RESP_ERROR, "READONLY You can't write against a read only replica.");
    } else {
        command->run(model, call);
        model->statistics.n_commands++;
    }
}

/* --- outside ---------------------------------------------------------------------------------- */

struct redis_model *redis_model_new(void)
{
    struct redis_model *model = alloc_zeroed(1, sizeof(*model));
    model_open_lua(model);
    redis_model_reset(model);
    return model;
}

struct redis_model *redis_model_free(struct redis_model *model)
{
    lua_close(model->lua);
    free(model);
    return NULL;
}

void redis_model_reset(struct redis_model *model)
{
    model->data.n_entries = model->data.n_members = 0;
    model->is_replica = false;
    model->wall_us = 0;
    model->identity = (struct model_identity){0};
    model->statistics = (struct model_statistics){.policy = "noeviction"};
    model->quirks = (struct model_quirks){0};
    for (size_t i = 0; i < model->n_scripts; i++) {
        model->scripts[i].is_loaded = false;
    }
}

void redis_model_set_publish(struct redis_model *model, redis_model_publish_fn publish, void *ctx)
{
    model->publish = publish;
    model->publish_ctx = ctx;
}

void redis_model_set_channels(struct redis_model *model, redis_model_channel_fn channel)
{
    model->channel = channel;
}

struct model_identity *redis_model_identity(struct redis_model *model)
{
    return &model->identity;
}

struct model_statistics *redis_model_statistics(struct redis_model *model)
{
    return &model->statistics;
}

struct model_quirks *redis_model_quirks(struct redis_model *model)
{
    return &model->quirks;
}

void redis_model_set_clock(struct redis_model *model, int64_t wall_us)
{
    model->wall_us = wall_us;
}

void redis_model_set_replica(struct redis_model *model, bool is_replica)
{
    model->is_replica = is_replica;
}

void redis_model_hide(struct redis_model *model, const char *key, size_t len)
{
    model->hidden = key;
    model->hidden_len = len;
}

void redis_model_set_locality(struct redis_model *model, redis_model_local_fn is_local, void *ctx)
{
    model->is_local = is_local;
    model->is_local_ctx = ctx;
}

struct model_data *redis_model_data(struct redis_model *model)
{
    return &model->data;
}

const struct resp_value *redis_model_run(struct redis_model *model, int argc,
                                         const char *const *argv, const size_t *argv_len)
{
    model_run(model, &(struct model_call){argc, argv, argv_len}, /* is_in_script= */ false);
    return &model->reply;
}

const struct model_entry *redis_model_find_expired(const struct redis_model *model)
{
    for (size_t i = 0; i < model->data.n_entries; i++) {
        const struct model_entry *entry = &model->data.entries[i];
        if (entry->expire_at_ms != -1 && entry->expire_at_ms <= model->wall_us / 1000) {
            return entry;
        }
    }
    return NULL;
}

int64_t redis_model_next_expiry_ms(const struct redis_model *model)
{
    int64_t next_ms = INT64_MAX;
    for (size_t i = 0; i < model->data.n_entries; i++) {
        const struct model_entry *entry = &model->data.entries[i];
        if (entry->expire_at_ms != -1 && entry->expire_at_ms < next_ms) {
            next_ms = entry->expire_at_ms;
        }
    }
    return next_ms;
}

const struct model_entry *redis_model_find(const struct redis_model *model, const char *key,
                                           size_t len)
{
    for (size_t i = 0; i < model->data.n_entries; i++) {
        const struct model_entry *entry = &model->data.entries[i];
        if (model_is_at(entry->key, entry->key_len, key, len) &&
            (entry->expire_at_ms == -1 || entry->expire_at_ms > model->wall_us / 1000)) {
            return entry;
        }
    }
    return NULL;
}

void redis_model_delete(struct redis_model *model, const char *key, size_t len)
{
    for (size_t i = 0; i < model->data.n_entries; i++) {
        struct model_entry *entry = &model->data.entries[i];
        if (model_is_at(entry->key, entry->key_len, key, len)) {
            model_drop(model, entry);
            return;
        }
    }
}
