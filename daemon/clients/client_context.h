/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All that the daemon keeps for its clients: their sessions, and the data of the methods that serve
 * them. The daemon has one context. clients.h opens and closes it.
 *
 * session/ does not know the context, and reaches the other folders through `struct session_hooks`.
 */

#include "daemon/base/host_names.h"
#include "daemon/clients/history/history.h"
#include "daemon/clients/jobs/job_set.h"
#include "daemon/clients/session/session.h"
#include "daemon/clients/status/scan.h"
#include "daemon/clients/watch/watcher.h"

struct daemon_messages;
struct advice;
struct config;
struct refused_key;
struct survey_config;

/* What `doctor` reports so that a remedy can name the right files. The texts are borrowed until the
 * next reload; NULL: there is none. */
struct client_setup {
    const char *config_file; /* in which to change these settings */
    const char *service;     /* the name of the daemon's systemd unit, without ".service" */
    const char *journal;     /* as configured, also if it could not be opened */
    const char *password_file;
    const char *ca_file, *ca_path, *cert_file, *key_file, *server_name;
    const char *sentinel_master;
    int64_t reconnect_max_ms;
    const struct advice *advice;
    const struct config *running; /* for the comparison with the files */
    bool is_password_default;
    bool has_tls;
    bool is_cluster;
};

/* The texts are borrowed until the next reload. */
struct client_config {
    const char *version, *instance;
    const char *prefix; /* of every key in Redis */
    int64_t database;   /* of Redis */
    struct terms defaults;
    int64_t connections_max;
    int64_t held_per_connection_max, waiting_per_connection_max, locks_per_user_max; /* for hello */
    int64_t attempts_per_user_max; /* bounds the queries for watched keys */
    bool tells_holder;             /* other hosts and users can see who holds a key here */
    bool tells_command;            /* they can also see its command and note */
    int64_t history_max;           /* ended locks that are remembered */
    bool logs_grants;              /* each ended lock is a line of the log */
    struct client_setup setup;
};

/* The kinds of the context's timers in `sessions.due`. */
enum client_due {
    CLIENT_DUE_WATCHER = SESSION_DUE_END + 1, /* watches have work to do, see watch.h */
    CLIENT_DUE_REFUSAL,                       /* a refused key times out, see refusal.h */
    CLIENT_DUE_JOBS,                          /* records of jobs need attention, see own_jobs.h */
};

/* How the clients reach the main loop and the daemon. */
struct client_sinks {
    void (*post)(void *ctx, const struct event *event);
    void (*on_replace)(void *ctx); /* a client wants another program in place of this one */
    void (*on_closed)(void *ctx);  /* the last connection is closed, after clients_close() */
    void *ctx;
};

struct client_context {
    /* The daemon sets these members. The pointers are borrowed. */
    struct client_sinks sinks;
    struct broker *broker; /* read only */
    struct stats *stats;
    struct daemon_messages *messages;   /* the way to other daemons */
    const struct survey_config *survey; /* for asking Redis about itself */
    const char *redis_refusal;          /* the sentence of redis/health.h */
    struct job_set jobs;                /* the daemon sets its table and where it is saved */

    struct client_config config;
    struct session_set sessions;
    struct history history;
    struct watch_set watches;
    struct host_names host_names;     /* of the other daemons */
    struct refused_key *refused_keys; /* of other hosts, see refusal.h */
    struct scan scan;                 /* the search for the list `sessions.list_id` */
    uint64_t list_turn;               /* sessions.conns.n_turns when a list was last worked on */
    int64_t started_at_ms;
};

static inline struct client_context *client_context_of(const struct session *session)
{
    return CONTAINER_OF(session->set, struct client_context, sessions);
}
