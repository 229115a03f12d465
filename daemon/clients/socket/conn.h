/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One client connection: lines in, bytes out. It does not know what the lines mean. Its owner, a
 * session, provides the output buffer and the user.
 *
 * Reading: when the loop reports new bytes, the connection is put into a queue. The queue is served
 * after everything else in that turn. Users take turns, and then the connections of each. Each
 * connection is read for at most CONN_VISIT_LEN bytes at a time, and fewer if they cause much work,
 * even if that stops inside a line. A turn has a limit as well; connections that were not served
 * are first in the next one. New connections wait in the same queue, so that the cost of accepting
 * them is their user's. If many connections end together, they take turns with their user's other
 * connections. Visits and turns are shorter while a user floods beside another (base/pressure.h).
 *
 * Writing: output is collected, and written once a turn by conn_set_write(). A client that does not
 * read its replies is disconnected when they exceed the limit. A client that has closed its side
 * gets a short time to read them. If the client's process has died, all that it had sent is read,
 * and nothing more. If a user has more than half of the memory that is allowed, clients that do not
 * read are not read either, but their end is still noticed.
 *
 *      NEW --> OPEN -------------> WRITING --> FINISHING          from each of them to CLOSED
 *                '--> DRAINING -------^
 */

#include "daemon/base/buf.h"
#include "daemon/base/err.h"
#include "daemon/base/pressure.h"
#include "daemon/base/user.h"
#include "daemon/clients/socket/busy_poll.h"
#include "proto/wire/frame.h"

#include <stdint.h>
#include <uv.h>

enum conn_state {
    CONN_NEW = 1, /* accepted; it waits for its first visit */
    CONN_OPEN,
    CONN_DRAINING,  /* its process or the stream has ended: pending input is still read */
    CONN_WRITING,   /* nothing more is read */
    CONN_FINISHING, /* the same, and it ends when the output is written */
    CONN_CLOSED,    /* only its memory is left, until the loop has closed the handle */
};

/* Whether a connection in this state can still receive input. */
static inline bool conn_state_reads(enum conn_state state)
{
    return state == CONN_NEW || state == CONN_OPEN || state == CONN_DRAINING;
}

/* Why a connection ended. After the first two, nothing more is read, but output is still sent: the
 * owner calls conn_finish() after the last reply. After the others, it calls conn_abort(). */
enum conn_end {
    CONN_END_EOF = 1,  /* the client closed its side */
    CONN_END_LINE,     /* a line exceeds the limit */
    CONN_END_ERROR,    /* the stream broke, or the client closed both of its sides */
    CONN_END_DIED,     /* the process that connected is dead, whoever else has the socket */
    CONN_END_OVERFLOW, /* the client does not read its replies */
    CONN_END_MEMORY,   /* its buffers grew while its user is over the memory limit */
    CONN_END_RIGHTS,   /* the client sends file descriptors */
    CONN_END_FINISHED, /* after conn_finish(): all was written */
};

/* Callbacks; each gets the owner. None comes after conn_abort(). */
struct conn_sinks {
    void (*on_open)(void *owner); /* after the connection's first visit */
    /* `line` is valid during the call. False: the line needs more work than one visit allows. The
     * next visit then calls on_more with the same line, possibly at another address. */
    bool (*on_line)(void *owner, const char *line, size_t len);
    bool (*on_more)(void *owner, const char *line);
    /* A line exceeds the limit, and on_end comes next. If the frame skips such lines, the
     * connection goes on, and `begun` is the beginning of the line; otherwise `len` is 0. */
    void (*on_long_line)(void *owner, const char *begun, size_t len);
    /* `len` bytes were read. `is_late`: the connection had to wait for others. */
    void (*on_read)(void *owner, size_t len, bool is_late);
    void (*on_flushed)(void *owner); /* after this turn's attempt to write */
    void (*on_end)(void *owner, enum conn_end why);
};

/* The most that is read from one connection at a time. It is small because one line can cause a
 * hundred times its size in work, and everything that was read is handled before the next
 * connection. */
enum { CONN_VISIT_LEN = 4096 };

/* State that all connections of a listener share. */
struct conn_set {
    uv_loop_t *loop;
    struct conn_sinks sinks;
    const struct user_set *users;
    size_t line_max, output_max;
    struct fair_queue ready; /* connections that have something to be read, and jobs */
    struct conn *dirty;      /* connections that have output, or are finishing */
    uv_check_t check;        /* serves `ready` once a turn */
    uv_idle_t more;          /* keeps the loop from sleeping */
    size_t n_conns;          /* connections not yet freed */
    void (*on_empty)(void *ctx);
    void *on_empty_ctx;
    bool is_paused; /* no new input is read; input already read is still handled */
    bool has_read;  /* since the loop has last polled */
    struct busy_poll busy_poll;
    struct pressure pressure; /* a user who uses up a visit counts as flooding */
    uint64_t n_turns;
    size_t turn_left, visit_left; /* see conn_set_spend() */
    char read_buf[CONN_VISIT_LEN];
};

struct conn {
    struct conn_set *set;
    void *owner;
    struct buf *out;                   /* the owner's output buffer */
    struct user *user;                 /* borrowed until conn_abort() */
    struct fair_queue_item queue_item; /* in set->ready */
    uint64_t ready_at;                 /* the turn in which it was queued */
    uv_poll_t poll;
    int fd;
    int events; /* the events that `poll` waits for */
    enum conn_state state;
    enum conn_end drained; /* DRAINING: why it will end ... */
    size_t last_len;       /* ... and how many bytes are still to be read */
    bool may_send_fds;     /* the client can send descriptors: unwanted_fds.h */
    bool is_ready;         /* known to have input, so the loop does not poll for it */
    bool is_dirty;         /* in set->dirty */
    bool is_socket_full;
    bool is_paused;  /* not read until the client reads its replies */
    bool is_hung_up; /* the client sends no more: its input is read, even if it was paused */
    struct conn *prev_dirty, *next_dirty;
    struct frame frame;
};

/* Counts the cost of handling the input, in bytes of memory or work worth as much. This connection
 * can be read for less then, and so can the others in this turn. */
void conn_set_spend(struct conn_set *set, size_t n_bytes);
/* Whether the connection has used up its share of this turn. */
bool conn_set_is_spent(const struct conn_set *set);

/* Work for a user that waits for its turn like one of the user's connections. */
struct conn_job {
    struct fair_queue_item queue_item; /* in conn_set.ready */
    void (*run)(void *ctx);
    void *ctx;
};
/* Has the job run once, unless it is removed or the set is closed before its turn. */
void conn_set_add_job(struct conn_set *set, struct user *user, struct conn_job *job);
/* Harmless if the job has run. */
void conn_set_remove_job(struct conn_set *set, struct conn_job *job);

/* Opens a connection on a non-blocking descriptor, which it will close. `out` stays the owner's. */
struct conn *conn_open(struct conn_set *set, int fd, struct user *user, struct buf *out,
                       void *owner);

/* After conn_open(), for a connection that another run of the daemon had: `begun` is the start of
 * an incomplete line; `out` already has the unsent output. */
void conn_restore(struct conn *conn, const char *begun, size_t begun_len);

/* Whether the client has closed its socket. To recv() that looks the same as a client that has only
 * shut down its sending side. */
bool conn_is_hung_up(const struct conn *conn);

/* Reads from the connection again. */
void conn_unpause(struct conn *conn);

/* Has `out` written after this turn. */
void conn_flush_later(struct conn *conn);

/* Reads the input that has arrived so far, then ends the connection. Later input is ignored: it may
 * come from a child process that shares the socket. */
void conn_drain(struct conn *conn, enum conn_end why);

/* Reads no more lines. */
void conn_stop_reading(struct conn *conn);
/* Reads no more lines, and ends when the output has been written. */
void conn_finish(struct conn *conn);
/* Tells the owner that the connection ends. */
void conn_end(struct conn *conn, enum conn_end why);
/* Closes at once. Memory is freed when the loop has closed the handle. */
void conn_abort(struct conn *conn);

/* `set` is zeroed except for users, line_max and output_max, which may change at any time. */
void conn_set_init(struct conn_set *set, uv_loop_t *loop, const struct conn_sinks *sinks);
/* Closes the set's own handles, after its owner has aborted all connections. Calls `on_empty` when
 * the last one is closed, maybe at once. */
void conn_set_close(struct conn_set *set, void (*on_empty)(void *ctx), void *ctx);
/* Writes what was printed, at most one write per client. */
void conn_set_write(struct conn_set *set);
/* Ends a turn. It writes too, unless clients were read: then the next turn follows at once, and
 * begins with that. */
void conn_set_flush(struct conn_set *set);
