/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Matches replies to commands on one connected stream. Commands are collected and leave together;
 * each is answered exactly once, in order: by its reply, or by NULL when the owner stops the
 * pipeline. It has no deadlines, but notes when a command was sent and when bytes came.
 *
 * The struct is embedded in its owner. Callbacks come from the loop and from pipeline_stop() only.
 */

#include "daemon/base/buf.h"
#include "daemon/base/err.h"
#include "daemon/redis/connection/resp.h"

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct resp;
struct stats;
struct tls;

struct pipeline_command {
    reply_fn on_done;
    void *ctx;
    int64_t sent_at_ms;
    bool is_probe; /* an error reply only means "no", and is not counted as an error */
};

enum { PIPELINE_READ_CAP = 16384 };

struct pipeline {
    struct stats *stats;
    void (*on_broken)(void *ctx, const char *reason);
    void (*on_message)(void *ctx, const char *text, size_t len);
    /* Set by the owner, or NULL: bytes have arrived, and their replies are passed on next.
     * heard_at_ms is still the time of the previous input. */
    void (*on_input)(void *ctx);
    void *ctx;
    uv_stream_t *stream; /* NULL: stopped */
    uv_write_t write;
    struct tls *tls; /* NULL: no TLS */
    bool is_writing;
    bool is_halted; /* set by the owner: replies are ignored, and nothing is written */
    struct resp *resp;
    struct buf out, writing; /* to be written; being written by uv_write() */
    /* commands without a reply: a ring, so that a command needs no allocation */
    struct pipeline_command *slots;
    size_t head, len;
    size_t cap; /* 0 or a power of two */
    int64_t heard_at_ms;
    char read_buf[PIPELINE_READ_CAP];
};

/* `reply_max`: the largest allowed reply in bytes. on_broken: the stream has ended or is invalid;
 * `reason` is not escaped. The owner then stops the pipeline. on_message is for a stream that
 * subscribes, and is set by the owner afterwards: it gets the published messages. */
void pipeline_init(struct pipeline *pipeline, size_t reply_max, struct stats *stats,
                   void (*on_broken)(void *ctx, const char *reason), void *ctx);
void pipeline_deinit(struct pipeline *pipeline);

/* 0 or -errno. The stream is borrowed until pipeline_stop(), and the pipeline uses its data
 * pointer. The pipeline owns `tls`; NULL: none. */
int pipeline_start(struct pipeline *pipeline, uv_stream_t *stream, struct tls *tls) MUST_CHECK;
/* Answers all open commands with NULL and `reason`. The owner then closes the stream. */
void pipeline_stop(struct pipeline *pipeline, const char *reason);

/* Queues a command for the next flush. */
void pipeline_queue(struct pipeline *pipeline, int argc, const char **argv, const size_t *argv_len,
                    const struct pipeline_command *command);
/* Writes the queued commands, in one write if the socket takes it. 0 or -errno: the stream is
 * broken. */
int pipeline_flush(struct pipeline *pipeline) MUST_CHECK;

/* The oldest command without a reply; NULL: there is none. */
const struct pipeline_command *pipeline_oldest(const struct pipeline *pipeline);
/* The command that has just been queued. */
struct pipeline_command *pipeline_newest(struct pipeline *pipeline);
