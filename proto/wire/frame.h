/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Splits a stream of bytes into lines, for both directions of a connection.
 *
 * A line ends with \n; a \r before it is not part of it. Each byte is looked at once. A line that
 * arrives whole is lent from the fed bytes without a copy. Only the beginning of an unfinished line
 * is kept: at most `line_max` bytes, and one that may be the \r.
 *
 *     frame_feed(&frame, bytes, len);
 *     while ((r = frame_next(&frame)) == 0)
 *         ... frame.line is good until the next call, or a pause ...
 *     r is FRAME_E_MORE: all is consumed; feed the next bytes. After FRAME_E_SKIPPED the next
 *     lines follow. Any other error is final.
 *
 * frame_pause() stops early, also inside a line: the bytes are the caller's again. The rest is
 * kept, and frame_next() goes on with it.
 */

#include <stddef.h>

enum {
    FRAME_E_MORE = 1, /* no whole line left in what was fed */
    /* a line is longer than line_max, its end not counted; the stream cannot be used any more */
    FRAME_E_TOO_LONG,
    FRAME_E_NO_MEMORY, /* no memory for a line in pieces, or for a pause; also final */
    /* replaces FRAME_E_TOO_LONG if skips_long_lines is set; `line` is the beginning of the line */
    FRAME_E_SKIPPED,
};

struct frame {
    const char *line; /* without its end, not NUL-terminated, maybe empty; NULL: none */
    size_t line_len;
    const char *fed; /* bytes not consumed yet: borrowed, or in `rest` */
    size_t fed_len;
    char *rest; /* a copy of the bytes left at a pause */
    size_t rest_len;
    char *kept; /* the beginning of a line whose end has not come yet */
    size_t kept_len, kept_cap;
    size_t line_max;
    bool skips_long_lines; /* set by the caller, at any time */
    bool is_skipping;      /* the end of a line that is too long has not come yet */
    bool is_joined;        /* `line` is in `kept`, which is to be forgotten at the next call */
    int failed;            /* the final outcome, or 0 */
};

void frame_init(struct frame *frame, size_t line_max);
void frame_deinit(struct frame *frame);

/* `bytes` must stay valid until frame_next() returns FRAME_E_MORE, or until a pause. All earlier
 * ones must have been consumed. */
void frame_feed(struct frame *frame, const char *bytes, size_t len);
/* Whether there is a line, or something that was fed and not consumed. */
bool frame_has_rest(const struct frame *frame);

/* 0 and the next line, or an outcome above. */
int frame_next(struct frame *frame);
void frame_pause(struct frame *frame);

/* The beginning of an incomplete line. */
const char *frame_begun(const struct frame *frame, size_t *ret_len);
/* The bytes that the frame has allocated. */
size_t frame_memory(const struct frame *frame);
