/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/bad_value.h"

#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"
#include "proto/rlock.h"

#include <errno.h>
#include <string.h>

/* The protocol's limits. The parser has already checked all other ranges. */
enum {
    BAD_VALUE_KEY_MAX = 512,
    BAD_VALUE_NOTE_MAX = 256,
    BAD_VALUE_TOKEN_MAX = 256,
};
#define BAD_VALUE_RESERVED_PREFIX "rlockd:"

bool bad_value_is_error(int code)
{
    return code == RLOCK_E_INVALID_PARAMS || code == -EINVAL || code == -EMSGSIZE;
}

/* In UTF-8, the control characters U+0080 to U+009F are the bytes C2 80 to C2 9F. */
static bool bad_value_has_control_character(const char *text)
{
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        if (*at < 0x20 || *at == 0x7f || (at[0] == 0xc2 && at[1] < 0xa0)) {
            return true;
        }
    }
    return false;
}

static bool bad_value_explain_length(const char *name, const char *text, size_t len_max)
{
    if (strlen(text) > len_max) {
        text_warn("%s is too long: it has %zu bytes, and the maximum is %zu", name, strlen(text),
                  len_max);
        return true;
    }
    return false;
}

static bool bad_value_explain_key(const char *name, const char *key)
{
    if (key[0] == '\0') {
        text_warn("%s is empty", name);
        return true;
    }
    if (bad_value_explain_length(name, key, BAD_VALUE_KEY_MAX)) {
        return true;
    }
    if (bad_value_has_control_character(key)) {
        text_warn("%s contains a control character: \"%s\"", name, key);
        return true;
    }
    if (strncmp(key, BAD_VALUE_RESERVED_PREFIX, strlen(BAD_VALUE_RESERVED_PREFIX)) == 0) {
        text_warn("%s begins with \"%s\", which is reserved for the daemon: \"%s\"", name,
                  BAD_VALUE_RESERVED_PREFIX, key);
        return true;
    }
    return false;
}

static bool bad_value_explain_keys(const struct args *args)
{
    const char *key;
    if (bad_value_explain_key("the key", args->operand)) {
        return true;
    }
    for (size_t i = 1; (key = args_key(args, i)) != NULL; i++) {
        if (bad_value_explain_key("the key of -K", key)) {
            return true;
        }
    }
    return false;
}

static bool bad_value_explain_kind(const struct args *args)
{
    if (args->at_least_ms != 0 && (args->is_shared || args->limit != 0)) {
        text_warn("--at-least needs an exclusive lock, so it cannot be combined with %s",
                  args->is_shared ? "-s" : "--limit");
        return true;
    }
    return false;
}

bool bad_value_explain(const struct args *args)
{
    return bad_value_explain_keys(args) || bad_value_explain_kind(args) ||
           bad_value_explain_note("--note", args->note);
}

bool bad_value_explain_token(const char *token)
{
    if (token[0] == '\0') {
        text_warn("the token is empty; \"rlock take\" prints a token only if it acquires the lock");
        return true;
    }
    if (strlen(token) > BAD_VALUE_TOKEN_MAX || !value_is_utf8(token)) {
        text_warn("the token is invalid; pass the line that \"rlock take\" has printed");
        return true;
    }
    return false;
}

bool bad_value_explain_note(const char *name, const char *note)
{
    return note != NULL && bad_value_explain_length(name, note, BAD_VALUE_NOTE_MAX);
}
