/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The data of the simulated Redis, shared by its two files: redis_model.c has the data and the
 * commands, redis_lua.c the scripts.
 */

#include "tests/sim/redis/redis_model.h"

#include <lua.h>
#include <stdbool.h>

enum {
    MODEL_ITEMS_MAX = 256,
    MODEL_TEXT_CAP = MODEL_STRING_CAP,
    MODEL_ARGS_MAX = 96,
    MODEL_ARG_KEYS = 3, /* the position of the first key in EVAL and EVALSHA */
    MODEL_SCRIPTS_MAX = 16
};

struct model_script {
    char digest[MODEL_DIGEST_LEN + 1];
    bool is_loaded;
    int function; /* in Lua's registry */
};

struct redis_model {
    struct model_data data;
    int64_t wall_us;
    bool is_replica;
    const char *hidden; /* a key of another master; NULL: none */
    size_t hidden_len;
    redis_model_local_fn is_local;
    void *is_local_ctx;
    redis_model_publish_fn publish;
    redis_model_channel_fn channel;
    void *publish_ctx;
    struct model_identity identity;
    struct model_statistics statistics;
    struct model_quirks quirks;
    const struct model_call *script_call; /* the EVAL or EVALSHA that runs; NULL: none */
    int n_script_keys;
    lua_State *lua;
    struct model_script scripts[MODEL_SCRIPTS_MAX];
    size_t n_scripts;
    struct resp_value reply, items[MODEL_ITEMS_MAX];
    /* the texts of the items, and of the reply itself */
    char texts[MODEL_ITEMS_MAX + 1][MODEL_TEXT_CAP];
};

struct model_call {
    int argc;
    const char *const *argv;
    const size_t *argv_len;
};

/* The texts of items are in slots 0 to MODEL_ITEMS_MAX - 1, that of the reply itself in the
 * last. */
struct resp_value model_keep_text(struct redis_model *model, size_t slot, enum resp_kind kind,
                                  const char *text, size_t len);
void model_say(struct redis_model *model, enum resp_kind kind, const char *text);

/* The integer in an argument; false: it is none. */
bool model_read(const struct model_call *call, int i, int64_t *ret);
bool model_is_word(const struct model_call *call, int i, const char *word);

/* Whether the running script has this key in KEYS. */
bool model_is_declared(const struct redis_model *model, const char *key, size_t len);
/* Whether a shard other than that of the running script has this key. */
bool model_is_on_other_shard(const struct redis_model *model, const char *key, size_t len);

/* Fills in model->reply. */
void model_run(struct redis_model *model, const struct model_call *call, bool is_in_script);

void model_open_lua(struct redis_model *model);
void model_eval(struct redis_model *model, const struct model_call *call);
void model_evalsha(struct redis_model *model, const struct model_call *call);
void model_script(struct redis_model *model, const struct model_call *call);
