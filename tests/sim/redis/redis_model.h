/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A model of Redis with the commands that the project uses: strings and sorted sets with an expiry,
 * and scripts in a real Lua. Its clock is set from outside, and stands still during a command, as
 * in Redis. tests/redis/test_sim_redis.c compares its answers with those of a real redis-server.
 *
 *     GET MGET SET [NX] [PX] DEL EXISTS TYPE PTTL PEXPIRE PERSIST TIME HSET FLUSHALL
 *     ZADD [NX | XX], ZREM, ZCARD (one member each), ZRANGE FROM TO [WITHSCORES]
 *     PUBLISH, PUBSUB CHANNELS | NUMSUB, INFO replication | server | memory | stats, ROLE
 *     EVAL EVALSHA SCRIPT LOAD | FLUSH
 */

#include "daemon/redis/connection/resp.h"

#include <stdbool.h>

enum {
    MODEL_KEYS_MAX = 384,
    MODEL_KEY_CAP = 32,
    MODEL_VALUE_CAP = 96,     /* of one holder */
    MODEL_STRING_CAP = 16384, /* the values of all holders of a key */
    MODEL_MEMBERS_MAX = 1024,
    MODEL_DIGEST_LEN = 40,
};

enum model_type { MODEL_STRING = 1, MODEL_HASH, MODEL_ZSET };

struct model_entry {
    enum model_type type;
    char key[MODEL_KEY_CAP], value[MODEL_STRING_CAP];
    size_t key_len, value_len;
    int64_t expire_at_ms; /* the expiry, by Redis's clock; -1: never */
    size_t n_members;     /* of a sorted set */
};

/* A member of a sorted set. All members are in one list. */
struct model_member {
    char key[MODEL_KEY_CAP], value[MODEL_VALUE_CAP];
    size_t key_len, value_len;
    double score;
};

/* Everything that a snapshot has. */
struct model_data {
    struct model_entry entries[MODEL_KEYS_MAX];
    size_t n_entries;
    struct model_member members[MODEL_MEMBERS_MAX];
    size_t n_members;
};

struct redis_model;

struct redis_model *redis_model_new(void);
struct redis_model *redis_model_free(struct redis_model *model); /* returns NULL */
/* Turns it into a newly started server. Compiled scripts stay compiled, but clients have to load
 * them again. */
void redis_model_reset(struct redis_model *model);

/* Publishes a message, and returns how many have received it. Without this function, there are no
 * subscribers. */
typedef int64_t (*redis_model_publish_fn)(void *ctx, const struct resp_value *channel,
                                          const struct resp_value *message);
void redis_model_set_publish(struct redis_model *model, redis_model_publish_fn publish, void *ctx);

/* The channel of each subscription, by its number from 0 on; false: there are no more. */
typedef bool (*redis_model_channel_fn)(void *ctx, size_t number, char ret[MODEL_VALUE_CAP]);
void redis_model_set_channels(struct redis_model *model, redis_model_channel_fn channel);

/* The server's part of INFO. */
struct model_identity {
    uint64_t run;       /* a new one after each restart and each failover */
    uint64_t history;   /* likewise, and when the first replica comes */
    bool was_replica;   /* it also has an earlier history */
    bool is_node;       /* of a cluster */
    bool has_replica;   /* one replica is online */
    int port;           /* 0: it listens on none */
    int64_t started_us; /* by its own clock */
};
struct model_identity *redis_model_identity(struct redis_model *model);

/* What INFO says about evictions. The model evicts nothing by itself. */
struct model_statistics {
    const char *policy;
    int64_t n_evicted, n_commands;
};
struct model_statistics *redis_model_statistics(struct redis_model *model);

/* How the server differs from a plain Redis. All are false after redis_model_reset(). */
struct model_quirks {
    bool needs_declared_keys; /* a script fails if it accesses a key that is not in KEYS */
    bool hides_info;          /* scripts cannot call INFO */
    bool has_constant_replid;
    bool is_replica_writable; /* replica-read-only no */
    /* The keys of a script must share a slot, and the script finds no key of another slot. */
    bool is_sharded;
    bool has_pattern_subscriber; /* PUBLISH counts it for every channel; PUBSUB does not */
};
struct model_quirks *redis_model_quirks(struct redis_model *model);

void redis_model_set_clock(struct redis_model *model, int64_t wall_us);
/* A replica shows all keys, and usually refuses writes. */
void redis_model_set_replica(struct redis_model *model, bool is_replica);
/* Commands do not see this key until the next call; NULL: no key is hidden. Borrowed. */
void redis_model_hide(struct redis_model *model, const char *key, size_t len);
/* In a cluster, a script can access only the keys for which `is_local` is true; NULL: all keys. */
typedef bool (*redis_model_local_fn)(void *ctx, const char *key, size_t len);
void redis_model_set_locality(struct redis_model *model, redis_model_local_fn is_local, void *ctx);
/* for saving, replacing and deleting it */
struct model_data *redis_model_data(struct redis_model *model);

/* The reply is valid until the next call. */
const struct resp_value *redis_model_run(struct redis_model *model, int argc,
                                         const char *const *argv, const size_t *argv_len);

/* The entry that expires first, if its time has come by the model's clock, or NULL. */
const struct model_entry *redis_model_find_expired(const struct redis_model *model);
/* The next expiry by Redis's clock; INT64_MAX: there is none. */
int64_t redis_model_next_expiry_ms(const struct redis_model *model);
/* NULL if there is no such key, or it has expired. */
const struct model_entry *redis_model_find(const struct redis_model *model, const char *key,
                                           size_t len);
void redis_model_delete(struct redis_model *model, const char *key, size_t len);
