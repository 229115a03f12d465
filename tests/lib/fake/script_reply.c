/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Prints replies in the protocol of Redis.
 */

#include "tests/lib/fake/script_reply.h"

#include "tests/lib/fake/verb.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SCRIPT_REPLY_CAP = 8192 };

static _Thread_local struct {
    char text[SCRIPT_REPLY_CAP];
    int len;
} reply;

static void script_reply_begin(int n_lines)
{
    reply.len = snprintf(reply.text, sizeof(reply.text), "*%d\r\n", n_lines);
}

static void script_reply_add(const char *line, int len)
{
    reply.len += snprintf(reply.text + reply.len, (size_t)(SCRIPT_REPLY_CAP - reply.len),
                          "$%d\r\n%.*s\r\n", len, len, line);
    assert(reply.len < SCRIPT_REPLY_CAP);
}

const char *script_reply(const char *lines)
{
    if (!islower((unsigned char)lines[0])) {
        return lines;
    }
    int n_lines = 1;
    for (const char *at = lines; *at != '\0'; at++) {
        n_lines += *at == '\n';
    }
    script_reply_begin(n_lines);
    for (int i = 0; i < n_lines; i++) {
        int len = (int)strcspn(lines, "\n");
        script_reply_add(lines, len);
        lines += len + 1;
    }
    return reply.text;
}

const char *script_reply_success(enum script_name script, int argc, char *const *argv,
                                 int64_t *next_fence)
{
    int n_locks = verb_n_locks(script, argc, argv);
    script_reply_begin(n_locks);
    for (int i = 0; i < n_locks; i++) {
        char line[64] = "ours";
        long long n_fences = verb_n_fences(script, argc, argv, i);
        if (n_fences > 0) {
            (void)snprintf(line, sizeof(line), "ours fence=%" PRId64, *next_fence);
            *next_fence += n_fences;
        }
        script_reply_add(line, (int)strlen(line));
    }
    return reply.text;
}
