/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A connection to Redis that is made again whenever it breaks.
 *
 * It connects, goes through the handshake (handshake.h), and is up when all of its replies were
 * good; a replica is refused. It keeps its own deadlines. After a break it reconnects by itself,
 * with the pauses of backoff.h. If an attempt does not reach the server, the pause counts from the
 * start of that attempt.
 *
 * connect_timeout_ms applies to each step, so that a distant or busy server can be reached: to
 * each address, and to each wait for input during the handshakes of TLS and Redis. Both handshakes
 * together end after LINK_HANDSHAKE_STEPS_MAX times that timeout. If the lookup of the host name
 * outlasts the timeout, the link is down with that reason, but its attempt continues.
 *
 * A busy server gets more time instead of more connections. A handshake that has timed out can
 * still complete during the pause before the next attempt. And after a reply that took more than
 * half of its timeout, both timeouts are up to three times as long for a while. A server that does
 * not answer at all gets no extra time. If a master behind a proxy or a DNS name dies while it
 * counts as late, the daemon needs the extra time to notice that. The time limits of clients'
 * requests never change.
 *
 * A link with a channel subscribes to it instead of loading scripts. It takes no commands, and
 * passes on the messages of the channel.
 *
 * Commands are answered in their order, each exactly once: by its reply, or by NULL if the
 * connection broke. A reply that fits no command, or is not valid RESP, breaks the connection.
 *
 * A closed connection sends nothing more, also after a crash of the daemon. Otherwise the kernel
 * would retransmit a command for minutes, and Redis could execute it after the daemon has undone
 * it. A command that Redis or a proxy has already received can still be executed.
 */

#include "daemon/base/host_port.h"
#include "daemon/base/text.h"
#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/resp.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>
#include <uv.h>

struct link;
struct link_config;
struct resolve_addresses;
struct stats;

/* The same values as enum link_state of core/event.h, which this folder may not include. */
enum { LINK_STATE_CONNECTING = 1, LINK_STATE_UP, LINK_STATE_DOWN };

/*
 * The callbacks of a link. on_state: whenever the state changes, or the reason for being
 * down; `text` is link_failure() while the link is down, NULL otherwise. The first one,
 * LINK_STATE_CONNECTING, comes in the first turn of the loop. A broken connection is first
 * "connecting" again, with a first try at once or soon; when a try fails it is "down", and stays so
 * until one succeeds. It is "down" too when a connection broke too soon after its start to be
 * trusted, and the next try is a long pause away. When a connection breaks, all commands are
 * answered (NULL) before on_state.
 */
struct link_sinks {
    void (*on_state)(void *ctx, int link_state, const char *text);
    /* For a link that subscribes; the text is valid until the callback returns. */
    void (*on_message)(void *ctx, const char *text, size_t len);
    /* Optional. The handshake with this run of Redis has succeeded; `run_id` is "" if it is hidden.
     * If the callback returns false, the link is not up before link_end_check(). `addresses` are
     * those of the host, or NULL for a Unix socket. Both are valid until the callback returns. */
    bool (*on_greeted)(void *ctx, const char *run_id, const struct resolve_addresses *addresses);
    void *ctx;
};

/* the link is not up: nothing was queued, and the callback will not be called */
enum { LINK_E_DOWN = 1 };
enum { LINK_WORDS_MAX = 16 }; /* of link_ask() */
/* Enough for TLS, both rounds of the handshake, and a step for each script. */
enum { LINK_HANDSHAKE_STEPS_MAX = 15 };

/* The configuration and its strings are copied; password, scripts, the ctx of the sinks and stats
 * are borrowed. Connecting begins in the first turn of the loop. */
struct link *link_open(uv_loop_t *loop, const struct link_config *config,
                       const struct link_sinks *sinks, struct stats *stats);
/* The daemon stops. From now on, a connection that is closed still delivers its commands, unless
 * one of them sets a lease. */
void link_begin_stop(struct link *link);
/* Answers all open commands with NULL, then closes. After this, on_state is not called. The memory
 * is freed when the loop has closed the handles. Accepts NULL. */
void link_close(struct link *link);

/* Changes timeouts and pauses at once, and the rest with the next connection. */
void link_reconfigure(struct link *link, const struct link_config *config);

/* The same, but also leaves the current server at once, because of `text`, for the address in the
 * configuration. Do not call this from a callback of this link. */
void link_move(struct link *link, const struct link_config *config, const char *text);

/* The server has become reachable. If the link is down, it begins a new attempt at once, unless its
 * present attempt has reached the server. Do not call this from a callback of this link. */
void link_retry_now(struct link *link);

/* Whether the link waits for link_end_check(). It stops waiting if its connection breaks. */
bool link_awaits_check(const struct link *link);
/* The link is up, or its attempt has failed because of `refusal` if that is not NULL. Do not call
 * this from a callback of this link. */
void link_end_check(struct link *link, const char *refusal);

/* Queues one command, which the next link_flush() sends. 0 or LINK_E_DOWN. The caller limits how
 * much is queued. on_done is called from the loop and from link_close(), never from inside
 * link_send() or link_flush(). */
int link_send(struct link *link, int argc, const char **argv, const size_t *argv_len,
              reply_fn on_done, void *ctx);
/* The same for a few plain words, of which the last is followed by NULL. */
static inline int link_ask(struct link *link, const char **words, reply_fn on_done, void *ctx)
{
    size_t lens[LINK_WORDS_MAX];
    int n = 0;
    for (; words[n] != NULL; n++) {
        assert(n < LINK_WORDS_MAX);
        lens[n] = strlen(words[n]);
    }
    return link_send(link, n, words, lens, on_done, ctx);
}
/* Like link_ask(), for a question that Redis need not allow: its error counts in no statistics. */
int link_probe(struct link *link, const char **words, reply_fn on_done, void *ctx);
/* Call this after queueing a command that sets a lease. While a short lease lasts, a late server
 * gets no extra time, because a dead connection must be noticed before the lease is at risk. */
void link_note_lease(struct link *link, int64_t ttl_ms);
/* Writes the commands since the last call, in one write if the socket takes it. Call this once in
 * each turn of the loop. */
void link_flush(struct link *link);

/* Why link_send() returns LINK_E_DOWN, as a printable message that names the server:
 * "cannot connect to Redis at db1:6379 (connection refused)". */
const char *link_failure(const struct link *link);
/* Only the reason of that failure, for a report that already names the server. */
const char *link_reason(const struct link *link);
/* Prints such a message about a reply that the caller cannot use. `reason` must be printable. */
void link_print_rejection(const struct link *link, const char *reason, char ret[TEXT_REASON_CAP]);
/* Whether the server has answered the last attempt to connect, although the handshake failed. */
bool link_is_rejected(const struct link *link);
/* Whether the link is down, and its attempt still waits for the lookup of the host name. */
bool link_has_slow_lookup(const struct link *link);
/* The numeric address of the server; "" if the link is not up, or uses a Unix socket. */
const char *link_peer_address(struct link *link, char ret[HOST_PORT_HOST_CAP]);
/* The server's run_id; "" if the link is not up, or Redis does not allow INFO. */
const char *link_run_id(const struct link *link);
/* How long the last reply has taken. */
int64_t link_round_trip_ms(const struct link *link);

/* The password's file, if the next connection will find a new password in it; otherwise NULL. */
const char *link_find_new_password(const struct link *link);

/* Whether the handshake has found a policy that evicts keys. */
bool link_can_evict(const struct link *link);

/* Facts about the server, for `rlock doctor`. */
struct link_facts {
    char place[HOST_PORT_TEXT_CAP]; /* its address; "": it is not known */
    char version[HANDSHAKE_VERSION_CAP];
    char refused[HANDSHAKE_REFUSED_CAP]; /* see handshake_print_refused() */
    char username[TEXT_SAFE_CAP];        /* "": the default user */
    bool is_down;                        /* false while the link is still connecting */
};
void link_describe(const struct link *link, struct link_facts *ret);

/* The replies do not match the commands: gives the connection up, soon, from the loop. Until then
 * replies are ignored, and link_send() returns LINK_E_DOWN. */
void link_break(struct link *link, const char *text);
