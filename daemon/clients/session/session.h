/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A session: everything that a client has in the daemon. The connection is only where it prints.
 *
 * Each request goes through the main loop and is answered when its turn comes there, even if it
 * needs no decision. So no reply overtakes an event that was due before it.
 *
 *      call.c    line --> rpc --> message --> request (kept here)
 *      handle.c                   message --> event ----------------------> main loop
 *      reply.c   line <-- message <---------- request (found by id) <-- effect <-- main loop
 *
 * The core has the session's claims, and knows the session by its id only. lifetime.h says when
 * sessions begin and end.
 */

#include "daemon/base/heap.h"
#include "daemon/clients/peer/process.h"
#include "daemon/clients/peer/rights.h"
#include "daemon/clients/session/batch.h"
#include "daemon/clients/session/request.h"
#include "daemon/clients/socket/conn.h"

struct broker;
struct process_watch;
struct stats;

enum { SESSION_TOKEN_LEN = 32 }; /* 128 random bits, as hexadecimal digits */

/*
 *  accept --> CONNECTED <----- resume ------ AWAY --> the grace or the process ends: OVER
 *                |  |                         ^
 *                |  '-- connection ends, grace -'
 *                |----- connection ends, no grace: OVER
 *                '----- half-closed, or `bye` --> LEAVING --> the last reply is sent: OVER
 *
 *  lock with `detached` --> DETACHED --> unlocked with the token, or lost: OVER
 */
enum session_state {
    SESSION_CONNECTED = 1,
    SESSION_AWAY,     /* its client has no connection, and may come back */
    SESSION_LEAVING,  /* its locks are given back; open requests are still answered */
    SESSION_DETACHED, /* it has no client, see detach.h and session_replies_to_daemon() */
    SESSION_OVER, /* only its memory is left, and its process until the core has ended its locks */
};

struct session_config {
    const char *instance; /* of this daemon; borrowed */
    int64_t connections_per_user_max;
    int64_t line_max, output_max;
    int64_t grace_max_ms;  /* 0: no session outlives its connection */
    bool has_journal;      /* sessions outlive the daemon */
    const struct acl *acl; /* borrowed until the next reload */
};

/* The kind of the timer that ends a session. The set's owner uses other kinds in `due`. */
enum { SESSION_DUE_END = 0 };

/* How sessions reach the layers above them. */
struct session_hooks {
    void (*post)(void *ctx, const struct event *event);
    /* Sends the output of a session whose requests come from another daemon. */
    void (*answer_daemon)(void *ctx, const char *reply, size_t len);
    /* The request's client has left, so the request should not wait any longer. */
    void (*hurry)(struct request *request);
    /* Handles one of the owner's timers, which must be cleared or set to a later time. */
    void (*on_due)(void *ctx, struct timer *due);
    /* The daemon stops before the core has ended the session's locks. */
    void (*on_abandoned)(struct session *session);
    /* The last connection is closed, after lifetime_end_all(). */
    void (*on_empty)(void *ctx);
    void *ctx;
};

struct session_set {
    /* The owner sets these members, and requests.free_watcher. The pointers are borrowed. */
    struct session_config config;
    struct session_hooks hooks;
    struct user_set *users;
    struct broker *broker; /* read only */
    struct stats *stats;

    struct conn_set conns;
    struct request_set requests;
    uint64_t list_id; /* the request of the list that was posted last */
    struct rights_book rights;
    struct session *all, *by_token;
    size_t n_away;
    struct id_map departing; /* by id: sessions that are OVER, and await FX_DEPARTED */
    struct session *over;    /* to be freed at the end of the turn */
    struct heap due;         /* timers that are checked in each turn */
    uv_timer_t timer;        /* wakes the loop for `due` */
    uint64_t last_session_id;
};

struct session {
    uint64_t id; /* never reused */
    struct session_set *set;
    enum session_state state;
    struct conn *conn;           /* NULL: AWAY or DETACHED */
    struct process process;      /* the one that connected last */
    struct process_watch *watch; /* of that process; NULL: it cannot be watched */
    bool has_process_ended;      /* nobody is left who could come back */
    bool is_exiting;             /* that process has announced its exit, so its end is no crash */
    bool is_shared;              /* the connection outlives that process: others have the socket */
    /* If the client closes the connection, its program has gone, though its process may go on with
     * another program: nobody can come back to the session. */
    bool closes_for_good;
    bool is_named;   /* its client has chosen its name, see named_session.h */
    bool has_spoken; /* a line that is not blank has come; before that the core knows nothing */
    struct rights rights;

    struct request_table requests;
    struct conn_job cancelling; /* LEAVING: cancels the next requests, from requests.cursor on */
    struct batch *batches;
    struct rpc unread; /* the rest of a batch that takes several visits to read */
    struct batch *unread_batch;
    size_t n_aside, aside_cap; /* replies that batches collect: their bytes, and their memory */

    struct buf out;   /* output that the connection sends next */
    struct buf kept;  /* output that must not overtake the reply to the `hello` that resumes */
    bool is_kept;     /* output goes to `kept`: there is no connection, or that reply is pending */
    size_t n_charged; /* bytes charged to the user for input and output */

    /* The digest of the session's name, or the secret of a detached lock; "": the session ends with
     * its connection. */
    char token[SESSION_TOKEN_LEN + 1];
    int64_t grace_ms;      /* how long it outlives its connection */
    bool lasts_until_exit; /* a watched process can return after the grace, too */
    struct timer until;    /* when it ends, if that is known */

    /* A process for which the client keeps its locks, as the client has described it. It is not
     * saved, because the client repeats it. */
    pid_t leftover_pid;     /* 0: none, or unknown */
    char *leftover_command; /* NULL: none */

    uint64_t job_id; /* of the job that the session has declared (own_jobs.h); 0: none */

    UT_hash_handle hh, hh_token;
    struct session *next; /* in set->over */
};

/* Makes a session, takes over the process, and charges the memory to its user. The caller sets its
 * state, and calls session_count(). */
struct session *session_new(struct session_set *set, uint64_t id, const struct process *process);
/* Frees everything that the session owns, except its process and the struct itself. */
void session_clear(struct session *session);
/* Closes the process of a cleared session. The caller frees the struct. */
void session_close_process(struct session *session);
/* Replaces the description of the leftover process, and charges it. `command` can be NULL. */
void session_set_leftover(struct session *session, pid_t pid, const char *command, size_t len);
/* Adds `sign` to the session counts. Detached locks do not count as connections. */
void session_count(const struct session *session, int sign);

/* Whether the session's requests come from other daemons. A detached session has no client that
 * could call. It is either a lock whose token was used on another host (remote_token.h), or it
 * exists only to answer one `list` (remote_list.h). */
static inline bool session_replies_to_daemon(const struct session *session)
{
    return session->state == SESSION_DETACHED;
}

struct session *session_find(const struct session_set *set, uint64_t id);
/* The same, but also finds a session that is over while the core still ends its locks. */
struct session *session_find_owner(const struct session_set *set, uint64_t id);
/* NULL if this user has no session with the token. `user` NULL matches any user. */
struct session *session_find_token(const struct session_set *set, const char *token, size_t len,
                                   const struct user *user);
/* Makes session_find_token() find the session by this token, or by a random one if `token` is NULL.
 * A token gives access to the session's locks, so it is never logged. */
void session_set_token(struct session *session, const char *token);
void session_drop_token(struct session *session);
void session_print_token(const unsigned char bytes[SESSION_TOKEN_LEN / 2],
                         char ret[SESSION_TOKEN_LEN]);

/* Schedules the end of a session without a connection for now. Its token is invalid at once. */
void session_give_up(struct session *session);
/* Schedules the end of a session without a connection if it has no request, and has lost or
 * released all its keys. */
void session_end_idle(struct session *session);

/* --- events --- */

/* Posts an event of the session to the main loop. */
void session_post(struct session *session, const struct event *event);
/* Posts the event of a call on a key, as soon as earlier calls of its batch allow. `batch` is NULL
 * for a call on a line of its own, `request` for a notification. */
void session_begin_call(struct session *session, struct batch *batch, struct request *request,
                        const struct event *event);
/* Posts a request that the daemon answers from its own state when its turn comes. */
void session_post_echo(struct request *request);
/* Posts an EV_INSPECT that the daemon itself needs in order to answer the request. */
void session_post_inspect(struct request *request, const char *key, size_t key_len);
/* Posts the next LIST, if none is under way. */
void session_post_list(struct session_set *set);
/* If there is a journal, locks that the session takes from now on also outlive the daemon. Call
 * this again whenever a member that session_record.h saves has changed. */
void session_make_durable(struct session *session);
/* Answers a request with an error. `fault` is a constant sentence, or NULL. */
void session_fail(struct request *request, enum wire_error error, const char *fault);
/* Both answer with `cancelled`. session_withdraw() is for a request parked in its batch. */
void session_cancel(struct request *request);
void session_withdraw(struct request *request);

/* --- replies --- */

/* A batch is open while its calls are read. `is_serial`: one of them has several keys. */
struct batch *session_open_batch(struct session *session, bool is_serial);
void session_close_batch(struct session *session, struct batch *batch);
/* Counts the replies that a batch collects as output that the client has not read yet. */
void session_count_aside(struct session *session, const struct batch *batch, int sign);

/* The buffer for notices. Call session_printed() afterwards. */
struct buf *session_out(struct session *session);
/* Has the output sent at the end of the turn. A client that does not read it is dropped when there
 * is more than allowed. Output for a client that is away is discarded. */
void session_printed(struct session *session);
/* Charges all that is kept for the client to its user, at the end of a turn. Until then it is
 * bounded by the limit of a turn. False: the user has too much. */
bool session_charge(struct session *session) MUST_CHECK;
/* The buffer for the reply to a request. Call session_close_reply() afterwards, which frees the
 * request. */
struct buf *session_open_reply(struct request *request);
void session_close_reply(struct request *request);
/* Counts a request that is answered with this error. */
void session_count_error(struct session_set *set, enum wire_error error);

/* Reads nothing more, and ends the connection when the output is written, or after 2 s. */
void session_hang_up(struct session *session);
/* Calls session_hang_up() if the session is leaving and all its requests are answered. */
void session_finish(struct session *session);
/* Frees a request without a reply. */
void session_end_request(struct request *request);
/* The same for all requests and batches of the session. */
void session_end_requests(struct session *session);
/* Sends the output that was kept for the client, and keeps no more. */
void session_deliver_kept(struct session *session);
