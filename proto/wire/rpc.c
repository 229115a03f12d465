/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Parses JSON-RPC envelopes. It knows nothing of methods, nor of how lines are sent and received.
 *
 *     line --> plain? or: too deep? jansson --> request, notification, batch? --> calls, one by one
 *                                                       |
 *                  the ids' bytes: found in the text itself, which is known to be JSON by then
 */

#include "proto/wire/rpc.h"

#include "proto/wire/plain_json.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define RPC_ID_FAULT "an id can have at most 256 bytes"
#define RPC_DEPTH_FAULT "arrays and objects can be nested at most 8 deep"
#define RPC_VALUES_FAULT "a line can have at most 16384 commas and opening brackets"
#define RPC_BATCH_FAULT "a batch can have at most 1024 requests"
static_assert(RPC_ID_MAX == 256 && RPC_DEPTH_MAX == 8 && RPC_VALUES_MAX == 16384 &&
                  RPC_BATCH_MAX == 1024,
              "the sentences name these bounds");

/*
 * Finds text that is nested too deeply before the parser recurses into it, or has so many values
 * that it would cost too much to parse. On text that is not JSON the counts may be wrong, but only
 * behind the place where the parser stops. 0 or an outcome, with its sentence in `ret_fault`.
 */
static int rpc_weigh(const char *line, size_t len, const char **ret_fault)
{
    size_t depth = 0, n_values = 0;
    bool in_string = false;
    for (size_t i = 0; i < len; i++) {
        char c = line[i];
        n_values += !in_string && (c == ',' || c == '[' || c == '{');
        if (in_string) {
            if (c == '\\') {
                i++; /* an escaped character does not end the string */
            } else if (c == '"') {
                in_string = false;
            }
        } else if (c == '"') {
            in_string = true;
        } else if (c == '[' || c == '{') {
            if (++depth > RPC_DEPTH_MAX) {
                *ret_fault = RPC_DEPTH_FAULT;
                return RPC_E_PARSE;
            }
        } else if ((c == ']' || c == '}') && depth > 0) {
            depth--;
        }
    }
    if (n_values > RPC_VALUES_MAX) {
        *ret_fault = RPC_VALUES_FAULT;
        return RPC_E_INVALID;
    }
    return 0;
}

/*
 * The rpc_skip functions walk text that the parser has accepted, inside an array or object. They
 * need no limit, since a bracket comes before the text ends. Each returns the place behind what it
 * skips.
 */
static const char *rpc_skip_space(const char *at)
{
    while (*at == ' ' || *at == '\t' || *at == '\r' || *at == '\n') {
        at++;
    }
    return at;
}

static const char *rpc_skip_string(const char *at)
{
    assert(*at == '"');
    for (at++; *at != '"'; at++) {
        if (*at == '\\') {
            at++;
        }
    }
    return at + 1;
}

static bool rpc_is_delimiter(char c)
{
    return c == ',' || c == ']' || c == '}' || c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static const char *rpc_skip_value(const char *at)
{
    size_t depth = 0;
    if (*at != '"' && *at != '[' && *at != '{') {
        while (!rpc_is_delimiter(*at)) {
            at++;
        }
        return at;
    }
    do {
        if (*at == '"') {
            at = rpc_skip_string(at);
            continue;
        }
        if (*at == '[' || *at == '{') {
            depth++;
        } else if (*at == ']' || *at == '}') {
            depth--;
        }
        at++;
    } while (depth > 0);
    return at;
}

/* The bytes of an object's id. `at` is its first bracket. NULL: the name `id` is written with
 * escapes, which no client does. */
static struct rpc_id rpc_find_id(const char *at)
{
    do {
        const char *name = rpc_skip_space(at + 1);
        const char *value = rpc_skip_space(rpc_skip_string(name));
        value = rpc_skip_space(value + 1); /* the colon */
        at = rpc_skip_value(value);
        if (memcmp(name, "\"id\"", 4) == 0) { /* a colon and a value follow any name */
            return (struct rpc_id){.text = value, .len = (size_t)(at - value)};
        }
        at = rpc_skip_space(at);
    } while (*at == ',');
    return (struct rpc_id){0};
}

/* A number that is written with a fraction or an exponent. A whole one is the integer that it
 * means, if there is one (from -2^63 to 2^63 - 1); others are told apart as far as a double can. */
static void rpc_print_real(struct print *print, double number)
{
    char text[32];
    if (number >= -0x1p63 && number < 0x1p63 && number == (double)(int64_t)number) {
        print_int(print, (int64_t)number);
        return;
    }
    snprintf(text, sizeof(text), "%.17g", number);
    print_text(print, text);
}

size_t rpc_id_canonical(const json_t *id, char ret[RPC_ID_MAX])
{
    struct print print = print_into(ret, RPC_ID_MAX);
    switch (json_typeof(id)) {
    case JSON_STRING:
        print_string(&print, json_string_value(id), json_string_length(id));
        break;
    case JSON_INTEGER:
        print_int(&print, json_integer_value(id));
        break;
    case JSON_REAL:
        rpc_print_real(&print, json_real_value(id));
        break;
    case JSON_NULL:
        print_literal(&print, "null");
        break;
    default:
        return 0;
    }
    return print.full ? 0 : (size_t)(print.at - ret);
}

void rpc_setup(void *(*alloc)(size_t), void (*release)(void *))
{
    json_set_alloc_funcs(alloc, release);
    json_object_seed(0);
}

/* An id may be any number, also an integer that needs more than 64 bits. */
static json_t *rpc_load(const char *text, size_t len)
{
    const size_t flags = JSON_REJECT_DUPLICATES | JSON_DECODE_ANY;
    json_error_t error;
    json_t *root = json_loadb(text, len, flags, &error);
    return root != NULL || json_error_code(&error) != json_error_numeric_overflow
               ? root
               : json_loadb(text, len, flags | JSON_DECODE_INT_AS_REAL, NULL);
}

json_t *rpc_parse(const char *text, size_t len)
{
    json_t *root = plain_json_load(text, len);
    return root != NULL ? root : rpc_load(text, len);
}

int rpc_open(struct rpc *rpc, const char *line, size_t len)
{
    *rpc = (struct rpc){.line = line, .root = plain_json_load(line, len)};
    int r = rpc->root == NULL ? rpc_weigh(line, len, &rpc->fault) : 0;
    if (rpc->root == NULL && r == 0) {
        rpc->root = rpc_load(line, len);
    }
    if (rpc->root == NULL) {
        return r != 0 ? r : RPC_E_PARSE;
    }

    rpc->is_batch = json_is_array(rpc->root);
    rpc->n_calls = rpc->is_batch ? json_array_size(rpc->root) : 1;
    if (rpc->n_calls > RPC_BATCH_MAX) {
        rpc_close(rpc);
        rpc->fault = RPC_BATCH_FAULT;
        return RPC_E_INVALID;
    }
    if ((!rpc->is_batch && !json_is_object(rpc->root)) || rpc->n_calls == 0) {
        rpc_close(rpc);
        return RPC_E_INVALID;
    }
    rpc->raw = rpc_skip_space(line) + (rpc->is_batch ? 1 : 0);
    return 0;
}

bool rpc_has_param(const struct rpc *rpc, const char *name)
{
    size_t i;
    const json_t *call;
    json_array_foreach (rpc->root, i, call) {
        if (json_object_get(json_object_get(call, "params"), name) != NULL) {
            return true;
        }
    }
    return false;
}

void rpc_close(struct rpc *rpc)
{
    json_decref(rpc->root);
    *rpc = (struct rpc){0};
}

void rpc_pause(struct rpc *rpc)
{
    json_decref(rpc->root);
    rpc->root = NULL;
    rpc->was_paused = true;
}

void rpc_resume(struct rpc *rpc, const char *line)
{
    rpc->raw = line + (rpc->raw - rpc->line);
    rpc->line = line;
}

/* The value of the next call, which begins at `text`. The whole line is known to be valid. */
static json_t *rpc_take_value(struct rpc *rpc, const char *text)
{
    if (rpc->was_paused) {
        json_decref(rpc->root);
        rpc->root = rpc_parse(text, (size_t)(rpc_skip_value(text) - text));
        assert(rpc->root != NULL);
        return rpc->root;
    }
    return rpc->is_batch ? json_array_get(rpc->root, rpc->n_taken) : rpc->root;
}

/* Takes over the id; false if it cannot be one. `text` is where the call's object begins. */
static bool rpc_take_id(struct rpc_call *call, const json_t *id, const char *text)
{
    if (id == NULL) {
        call->is_notification = true;
        return true;
    }
    /* A number's canonical text always fits. A string's is never longer than its text in the line,
     * so if the canonical text does not fit, neither does the original. */
    call->canonical_len = rpc_id_canonical(id, call->canonical);
    if (call->canonical_len == 0) {
        call->fault = json_is_string(id) ? RPC_ID_FAULT : NULL;
        return false;
    }
    struct rpc_id raw = rpc_find_id(text);
    if (raw.len > RPC_ID_MAX) {
        call->fault = RPC_ID_FAULT;
        return false;
    }
    call->id = raw.text != NULL ? raw : (struct rpc_id){call->canonical, call->canonical_len};
    return true;
}

/* Takes over the params; false if they are invalid. An empty array counts as no params. */
static bool rpc_take_params(struct rpc_call *call, json_t *params)
{
    call->params_by_position = json_array_size(params) > 0;
    if (json_is_object(params)) {
        call->params = params;
    }
    return params == NULL || json_is_null(params) || json_is_object(params) ||
           json_is_array(params);
}

static void rpc_read_call(json_t *object, const char *text, struct rpc_call *call)
{
    const json_t *version = NULL, *method = NULL, *id = NULL;
    json_t *params = NULL;
    bool is_response = false;
    /* Most clients write the members in this order, so each name is compared once. */
    for (void *member = json_object_iter(object); member != NULL;
         member = json_object_iter_next(object, member)) {
        const char *name = json_object_iter_key(member);
        json_t *value = json_object_iter_value(member);
        if (version == NULL && strcmp(name, "jsonrpc") == 0) {
            version = value;
        } else if (id == NULL && strcmp(name, "id") == 0) {
            id = value;
        } else if (method == NULL && strcmp(name, "method") == 0) {
            method = value;
        } else if (params == NULL && strcmp(name, "params") == 0) {
            params = value;
        } else if (strcmp(name, "result") == 0 || strcmp(name, "error") == 0) {
            is_response = true;
        }
    }

    /* A response carries the id of a request, so an error reply to it would be mistaken for the
     * reply to that request. */
    if ((is_response && method == NULL) || !rpc_take_id(call, id, text)) {
        return;
    }
    if (!json_is_string(version) || strcmp(json_string_value(version), "2.0") != 0) {
        return;
    }
    if (!json_is_string(method) || !rpc_take_params(call, params)) {
        return;
    }
    call->is_valid = true;
    call->method = json_string_value(method);
}

bool rpc_next(struct rpc *rpc, struct rpc_call *ret_call)
{
    if (rpc->n_taken == rpc->n_calls) {
        return false;
    }
    const char *text = rpc_skip_space(rpc->raw);
    json_t *value = rpc_take_value(rpc, text);

    *ret_call = (struct rpc_call){0};
    if (json_is_object(value)) {
        rpc_read_call(value, text, ret_call);
    }
    rpc->n_taken++;
    if (rpc->n_taken < rpc->n_calls) {
        rpc->raw = rpc_skip_space(rpc_skip_value(text)) + 1; /* the comma */
    }
    return true;
}

void rpc_print_close(struct print *print)
{
    print_literal(print, "}");
}

struct rpc_error rpc_error(int code)
{
    switch (code) {
#define WIRE_ERROR(name, code, reason, message) \
    case code:                                  \
        return (struct rpc_error){reason, message};
#include "proto/errors.def"
#undef WIRE_ERROR
    default:
        return (struct rpc_error){NULL, NULL};
    }
}

/* ---- lines that are no messages ---- */

bool rpc_is_header(const char *line, size_t len)
{
    static const char token[] = "!#$%&'*+-.^_`|~0123456789"
                                "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    static const char version[] = " HTTP/";
    size_t name_len = 0;
    while (name_len < len && memchr(token, line[name_len], sizeof(token) - 1) != NULL) {
        name_len++;
    }
    if (name_len == 0 || name_len == len) {
        return false;
    }
    return line[name_len] == ':' ||
           (line[name_len] == ' ' && memmem(line, len, version, sizeof(version) - 1) != NULL);
}

bool rpc_is_blank(const char *line, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (line[i] != ' ' && line[i] != '\t' && line[i] != '\r') {
            return false;
        }
    }
    return true;
}
