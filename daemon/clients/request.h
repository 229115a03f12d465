/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests that have no reply yet.
 *
 * Each has a number of its own, which the core hands back with the reply, and usually an id that
 * the client chose, unique within its connection.
 */

#include "daemon/base/buf.h"
#include "daemon/base/id_map.h"
#include "daemon/base/table.h"
#include "daemon/base/user.h"
#include "daemon/clients/errand.h"
#include "proto/wire/message.h"

struct daemon_answer;
struct request;
struct session;
struct batch;
struct lane;
struct parked;

/* Takes the answer of another daemon, see remote.h. */
typedef void (*remote_answer_fn)(struct request *request, const struct daemon_answer *answer);

/* A piece of text kept behind its request. */
struct request_text {
    const char *bytes;
    size_t len;
};

struct request {
    uint64_t id; /* never reused */
    struct session *session;
    struct batch *batch;           /* NULL: replied to on a line of its own */
    struct lane *lane;             /* its key's lane in the batch, or NULL */
    struct parked *parked;         /* its event while it waits in the lane, or NULL */
    enum method method;            /* 0: the call was refused, and the reply is `error` */
    enum wire_error error;         /* 0: none; else the reply is this, with `fault` */
    struct rpc_id wire_id;         /* as it stood in the line */
    struct request_text canonical; /* the id in comparable form; len 0: not in by_name */
    struct request_text key;       /* also LIST's prefix */
    struct request_text after;     /* LIST */
    struct request_text instance;  /* LIST of another host */
    const char *fault;             /* message, NULL for the default; WIRE_LIMIT: limit's name */
    int64_t limit;                 /* LIST, INSPECT, HISTORY; WATCH: the parameter `seen` */
    int64_t until_ms;              /* WATCH: when it is replied to at the latest */
    struct watcher *watcher;       /* WATCH: while it waits, see watch.h */
    struct errand *errand;         /* DOCTOR, LIST of another host: see errand.h */
    remote_answer_fn on_answer;    /* while another daemon is asked */
    uint64_t detached_id;          /* the session of the detached lock that it is about; 0: none */
    uint64_t list_id;              /* the LIST for which it inspects scan.names[limit]; 0: none */
    size_t n_parts;                /* UNLOCK of several keys, LIST, DOCTOR: answers still to come */
    size_t n_skipped;              /* LIST of another host: pages without a key for the client */
    bool has_failed;               /* one answer was a refusal: `parts` has the error reply */
    bool has_asked;                /* LIST: other daemons were asked about its keys */
    bool has_cancelled;            /* CANCEL: it has cancelled a watch or a parked claim */
    bool with_users;               /* STATS */
    bool for_prometheus;           /* STATS */
    bool with_stall;               /* STATS */
    bool for_session;              /* HELLO: asks for a session */
    bool is_return;                /* HELLO: resumes a session */
    bool is_remote;                /* another daemon was or will be asked, see remote.h */
    bool is_granted;               /* the detached lock is held, and the client is told its token */
    /* LOCK, TRY_LOCK: it waits for the holder's name, see refusal.h; `parts` has the refusal */
    bool is_refused;
    struct buf parts;                  /* the answers so far as JSON, or a struct fx_reply */
    size_t n_charged;                  /* bytes charged to the user */
    UT_hash_handle hh_name;            /* in request_table.by_name, by canonical */
    struct request *prev, *next;       /* in request_table.all */
    struct fair_queue_item queue_item; /* LIST: in request_set.lists */
    char bytes[];
};

/* The requests of one session; zeroed, with its user. */
struct request_table {
    struct user *user;
    struct request *all;
    struct request *by_name; /* requests that have an id */
    size_t n_long;           /* see request_may_take_long(); and calls that are parked */
};

/* The requests of all sessions. */
struct request_set {
    struct id_map by_id;
    struct fair_queue lists; /* LIST requests for this host */
    struct errand_set errands;
    uint64_t last_id;
};

/* Keeps a request, with a copy of its texts, and gives it a number. */
struct request *request_new(struct request_set *set, struct request_table *table,
                            struct session *session, const struct request *from);
void request_free(struct request_set *set, struct request_table *table, struct request *request);

/* Whether such a request may wait for long without counting against a limit of the core. Claims
 * count there. Unlocking a held lock and requests that are answered at once do not take long. */
bool request_may_take_long(enum method method);

/* The LIST whose turn it is, or NULL. Users take turns; the lists of one user come in order. It
 * stays the next one until it is freed. */
struct request *request_next_list(const struct request_set *set);

/* Whether the request is a claim that waits, or will be one. If the client leaves, the core does
 * not reply to it. */
bool request_is_claim(const struct request *request);

struct request *request_find(struct request_set *set, uint64_t id);
struct request *request_find_by_name(const struct request_table *table, const char *canonical,
                                     size_t len);
