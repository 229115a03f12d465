/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sends commands over a stream, and matches the replies to them.
 *
 *     queue ---> out ---> flush ---------------------------> socket
 *       |                   | what it does not take
 *       |                   +-------> writing -------------> socket, then flushed again
 *       v
 *     ring of callbacks <--- replies, in order <--- resp <--- socket
 *
 * `out` and `writing` are two buffers: libuv needs the bytes of a write until it is done, and new
 * commands are collected meanwhile. With TLS, bytes are encrypted before they are written, and
 * decrypted before resp gets them.
 */

#include "daemon/redis/connection/pipeline.h"

#include "daemon/base/alloc.h"
#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/tls.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { PIPELINE_CAP_MIN = 64 };

void pipeline_init(struct pipeline *pipeline, size_t reply_max, struct stats *stats,
                   void (*on_broken)(void *ctx, const char *reason), void *ctx)
{
    pipeline->stats = stats;
    pipeline->on_broken = on_broken;
    pipeline->on_message = NULL;
    pipeline->on_input = NULL;
    pipeline->ctx = ctx;
    pipeline->stream = NULL;
    pipeline->tls = NULL;
    pipeline->is_writing = pipeline->is_halted = false;
    pipeline->resp = resp_new(reply_max);
    buf_init(&pipeline->out);
    buf_init(&pipeline->writing);
    pipeline->slots = NULL;
    pipeline->head = pipeline->len = pipeline->cap = 0;
}

void pipeline_deinit(struct pipeline *pipeline)
{
    assert(pipeline->stream == NULL && pipeline->len == 0);
    resp_free(pipeline->resp);
    buf_deinit(&pipeline->out);
    buf_deinit(&pipeline->writing);
    free(pipeline->slots);
}

static void pipeline_grow(struct pipeline *pipeline)
{
    size_t cap = pipeline->cap > 0 ? 2 * pipeline->cap : PIPELINE_CAP_MIN;
    struct pipeline_command *slots = alloc_bytes(cap * sizeof(*slots));
    for (size_t i = 0; i < pipeline->len; i++) {
        slots[i] = pipeline->slots[(pipeline->head + i) & (pipeline->cap - 1)];
    }
    free(pipeline->slots);
    pipeline->slots = slots;
    pipeline->head = 0;
    pipeline->cap = cap;
}

void pipeline_queue(struct pipeline *pipeline, int argc, const char **argv, const size_t *argv_len,
                    const struct pipeline_command *command)
{
    assert(pipeline->stream != NULL);
    resp_print_command(&pipeline->out, argc, argv, argv_len);
    if (pipeline->len == pipeline->cap) {
        pipeline_grow(pipeline);
    }
    pipeline->slots[(pipeline->head + pipeline->len) & (pipeline->cap - 1)] = *command;
    pipeline->len++;
    pipeline->stats->redis_commands++;
}

const struct pipeline_command *pipeline_oldest(const struct pipeline *pipeline)
{
    return pipeline->len > 0 ? &pipeline->slots[pipeline->head] : NULL;
}

struct pipeline_command *pipeline_newest(struct pipeline *pipeline)
{
    assert(pipeline->len > 0);
    return &pipeline->slots[(pipeline->head + pipeline->len - 1) & (pipeline->cap - 1)];
}

static bool pipeline_pop(struct pipeline *pipeline, struct pipeline_command *ret)
{
    if (pipeline->len == 0) {
        return false;
    }
    *ret = pipeline->slots[pipeline->head];
    pipeline->head = (pipeline->head + 1) & (pipeline->cap - 1);
    pipeline->len--;
    return true;
}

/* A published message: "message", the channel, the text; or nil, if Redis reports that it has
 * deleted everything. It is not a reply to a command. */
static bool pipeline_is_message(const struct pipeline *pipeline, const struct resp_value *value)
{
    return pipeline->on_message != NULL && value->kind == RESP_LIST && value->n_items == 3 &&
           value->items[0].kind == RESP_TEXT && strcmp(value->items[0].text, "message") == 0 &&
           (value->items[2].kind == RESP_TEXT || value->items[2].kind == RESP_NIL);
}

/* Passes a reply to its command. */
static void pipeline_answer(struct pipeline *pipeline, const struct resp_value *value)
{
    struct pipeline_command command;
    if (pipeline_is_message(pipeline, value)) {
        bool has_text = value->items[2].kind == RESP_TEXT;
        pipeline->on_message(pipeline->ctx, has_text ? value->items[2].text : "",
                             value->items[2].len);
        return;
    }
    bool is_reply = pipeline_pop(pipeline, &command);
    if (value->kind == RESP_ERROR && !(is_reply && command.is_probe)) {
        pipeline->stats->redis_errors++;
    }
    if (is_reply) {
        command.on_done(command.ctx, value, NULL);
    } else if (value->kind == RESP_ERROR) {
        /* "ERR max number of clients reached" and similar errors */
        pipeline->on_broken(pipeline->ctx, value->text);
    } else {
        pipeline->on_broken(pipeline->ctx, "Redis sent an unexpected reply");
    }
}

/* Decrypts the input and feeds it to the parser. Returns NULL, or why TLS has ended. */
static const char *pipeline_open(struct pipeline *pipeline, size_t n_read)
{
    ssize_t len;
    tls_feed(pipeline->tls, pipeline->read_buf, n_read);
    while ((len = tls_read(pipeline->tls, pipeline->read_buf, sizeof(pipeline->read_buf))) > 0) {
        resp_feed(pipeline->resp, pipeline->read_buf, (size_t)len);
    }
    if (tls_is_due(pipeline->tls)) {
        int r = pipeline_flush(pipeline);
        (void)r; /* if the peer has gone, its last messages must still be read */
    }
    return len < 0 ? tls_fault(pipeline->tls) : NULL;
}

static void pipeline_on_read(uv_stream_t *stream, ssize_t n_read, const uv_buf_t *room)
{
    struct pipeline *pipeline = stream->data;
    const struct resp_value *value;
    const char *fault = NULL;
    int r = RESP_E_MORE;
    if (pipeline->is_halted || n_read == 0) {
        return;
    }
    if (n_read < 0) {
        pipeline->on_broken(pipeline->ctx, n_read == UV_EOF ? "Redis closed the connection"
                                                            : uv_strerror((int)n_read));
        return;
    }
    if (pipeline->on_input != NULL) {
        pipeline->on_input(pipeline->ctx);
    }
    pipeline->heard_at_ms = clock_now_ms();
    if (pipeline->tls == NULL) {
        resp_feed(pipeline->resp, room->base, (size_t)n_read);
    } else {
        fault = pipeline_open(pipeline, (size_t)n_read);
    }
    /* Any callback may stop the pipeline, so this is checked after each. */
    while (pipeline->stream == stream && !pipeline->is_halted &&
           (r = resp_next(pipeline->resp, &value)) == 0) {
        pipeline_answer(pipeline, value);
    }
    if (pipeline->stream != stream || pipeline->is_halted) {
        return;
    }
    if (r == RESP_E_BAD) {
        pipeline->on_broken(pipeline->ctx, resp_fault(pipeline->resp));
    } else if (fault != NULL) {
        pipeline->on_broken(pipeline->ctx, fault);
    } else if (pipeline->len == 0 && pipeline->on_message == NULL &&
               !resp_is_between(pipeline->resp)) {
        pipeline->on_broken(pipeline->ctx, "Redis sent unexpected data");
    }
}

static void pipeline_on_alloc(uv_handle_t *handle, size_t wanted, uv_buf_t *ret)
{
    struct pipeline *pipeline = handle->data;
    (void)wanted;
    *ret = uv_buf_init(pipeline->read_buf, sizeof(pipeline->read_buf));
}

static void pipeline_on_written(uv_write_t *write, int status)
{
    struct pipeline *pipeline = write->data;
    pipeline->is_writing = false;
    buf_clear(&pipeline->writing);
    if (pipeline->stream == NULL || pipeline->is_halted) {
        return;
    }
    int r = status < 0 ? status : pipeline_flush(pipeline);
    if (r < 0) {
        pipeline->on_broken(pipeline->ctx, uv_strerror(r));
    }
}

int pipeline_flush(struct pipeline *pipeline)
{
    struct buf *out = &pipeline->out;
    if (pipeline->is_writing || pipeline->is_halted) {
        return 0;
    }
    if (pipeline->tls != NULL) {
        out = tls_seal(pipeline->tls, out);
    }
    if (out->len == 0) {
        return 0;
    }
    uv_buf_t bytes = uv_buf_init((char *)buf_bytes(out), (unsigned)out->len);
    int n_written = uv_try_write(pipeline->stream, &bytes, 1);
    pipeline->stats->redis_writes++;
    if (n_written < 0 && n_written != UV_EAGAIN) {
        return n_written;
    }
    buf_consume(out, n_written > 0 ? (size_t)n_written : 0);
    if (out->len == 0) {
        buf_clear(out);
        return 0;
    }
    struct buf empty = pipeline->writing;
    pipeline->writing = *out;
    *out = empty;
    bytes = uv_buf_init((char *)buf_bytes(&pipeline->writing), (unsigned)pipeline->writing.len);
    pipeline->write.data = pipeline;
    int r = uv_write(&pipeline->write, pipeline->stream, &bytes, 1, pipeline_on_written);
    pipeline->is_writing = r == 0;
    return r;
}

int pipeline_start(struct pipeline *pipeline, uv_stream_t *stream, struct tls *tls)
{
    assert(pipeline->stream == NULL && pipeline->len == 0 && !pipeline->is_writing);
    stream->data = pipeline;
    pipeline->stream = stream;
    pipeline->tls = tls;
    pipeline->is_halted = false;
    pipeline->heard_at_ms = clock_now_ms();
    resp_reset(pipeline->resp);
    return uv_read_start(stream, pipeline_on_alloc, pipeline_on_read);
}

void pipeline_stop(struct pipeline *pipeline, const char *reason)
{
    struct pipeline_command command;
    pipeline->stream = NULL;
    pipeline->tls = tls_free(pipeline->tls);
    buf_clear(&pipeline->out);
    while (pipeline_pop(pipeline, &command)) {
        command.on_done(command.ctx, NULL, reason);
    }
}
