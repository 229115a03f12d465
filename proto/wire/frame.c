/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Splits a stream of bytes into lines, without looking at what they say.
 *
 * A line that came in pieces is joined in `kept`. Any other lies in the bytes that were fed, which
 * are copied to `rest` at a pause.
 *
 *     kept                fed
 *     [{"jsonrpc":"2.0"]  [,"method":"ping"}\n{"jsonrpc":"2.0","m]
 *      no \n in here       |- joined to kept -||- kept next -----|
 *
 * The \r of a line that ends in \r\n does not count towards its length. So one byte more than
 * line_max may be kept until the \n comes.
 */

#include "proto/wire/frame.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    FRAME_CAP_MIN = 256,
    FRAME_CAP_IDLE = 4096, /* the most that an empty frame keeps: large lines are rare */
};

void frame_init(struct frame *frame, size_t line_max)
{
    assert(line_max > 0);
    *frame = (struct frame){.line_max = line_max};
}

void frame_deinit(struct frame *frame)
{
    free(frame->kept);
    free(frame->rest);
    *frame = (struct frame){.line_max = frame->line_max};
}

static void frame_forget_rest(struct frame *frame)
{
    free(frame->rest);
    frame->rest = NULL;
    frame->rest_len = 0;
}

void frame_feed(struct frame *frame, const char *bytes, size_t len)
{
    assert(!frame_has_rest(frame) || frame->failed);
    frame_forget_rest(frame);
    frame->fed = bytes;
    frame->fed_len = len;
}

bool frame_has_rest(const struct frame *frame)
{
    return frame->line != NULL || frame->fed_len > 0;
}

/* Appends to `kept`. Grows by doubling. False: no memory. */
static bool frame_keep(struct frame *frame, const char *bytes, size_t len)
{
    size_t needed = frame->kept_len + len;
    if (len == 0) {
        return true;
    }
    if (needed > frame->kept_cap) {
        size_t cap = 2 * frame->kept_cap > FRAME_CAP_MIN ? 2 * frame->kept_cap : FRAME_CAP_MIN;
        cap = needed > cap ? needed : cap;
        char *kept = realloc(frame->kept, cap);
        if (kept == NULL) {
            return false;
        }
        frame->kept = kept;
        frame->kept_cap = cap;
    }
    memcpy(frame->kept + frame->kept_len, bytes, len);
    frame->kept_len = needed;
    return true;
}

static void frame_forget(struct frame *frame)
{
    frame->is_joined = false;
    frame->kept_len = 0;
    if (frame->kept_cap > FRAME_CAP_IDLE) {
        free(frame->kept);
        frame->kept = NULL;
        frame->kept_cap = 0;
    }
}

static int frame_fail(struct frame *frame, int outcome)
{
    frame_forget(frame);
    frame_forget_rest(frame);
    frame->line = NULL;
    frame->fed_len = 0;
    frame->failed = outcome;
    return outcome;
}

/* Refuses a line that has no end within the next `reach` bytes. */
static int frame_begin_skip(struct frame *frame, size_t reach)
{
    if (!frame->skips_long_lines) {
        return frame_fail(frame, FRAME_E_TOO_LONG);
    }
    if (!frame_keep(frame, frame->fed, reach)) {
        return frame_fail(frame, FRAME_E_NO_MEMORY);
    }
    frame->fed += reach;
    frame->fed_len -= reach;
    frame->is_joined = frame->is_skipping = true;
    frame->line = frame->kept;
    frame->line_len = frame->kept_len;
    return FRAME_E_SKIPPED;
}

/* Drops the bytes up to the end of the line that was refused. */
static void frame_skip(struct frame *frame)
{
    const char *end = memchr(frame->fed, '\n', frame->fed_len);
    size_t len = end != NULL ? (size_t)(end + 1 - frame->fed) : frame->fed_len;
    frame->fed += len;
    frame->fed_len -= len;
    frame->is_skipping = end == NULL;
}

int frame_next(struct frame *frame)
{
    frame->line = NULL;
    if (frame->is_joined) {
        frame_forget(frame);
    }
    if (frame->is_skipping && frame->fed_len > 0) {
        frame_skip(frame);
    }
    if (frame->failed || frame->fed_len == 0) {
        frame_forget_rest(frame);
        return frame->failed ? frame->failed : FRAME_E_MORE;
    }

    /* Never looks further than a line of the largest size, its \r and its \n could reach. */
    size_t reach = frame->line_max + 2 - frame->kept_len;
    const char *line = frame->fed;
    const char *end = memchr(line, '\n', frame->fed_len < reach ? frame->fed_len : reach);
    size_t len = end != NULL ? (size_t)(end - line) : frame->fed_len;
    if (len >= reach) {
        return frame_begin_skip(frame, reach);
    }
    if ((end == NULL || frame->kept_len > 0) && !frame_keep(frame, line, len)) {
        return frame_fail(frame, FRAME_E_NO_MEMORY);
    }
    if (end == NULL) {
        frame->fed_len = 0;
        frame_forget_rest(frame);
        return FRAME_E_MORE;
    }
    frame->fed += len + 1;
    frame->fed_len -= len + 1;
    frame->is_joined = frame->kept_len > 0;
    if (frame->is_joined) {
        line = frame->kept;
        len = frame->kept_len;
    }
    frame->line = line;
    frame->line_len = len > 0 && line[len - 1] == '\r' ? len - 1 : len;
    if (frame->line_len <= frame->line_max) {
        return 0;
    }
    return frame->skips_long_lines ? FRAME_E_SKIPPED : frame_fail(frame, FRAME_E_TOO_LONG);
}

void frame_pause(struct frame *frame)
{
    bool has_line = frame->line != NULL && !frame->is_joined;
    const char *from = has_line ? frame->line : frame->fed;
    size_t len = (size_t)(frame->fed - from) + frame->fed_len;
    if (len == 0 || frame->rest != NULL) {
        return;
    }
    frame->rest = malloc(len);
    if (frame->rest == NULL) {
        (void)frame_fail(frame, FRAME_E_NO_MEMORY);
        return;
    }
    frame->rest_len = len;
    memcpy(frame->rest, from, len);
    frame->fed = frame->rest + (frame->fed - from);
    frame->line = has_line ? frame->rest : frame->line;
}

const char *frame_begun(const struct frame *frame, size_t *ret_len)
{
    *ret_len = frame->is_joined ? 0 : frame->kept_len; /* a whole line has been taken in */
    return frame->kept;
}

size_t frame_memory(const struct frame *frame)
{
    return frame->kept_cap + frame->rest_len;
}
