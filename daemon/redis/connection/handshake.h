/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Opens the conversation with Redis on a new connection: login, version, role, scripts. It has no
 * socket: the link takes the commands from here, sends them, and passes the replies back.
 *
 * All questions leave in one write, so that a distant server costs one round trip and not ten:
 *
 *     AUTH            if there is a password
 *     INFO section    for each section that is needed: the server's run_id; whether it is loading,
 *                     in a cluster, or may lose keys. All together may have megabytes, as other
 *                     programs' errors are counted there
 *     ROLE            a replica is refused
 *     CLIENT ID       remembered for CLIENT KILL, see below
 *     SELECT          the database, if it is not 0
 *     CLIENT SETNAME  rlockd
 *     EVALSHA         each script without keys, which does nothing: does Redis have the script?
 *
 * A second write follows when all replies were good:
 *
 *     SCRIPT LOAD     each script that Redis lacks. If Redis is too full, the first call loads it
 *     CLIENT KILL ID  the previous connection, if it was with the same run of the same server. None
 *                     of its late commands may come after the first one of this connection
 *
 * No other command may be sent before the handshake is done. A connection that subscribes sends
 * AUTH, ROLE, CLIENT ID, CLIENT SETNAME, and
 *
 *     INFO server     the run_id, so that both connections can be with the same server
 *
 * and in a second write
 *
 *     CLIENT TRACKING so that Redis tells it of FLUSHALL. No key is tracked
 *     SUBSCRIBE       its own channel, that of the list of hosts, those by which daemons are
 *                     counted, and the one for FLUSHALL
 *
 * A guide is a server that is only asked where the master is. It gets AUTH and CLIENT SETNAME only,
 * and perhaps SUBSCRIBE.
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <stdint.h>

struct link_config;
struct resp_value;

enum handshake_stage {
    HANDSHAKE_AUTH = 1,
    HANDSHAKE_INFO,
    HANDSHAKE_ROLE,
    HANDSHAKE_SERVER,
    HANDSHAKE_CLIENT_ID,
    HANDSHAKE_SELECT,
    HANDSHAKE_SETNAME,
    HANDSHAKE_PROBE,
    HANDSHAKE_SCRIPT, /* the first stage of the second round */
    HANDSHAKE_TRACKING,
    HANDSHAKE_SUBSCRIBE,
    HANDSHAKE_SUBSCRIBE_HOSTS,
    HANDSHAKE_SUBSCRIBE_GROUP,
    HANDSHAKE_SUBSCRIBE_FLUSHED,
    HANDSHAKE_KILL,
    HANDSHAKE_DONE,
};

/* A position in the order above. */
struct handshake_step {
    enum handshake_stage stage;
    size_t part; /* the section of INFO, the script, or the group of SUBSCRIBE */
};

enum { HANDSHAKE_RUN_ID_CAP = 64, HANDSHAKE_VERSION_CAP = 32, HANDSHAKE_ERROR_CAP = 256 };

/* A connection, as Redis identifies it. */
struct handshake_self {
    int64_t client_id; /* 0: not known */
    char run_id[HANDSHAKE_RUN_ID_CAP];
};

struct handshake {
    /* the next command to send, and the next one to be answered */
    struct handshake_step sent, answered;
    enum handshake_stage round_end; /* the first stage that is not part of the current round */
    unsigned missing_scripts;       /* scripts that Redis lacks: bits by their numbers */
    struct handshake_self self, former;
    char version[HANDSHAKE_VERSION_CAP];
    char policy[32];  /* see handshake_read_policy() */
    bool is_denied;   /* it failed for a reason that needs an administrator: password, rights */
    unsigned refused; /* optional stages that Redis did not allow: bits by their numbers */
    char refusal[HANDSHAKE_ERROR_CAP];    /* the last error behind handshake_print_refused() */
    char auth_error[HANDSHAKE_ERROR_CAP]; /* why an optional password was refused; or "" */
    char number[24];                      /* room for an argument */
};

enum { HANDSHAKE_ARGC_MAX = 5 };

struct handshake_command {
    int argc;
    const char *argv[HANDSHAKE_ARGC_MAX];
    size_t argv_len[HANDSHAKE_ARGC_MAX];
    bool is_probe; /* it asks whether Redis has a script; an error reply means "no" */
};

/* Begins with a new connection. `former` stays the last one whose handshake succeeded. */
void handshake_start(struct handshake *handshake, const struct link_config *config);

/* The next command that may be sent now; false: there is none, or none before more replies. Call
 * this until it returns false, at the start and after each reply. The arguments are borrowed from
 * `handshake` and `config` until the next call. */
bool handshake_next(struct handshake *handshake, const struct link_config *config,
                    struct handshake_command *ret);

/* Handles the reply to the oldest command without one. Returns 0, or HANDSHAKE_E_REFUSED with a
 * reason (not escaped, may be long); then pass no further reply. Fills in the digests of the
 * scripts in `config`. */
enum { HANDSHAKE_E_REFUSED = 1, HANDSHAKE_REASON_CAP = 512 };
int handshake_take(struct handshake *handshake, const struct link_config *config,
                   const struct resp_value *value,
                   char ret_reason[HANDSHAKE_REASON_CAP]) MUST_CHECK;

/* The commands that Redis did not allow, and what does not work without them; "": none. */
enum { HANDSHAKE_REFUSED_CAP = 320 };
const char *handshake_print_refused(const struct handshake *handshake,
                                    char ret[HANDSHAKE_REFUSED_CAP]);

/* Reads the policy by which Redis evicts keys from its reply to INFO; "": it evicts none. Without
 * the section `memory` in the reply, `ret` does not change. */
enum { HANDSHAKE_POLICY_CAP = 32 };
void handshake_read_policy(const struct resp_value *info, char ret[HANDSHAKE_POLICY_CAP]);

/* All replies were right: commands may follow, and the next connection will kill this one. */
bool handshake_is_done(const struct handshake *handshake);
