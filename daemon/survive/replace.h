/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Replaces the running program by another one, for an upgrade while locks are held: the process,
 * its connections and its locks stay.
 *
 *      asked --> a child runs the program on disk: can it take over? --> quiet --> exec
 *                   | no, or no answer in 5 s                              |
 *                   +------------------> all goes on <---------------------+ not quiet in time
 *
 * Quiet means: nothing more is read from clients, and Redis has answered all commands. Then the
 * whole state goes into a file in memory. The new program inherits its descriptor with all others.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"

#include <uv.h>

struct broker;
struct client_context;
struct config;
struct event;
struct journal;
struct listener;
struct server;
struct stats;
struct store;

enum { REPLACE_VERSION = 3 };

/* The parts that are handed over; all borrowed. */
struct replace_parts {
    const char *config_path;      /* NULL: the default one */
    struct config *const *config; /* points to the current configuration, across reloads */
    const char *instance;
    struct broker *broker;
    struct listener *listener;
    struct journal *journal;
    struct client_context *context;
    struct server *server;
    struct stats *stats;
    struct store *store;
    void (*post)(void *ctx, const struct event *event); /* queues an event for the broker */
    void *post_ctx;
};

/* The output of `rlockd --can-take-over=VERSION` if it can read the state of that version. */
#define REPLACE_YES "yes\n"
bool replace_can_read(int64_t version);

enum replace_state { REPLACE_NONE, REPLACE_ASKING, REPLACE_PAUSING };

/* Embedded in its owner. */
struct replace {
    struct replace_parts parts;
    enum replace_state state;
    pid_t child; /* the program that is asked ... */
    uv_poll_t answer;
    int answer_fd;
    bool is_able;    /* ... and its answer */
    bool is_refused; /* replace_cancel() has been called */
    uv_timer_t timer;
    char program[4096];
};

void replace_open(struct replace *replace, uv_loop_t *loop, const struct replace_parts *parts);
void replace_close(struct replace *replace);

/* Cancels a replacement and refuses later ones, because the daemon stops. */
void replace_cancel(struct replace *replace);

/* Begins a replacement. Reasons why it is not possible are logged. */
void replace_begin(struct replace *replace);

/* Call this at the end of each turn of the loop. `has_events`: the broker has yet to handle posted
 * events. The call does not return if the program is replaced now. */
void replace_tick(struct replace *replace, bool has_events);

/* Whether news about the connections to Redis must be held back for now. */
bool replace_holds_links(const struct replace *replace);

/* The state that the program before this one has left: its descriptors, and the rest for
 * replace_take_over(). Borrowed from a mapping that stays. */
struct replace_predecessor {
    struct record_input in;
    char instance[37];
    char redis_run[48]; /* the run of Redis that has the leases; "": not known */
    int passed_fd, own_fd, lock_fd, journal_file_fd;
};

/* Reads the beginning of the state, and takes over the seed of all tables. `fd` is -1 if there was
 * no program before. 0 or -1, which is logged. */
int replace_read_predecessor(int fd, struct replace_predecessor *ret) MUST_CHECK;
/* At the first connection to Redis: whether it is the same run of Redis as before. */
bool replace_is_same_redis(struct replace_predecessor *predecessor, const char *run_id);
/* Reads the rest into new parts. 0; or -1, and the process can only end. */
int replace_take_over(struct replace_predecessor *predecessor,
                      const struct replace_parts *parts) MUST_CHECK;

/* SIG_UNBLOCK delivers the signals that came while they were blocked; see sigprocmask(2). */
void replace_block_signals(int how);
