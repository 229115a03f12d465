/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Fuzzes the parsers of a client's lines, up to the typed message: frame, rpc, message. The first
 * byte sets the size of the pieces in which the rest arrives. Each outcome is printed, which checks
 * that foreign text comes out as JSON.
 *
 * Each input is read twice: as on any connection, and as in a named session with a small limit,
 * which skips long lines and looks for their ids.
 */

#include "proto/wire/bad_line.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "proto/wire/plain_json.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

enum { LINE_MAX_USUAL = 4096, LINE_MAX_SMALL = 60 };

static void check_print(struct rpc_id id, const char *fault)
{
    static char room[PRINT_ROOM];
    struct print print = print_into(room, sizeof(room));
    struct message_error error = MESSAGE_ERROR(WIRE_INVALID_PARAMS);
    error.message = fault;
    message_print_error(&print, id, &error);
    assert(!print.full);
    /* An id can be an integer of more than 64 bits. */
    json_t *back = json_loadb(room, (size_t)(print.at - room),
                              JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
    assert(back != NULL);
    json_decref(back);
}

static void take_call(const struct rpc_call *call)
{
    static const struct terms defaults = {1000, 1000, 100, 3, 500, FOREVER, .auto_refresh = true};
    struct message message;
    char fault[MESSAGE_FAULT_CAP];
    if (!call->is_valid) {
        check_print(call->id, NULL);
        return;
    }
    int r = message_parse(call, &defaults, &message, fault);
    check_print(call->id, r != 0 ? fault : NULL);
    if (r != 0 || message.method != METHOD_LOCK) {
        return;
    }
    assert(message.key_len >= 1 && message.key_len <= MESSAGE_KEY_MAX);
    assert(message.terms.ttl_ms >= MESSAGE_TTL_MS_MIN &&
           message.terms.ttl_ms <= MESSAGE_TTL_MS_MAX);
    assert(message.note_len <= MESSAGE_NOTE_MAX);
}

/* It is what jansson reads there, or jansson is asked. */
static void check_plain(const char *line, size_t len)
{
    json_t *plain = plain_json_load(line, len);
    if (plain != NULL) {
        json_t *same = json_loadb(line, len, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, NULL);
        assert(json_equal(plain, same));
        json_decref(same);
        json_decref(plain);
    }
}

/* The copy has the size of the line, so that a sanitizer sees a read past its end. */
static void check_bad_line(const char *line, size_t len)
{
    char *copy = malloc(len > 0 ? len : 1);
    assert(copy != NULL);
    check_print(bad_line_find_id(memcpy(copy, line, len), len), NULL);
    free(copy);
}

static void take_line(const char *line, size_t len)
{
    struct rpc rpc;
    struct rpc_call call;
    check_plain(line, len);
    check_bad_line(line, len);
    if (rpc_open(&rpc, line, len) == 0) {
        size_t n_calls = 0;
        while (rpc_next(&rpc, &call)) {
            take_call(&call);
            n_calls++;
            if (n_calls % 2 == 1 && rpc.n_taken < rpc.n_calls) {
                rpc_pause(&rpc);
                rpc_resume(&rpc, line);
            }
        }
        assert(n_calls >= 1 && n_calls <= RPC_BATCH_MAX);
    }
    rpc_close(&rpc);
}

static void take_all(const char *bytes, size_t len, size_t piece)
{
    struct frame frame;
    frame_init(&frame, LINE_MAX_USUAL);
    int r = FRAME_E_MORE;
    for (size_t at = 0; at < len && r == FRAME_E_MORE; at += piece) {
        frame_feed(&frame, bytes + at, len - at < piece ? len - at : piece);
        while ((r = frame_next(&frame)) == 0) {
            take_line(frame.line, frame.line_len);
        }
    }
    frame_deinit(&frame);
}

/* The frame's line is the one at `begin`, or its beginning if it is too long. Returns the beginning
 * of the next line. */
static const char *check_framed(const struct frame *frame, int r, const char *begin,
                                const char *end)
{
    const char *line_end = memchr(begin, '\n', (size_t)(end - begin));
    size_t len = (size_t)((line_end != NULL ? line_end : end) - begin);
    assert(frame->line_len <= len && memcmp(frame->line, begin, frame->line_len) == 0);
    if (r == 0) {
        assert(line_end != NULL && frame->line_len <= LINE_MAX_SMALL && frame->line_len + 1 >= len);
    } else {
        assert(r == FRAME_E_SKIPPED && frame->line_len > LINE_MAX_SMALL);
        check_bad_line(frame->line, frame->line_len);
    }
    return line_end != NULL ? line_end + 1 : end;
}

/* Each line comes out once, whatever the pieces are, and also if the reader pauses after it. */
static void skip_long_lines(const char *bytes, size_t len, size_t piece)
{
    struct frame frame;
    const char *next = bytes, *end = bytes + len;
    frame_init(&frame, LINE_MAX_SMALL);
    frame.skips_long_lines = true;
    for (size_t at = 0; at < len; at += piece) {
        frame_feed(&frame, bytes + at, len - at < piece ? len - at : piece);
        for (int r; (r = frame_next(&frame)) != FRAME_E_MORE;) {
            next = check_framed(&frame, r, next, end);
            frame.line = NULL;
            if (piece % 2 == 0) {
                frame_pause(&frame);
            }
        }
    }
    assert(memchr(next, '\n', (size_t)(end - next)) == NULL);
    frame_deinit(&frame);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    if (len > 0) {
        take_all((const char *)data + 1, len - 1, data[0] + 1u);
        skip_long_lines((const char *)data + 1, len - 1, data[0] + 1u);
    }
    return 0;
}
