/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The connection to the daemon, as bytes and lines. It does not look at their content, and blocks
 * only in connect(2).
 *
 *     poll_fd (epoll) --> fd, the socket: another one after each new connection
 *                  `----> timer_fd: see stream_wake_at()
 *
 * So a program that polls has one descriptor for as long as it has the client.
 */

#include "proto/wire/frame.h"

#include <poll.h>
#include <stdint.h>
#include <sys/un.h>

enum { STREAM_READ_MAX = 16384 };

struct stream {
    struct sockaddr_un address;
    int poll_fd;
    int fd;             /* -1: no connection */
    int timer_fd;       /* -1: was never needed */
    int64_t wake_at_ms; /* when timer_fd becomes ready */
    int former_fd;      /* -1: none; see stream_detach() */
    uint32_t awaited;   /* the events of epoll(7) that poll_fd waits for on the socket */
    int fatal_error;    /* see stream_fail(); 0: none */
    int send_error;     /* the errno of a failed send(2); 0: none */
    bool is_read;       /* the last read was a short one, so the socket was empty then */
    char *out;          /* queued output */
    size_t out_len, out_cap;
    struct frame frame;
    char read_buf[STREAM_READ_MAX];
};

/* Connects. 0 or -errno. The caller calls stream_close() in both cases. */
int stream_open(struct stream *stream, const char *path, int timeout_ms);
void stream_close(struct stream *stream);
/* Ends the connection, but keeps the descriptor: the program may still poll its number. */
void stream_end(struct stream *stream);

/* Closes a broken connection, and discards its queued output. */
void stream_hang_up(struct stream *stream);
/* Gives up the connection, but keeps its descriptor open until stream_close_former(): closing it
 * would end the session. */
void stream_detach(struct stream *stream);
void stream_close_former(struct stream *stream);
/* Connects to the same path again, without waiting. 0, or -errno, after which the caller hangs
 * up. */
int stream_reconnect(struct stream *stream);

/* Makes poll_fd ready at that instant, which can be DEADLINE_NEVER. 0 or -errno. */
int stream_wake_at(struct stream *stream, int64_t at_ms);
/* The socket, for a blocking call to poll; that costs less than the epoll set. poll(2) ignores it
 * while there is no connection. */
struct pollfd stream_pollfd(const struct stream *stream);

/* Queues bytes, and sends what is possible without waiting. 0 or -ENOMEM. */
int stream_send(struct stream *stream, const char *bytes, size_t len);
/* Queues bytes, to be sent along with the next ones. */
int stream_put(struct stream *stream, const char *bytes, size_t len);
void stream_flush(struct stream *stream);
/* Whether there is a connection on which no send has failed. */
bool stream_is_usable(const struct stream *stream);
/* Whether the daemon has not read all bytes that were queued or sent on this connection. */
bool stream_has_unread_output(const struct stream *stream);
/* Records an errno that must end the client, because a line could not be queued. */
void stream_fail(struct stream *stream, int error);

enum { STREAM_E_MORE = 1 }; /* no whole line has come yet */

/*
 * Reads the next line, which is valid until the next call. Returns 0, STREAM_E_MORE, or a negative
 * errno at the end; -ECONNRESET if the daemon has closed the connection. After a failed send, the
 * messages that have arrived are read first, since the last `lost` may be among them.
 */
int stream_next(struct stream *stream, const char **ret_line, size_t *ret_len);
/* Sends queued output, and discards all input. Returns STREAM_E_MORE while the connection is open,
 * 0 if the daemon has closed it after reading everything, and otherwise a negative errno. */
int stream_drain(struct stream *stream);
