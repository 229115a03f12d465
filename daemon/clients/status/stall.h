/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Explains a stall: a time in which the daemon is connected to a master, but grants no new lock
 * there. core/recovery/recovery.h has the rules; this file only reads the core's state, and puts it
 * into words for replies and for the log.
 */

#include "daemon/base/host_names.h"
#include "proto/wire/message.h"

#include <stddef.h>
#include <stdint.h>

struct client_context;
struct session_set;

/* What new locks wait for. */
enum stall_reason {
    STALL_NONE = 0,
    STALL_HOST,          /* a recovery: a daemon that has not reported */
    STALL_UNKNOWN_HOSTS, /* a recovery: daemons that nobody has named */
    STALL_RESTORING,     /* a recovery: this daemon's own locks */
    STALL_PAUSE,         /* the end of a pause that is stored in the journal */
    STALL_REGISTRATION,  /* another daemon, which must put this one on the list */
    STALL_REPLICA,       /* a replica, which must confirm this daemon's entry on the list */
};

/* A snapshot. */
struct stall {
    enum stall_reason reason;
    int64_t waited_ms;
    int64_t remaining_ms;  /* at most */
    bool is_first_contact; /* as in struct recovery_wait */
    bool is_for_eviction;  /* as in struct recovery_wait */

    /* STALL_HOST: the daemon that is awaited longest, and how many others are awaited. */
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    char host[HOST_NAMES_HOST_MAX + 1]; /* foreign text; "": unknown */
    int64_t n_more;
};

/* The stall at the master of the key. */
struct stall stall_of_key(const struct client_context *context, const char *key, size_t key_len);
/* Of the stalls at all masters, the one that can last longest. */
struct stall stall_longest(const struct client_context *context);
/* Whether a recovery is running at any master. */
bool stall_has_recovery(const struct session_set *sessions);

enum {
    STALL_SENTENCE_CAP = 448,
    STALL_OBJECT_CAP = 1280,
    STALL_PRINT_ROOM = 2 * STALL_SENTENCE_CAP + STALL_OBJECT_CAP, /* for both in a reply */
};

/* Room for the texts of a stall in a reply. */
struct stall_texts {
    struct message_stall message; /* points to the members below */
    char sentence[STALL_SENTENCE_CAP];
    char object[STALL_OBJECT_CAP];
};

/* Returns the stall as a sentence and as the JSON object of protocol.md, in `room`. NULL for
 * STALL_NONE. */
const struct message_stall *stall_describe(const struct stall *stall, struct stall_texts *room);

/* Why another host might hold the key although Redis shows no holder: Redis is away, or might have
 * lost the key. NULL: Redis can be believed. The text is in `room`, or in the key's route. */
const char *stall_explain_doubt(const struct client_context *context, const char *key,
                                size_t key_len, struct stall_texts *room);

/* All zeroes: no stall has been logged. */
struct stall_log {
    struct stall logged;
    int64_t until_ms;   /* the latest end that was logged */
    int64_t next_at_ms; /* the earliest time for another line */
};

/* Logs a stall that has lasted for a second, and again if it changes. Call this after each roll
 * call. */
void stall_log_update(struct stall_log *log, const struct client_context *context);
