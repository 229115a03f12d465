/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/status/last_error.h"

#include <stdio.h>
#include <string.h>

const char *last_error_describe_data(const char *last_error, char ret[LAST_ERROR_MESSAGE_CAP])
{
    char type[32];
    if (last_error == NULL ||
        sscanf(last_error, "WRONGTYPE the key holds a %31[-_ a-zA-Z0-9]", type) != 1) {
        return NULL;
    }
    (void)snprintf(ret, LAST_ERROR_MESSAGE_CAP, "the key in Redis is a %s without an expiry", type);
    return ret;
}

static bool last_error_begins_with_denial(const char *text)
{
    static const char *const codes[] = {"NOPERM ", "NOAUTH ", "WRONGPASS ", "WRONGTYPE "};
    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        if (strncmp(text, codes[i], strlen(codes[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the error that `text` wraps, or NULL. The daemon writes "... (ERROR)" or "...: ERROR",
 * and Redis 6 also "...: -ERROR". The search ends at a quotation, which can be a user's key. */
static const char *last_error_unwrap(const char *text)
{
    for (const char *at = text; *at != '\0' && strncmp(at, " '", 2) != 0; at++) {
        if (strncmp(at, " (", 2) == 0 || strncmp(at, ": ", 2) == 0) {
            return at[2] == '-' ? at + 3 : at + 2;
        }
    }
    return NULL;
}

const char *last_error_classify(const char *last_error)
{
    char message[LAST_ERROR_MESSAGE_CAP];
    if (last_error_describe_data(last_error, message) != NULL) {
        return "not_a_lock";
    }
    /* One Sentinel's denial is not final, because the others can still form a majority. */
    if (strstr(last_error, " Sentinels are usable: ") != NULL) {
        return "outage";
    }
    for (const char *error = last_error; error != NULL; error = last_error_unwrap(error)) {
        if (last_error_begins_with_denial(error)) {
            return "redis_denied";
        }
    }
    return "outage";
}
