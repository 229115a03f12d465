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

#include "daemon/base/host_names.h"
#include "daemon/clients/history/history.h"
#include "daemon/clients/jobs/job_set.h"
#include "daemon/clients/peer/process.h"
#include "daemon/clients/peer/rights.h"
#include "daemon/clients/session/batch.h"
#include "daemon/clients/session/request.h"
#include "daemon/clients/socket/conn.h"
#include "daemon/clients/status/scan.h"
#include "daemon/clients/watch/watcher.h"

struct broker;
struct daemon_messages;
struct process_watch;
struct refused_key;
struct stats;
struct survey_config;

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

/* What `doctor` reports so that a remedy can name the right files. The texts are borrowed until the
 * next reload; NULL: there is none. */
struct session_setup {
    const char *config_file; /* in which to change these settings */
    const char *service;     /* the name of the daemon's systemd unit, without ".service" */
    const char *journal;     /* as configured, also if it could not be opened */
    const char *password_file;
    const char *ca_file, *ca_path, *cert_file, *key_file, *server_name;
    bool has_tls;
    bool is_cluster;
};

struct session_config {
    const char *version, *instance; /* for hello; borrowed */
    struct terms defaults;
    int64_t connections_max, connections_per_user_max;
    int64_t held_per_connection_max, waiting_per_connection_max, locks_per_user_max; /* for hello */
    int64_t attempts_per_user_max; /* bounds the queries for watched keys */
    int64_t line_max, output_max;
    int64_t grace_max_ms;  /* 0: no session outlives its connection */
    bool has_journal;      /* sessions outlive the daemon */
    bool tells_holder;     /* other hosts are told who holds a key here ... */
    bool tells_command;    /* ... and with which command and note */
    int64_t history_max;   /* ended locks that are remembered */
    bool logs_grants;      /* each ended lock is a line of the log */
    const char *prefix;    /* of every key in Redis; borrowed */
    int64_t database;      /* of Redis */
    const struct acl *acl; /* borrowed until the next reload */
    struct session_setup setup;
};

/* The kinds of timers in `session_set.due`. */
enum session_due {
    SESSION_DUE_END,     /* of a session that is away or given up */
    SESSION_DUE_WATCHER, /* watches have work to do, see watch.h */
    SESSION_DUE_REFUSAL, /* a refused key times out, see refusal.h */
    SESSION_DUE_JOBS,    /* records of jobs need attention, see own_jobs.h */
};

struct session_set {
    struct session_config config;
    struct user_set *users;
    struct conn_set conns;
    struct request_set requests;
    uint64_t list_id;   /* the request of the list that was posted last */
    uint64_t list_turn; /* conns.n_turns when a list was last worked on */
    struct scan scan;   /* the search for that list */
    struct history history;
    struct job_set jobs;
    struct host_names host_names;     /* of the other daemons */
    struct refused_key *refused_keys; /* of other hosts, see refusal.h */
    struct watch_set watches;         /* see watch.h */
    struct session *all, *by_token;
    size_t n_away;
    struct id_map departing; /* by id: sessions that are OVER, and await FX_DEPARTED */
    struct session *over;    /* to be freed at the end of the turn */
    struct heap due;         /* looked at in each turn, see enum session_due */
    uv_timer_t timer;        /* wakes the loop for `due` */
    uint64_t last_session_id;
    struct rights_book rights;
    struct broker *broker; /* read only, for the status methods */
    struct stats *stats;
    int64_t started_at_ms;
    void (*post)(void *ctx, const struct event *event);
    void (*on_replace)(void *ctx);      /* a client wants another program in place of this one */
    void *post_ctx;                     /* for post() and on_replace() */
    struct daemon_messages *messages;   /* the way to other daemons; borrowed */
    const struct survey_config *survey; /* for asking Redis about itself; borrowed */
    const char *redis_refusal;          /* the sentence of redis/health.h; borrowed */
    void (*on_empty)(void *ctx); /* after lifetime_end_all(): the last connection is closed */
    void *on_empty_ctx;
};

struct session {
    uint64_t id; /* never reused */
    struct session_set *set;
    enum session_state state;
    struct conn *conn;           /* NULL: AWAY or DETACHED */
    struct process process;      /* the one that connected last */
    struct process_watch *watch; /* of that process; NULL: it cannot be watched */
    bool has_process_ended;      /* nobody is left who could come back */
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
    struct buf kept;  /* output kept for the client while it is away */
    struct buf lost;  /* locks that it has lost meanwhile, for the reply to `resume` */
    bool is_kept;     /* output goes to `kept`, until the reply to the `hello` that resumes */
    size_t n_charged; /* bytes charged to the user for input and output */

    char token[SESSION_TOKEN_LEN + 1]; /* for `resume`; "": cannot be resumed */
    int64_t grace_ms;                  /* how long it outlives its connection */
    bool lasts_until_exit;             /* a watched process can return after the grace, too */
    struct timer until;                /* when it ends, if that is known */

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
/* The session can be resumed with this token, or with a new one if `token` is NULL. The token alone
 * gives access, so it is a secret: it is random, never logged, and works for one user only. */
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
 * is more than allowed. */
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
/* Drops the output that was kept while the client was away. */
void session_drop_kept(struct session *session);
/* Sends the output that was kept for the client, and keeps no more. */
void session_deliver_kept(struct session *session);
