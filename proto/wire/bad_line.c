/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Follows only the quotes and brackets of the line, and never reads past its end.
 */

#include "proto/wire/bad_line.h"

static const char *bad_line_skip_space(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\t' || *at == '\r')) {
        at++;
    }
    return at;
}

/* `at` is the opening quote. Returns the place after the closing quote, or `end`. */
static const char *bad_line_skip_string(const char *at, const char *end)
{
    for (at++; at < end; at++) {
        if (*at == '"') {
            return at + 1;
        }
        if (*at == '\\' && at + 1 < end) {
            at++;
        }
    }
    return end;
}

/* The length of the string or integer at `at`; 0 if a reply could not repeat it as valid JSON. */
static size_t bad_line_id_len(const char *at, const char *end)
{
    size_t left = (size_t)(end - at);
    if (left > 0 && *at == '"') {
        size_t len = 1 + print_plain_len(at + 1, left - 1);
        return len < left && at[len] == '"' ? len + 1 : 0;
    }
    size_t sign_len = left > 0 && *at == '-', len = sign_len;
    while (len < left && at[len] >= '0' && at[len] <= '9') {
        len++;
    }
    if (len == sign_len || (at[sign_len] == '0' && len > sign_len + 1)) {
        return 0;
    }
    return len;
}

/* `at` follows a string "id". A value that is cut off might be the beginning of another id. */
static struct rpc_id bad_line_read_id(const char *at, const char *end)
{
    at = bad_line_skip_space(at, end);
    if (at == end || *at != ':') {
        return (struct rpc_id){0};
    }
    const char *value = bad_line_skip_space(at + 1, end);
    size_t len = bad_line_id_len(value, end);
    at = bad_line_skip_space(value + len, end);
    if (len == 0 || len > RPC_ID_MAX || at == end || (*at != ',' && *at != '}')) {
        return (struct rpc_id){0};
    }
    return (struct rpc_id){.text = value, .len = len};
}

struct rpc_id bad_line_find_id(const char *line, size_t len)
{
    static const char name[] = "\"id\"";
    const char *end = line + len, *at = bad_line_skip_space(line, end);
    struct rpc_id id = {0};
    if (at == end || *at != '{') {
        return id;
    }
    at++;
    for (size_t depth = 1; at < end && depth > 0 && id.text == NULL;) {
        if (*at != '"') {
            depth += *at == '{' || *at == '[';
            depth -= *at == '}' || *at == ']';
            at++;
            continue;
        }
        const char *string = at;
        at = bad_line_skip_string(at, end);
        size_t string_len = (size_t)(at - string);
        if (depth == 1 && string_len == sizeof(name) - 1 && memcmp(string, name, string_len) == 0) {
            id = bad_line_read_id(at, end);
        }
    }
    return id;
}
