/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Connects a stream to a host: resolves its name, and tries each of its addresses in turn. A Unix
 * socket is a name with one address. Nothing is written to the stream or read from it.
 *
 * The struct is embedded in its owner. After dial_start() comes exactly one on_done, unless
 * dial_end() is called first; after dial_end() comes exactly one on_closed, and then dial_start()
 * may be called again. Both come from the loop, never from inside dial_start() or dial_end().
 */

#include <stdint.h>
#include <uv.h>

struct resolve;
struct resolve_addresses;

struct dial_sinks {
    void (*on_done)(void *ctx, const char *reason); /* NULL: connected; otherwise the reason */
    void (*on_closed)(void *ctx);
    /* The lookup of the name has outlasted the timeout. The attempt continues. */
    void (*on_slow_lookup)(void *ctx);
    void *ctx;
};

struct dial {
    uv_loop_t *loop;
    struct dial_sinks sinks;
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_pipe_t pipe;
        uv_tcp_t tcp;
    } conn;
    uv_timer_t timer;
    struct resolve *resolve; /* NULL: no name is being looked up */
    uv_connect_t connect;
    struct resolve_addresses *addresses; /* NULL: none yet, or a Unix socket */
    size_t n_tried;                      /* of the addresses */
    int64_t timeout_ms;
    const char *timeout_name;
    char reason[96];
    int n_open; /* handles */
    bool has_conn, is_done, is_ending;
};

/* Messages call the timeout by `timeout_name`, which is borrowed. */
void dial_init(struct dial *dial, uv_loop_t *loop, const char *timeout_name,
               const struct dial_sinks *sinks);

/* `unix_path`, or NULL with a host and port. They are not kept. `timeout_ms` applies to each
 * address. The lookup has only the limits of the system's resolver. */
void dial_start(struct dial *dial, const char *unix_path, const char *host, int port,
                int64_t timeout_ms);

/* The connected stream; the caller sets its data pointer. */
uv_stream_t *dial_stream(struct dial *dial);

/* Whether closing the connected stream discards the bytes that the peer has not acknowledged. By
 * default, the kernel keeps sending them. This has no effect on a Unix socket. */
void dial_reset_at_close(struct dial *dial, bool resets);

/* Cancels the attempt, and closes the stream. */
void dial_end(struct dial *dial);
