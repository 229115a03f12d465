/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads the daemon's replies about keys: members of their JSON, and phrases for people. A `lock` is
 * one key as `inspect` and `list` describe it; a `holder` is one entry of its arrays.
 */

#include "proto/cli/base/text.h"

#include <jansson.h>

int64_t reply_int(const json_t *object, const char *name, int64_t otherwise);
const char *reply_text(const json_t *object, const char *name); /* "" if it is absent */
/* The number as text; "-" if it is absent or 0. Returns ret. */
const char *reply_number(const json_t *object, const char *name, char ret[TEXT_AGE_CAP]);

/* The holders on this host. */
size_t reply_count_holders(const json_t *lock);
const json_t *reply_find_holder(const json_t *lock, size_t at);

/* Sets `host` in each element of the lock's `holders` and `waiting`. */
void reply_set_host(const json_t *lock, const char *host);

/* The first holder on this host, or else the one on another host; NULL: none is known. */
const json_t *reply_first_holder(const json_t *lock);
/* The only holder that is known, on whatever host; NULL: there are none or several. */
const json_t *reply_only_holder(const json_t *lock);

/* "2 permits" with `after` behind it; "" if the holder has only one. Returns ret. */
const char *reply_permits(const json_t *holder, const char *after, char ret[TEXT_AGE_CAP]);
/* "limit 4" or "shared"; "2 of limit 4" if the holder has several permits; "" for an exclusive
 * lock, the usual case. `object` is a lock, or a holder that waits. `holder` may be NULL. Returns
 * ret. */
const char *reply_kind(const json_t *object, const json_t *holder, char ret[TEXT_AGE_CAP]);
/* Whether the daemon does not say who the holder is, as with lease.describe = no. */
bool reply_is_hidden(const json_t *holder);
/* The pid with `before` in front of it; "a token" for `rlock take`, whose process may have ended;
 * "a process" if it is hidden; or REPLY_CONTAINER if the pid means nothing on this host. Returns
 * ret. */
enum { REPLY_PROCESS_CAP = 32 };
#define REPLY_CONTAINER "another container"
const char *reply_process(const json_t *holder, const char *before, char ret[REPLY_PROCESS_CAP]);
/* The holder's user: "ada", or "ada@db2" `with_host` if that is known. Returns ret. */
enum { REPLY_USER_CAP = TEXT_USER_CAP + 80 };
const char *reply_user(const json_t *holder, bool with_host, char ret[REPLY_USER_CAP]);
/* What runs under the lock: the holder's command, or the process that the command has left behind,
 * as in "sleep 600 (pid 12, left behind)"; "" if that is not known. The result can be `room`. */
enum { REPLY_JOB_CAP = 320 };
const char *reply_job(const json_t *holder, char room[REPLY_JOB_CAP]);
/* The same, or a hint if lease.describe might hide the command from this user. */
const char *reply_command(const json_t *holder, char room[REPLY_JOB_CAP]);
/* A daemon by its host; or by its instance, as the log names it. Returns ret. */
enum { REPLY_DAEMON_CAP = 65 };
const char *reply_daemon(const json_t *daemon, char ret[REPLY_DAEMON_CAP]);
/* "pid 12 (ada), make -j4 [note]", cleaned. It begins with reply_process(). Returns ret. */
const char *reply_holder(const json_t *holder, char ret[TEXT_HOLDER_CAP]);
/* A phrase with the holder, or the reason why none is known: "held by pid 12 (ada), make -j4 and
 * others", "held on another host". Returns ret. */
const char *reply_who(const json_t *lock, char ret[TEXT_HOLDER_CAP]);
/* Whether the daemon that has the key does not answer. */
bool reply_is_silent(const json_t *lock);
/* Whether an earlier daemon of `silent_host`, from before a reboot, has left the key. */
bool reply_is_of_former_daemon(const json_t *lock);
#define REPLY_FORMER "an earlier daemon of %s"
/* A phrase for a key whose daemon has not answered. Returns ret; NULL: it has answered. */
const char *reply_silence(const json_t *lock, char ret[TEXT_HOLDER_CAP]);
/* The reason why no holder is known, for a column: "(resting)". */
const char *reply_absence(const json_t *lock, char ret[TEXT_HOLDER_CAP]);
/* ", for 4m10s": how long its only holder has had it; "" if that is not known. Returns ret. */
enum { REPLY_HELD_CAP = TEXT_AGE_CAP + 8 };
const char *reply_for_how_long(const json_t *lock, char ret[REPLY_HELD_CAP]);
/* Whether the key has no holder, but a cooldown. The daemon does not know which option has caused
 * the cooldown, so messages name none. */
bool reply_is_resting(const json_t *lock);
#define REPLY_STILL_LOCKED "but still locked until its cooldown ends"
#define REPLY_RESTING "released, " REPLY_STILL_LOCKED
/* The same for a key that is `abandoned`. */
#define REPLY_ABANDONED "left to expire: a former holder on this host might still be working"
/* How long the key stays taken; -1: not known. `holder` NULL: nobody known holds it. It may be
 * longer if `is_least`, because of --at-least, and shorter if not, unless the key rests. */
struct reply_left {
    int64_t ms;
    bool is_least;
};
struct reply_left reply_find_left(const json_t *lock, const json_t *holder);
/* How long the key stays taken at most; -1: not known. */
int64_t reply_left_ms(const json_t *lock);
/* For a column: "59m3s", or "59m3s+" if it may be longer; "": not known. Returns ret. */
const char *reply_left_text(const json_t *lock, const json_t *holder, char ret[TEXT_AGE_CAP]);

/* The last run in a job's record: "failed (exit=3), started 9h12m ago on web2". Returns ret. */
const char *reply_last_run(const json_t *job, char ret[TEXT_HOLDER_CAP]);
/* The job's last run; NULL: none is recorded, or it was a failed start, which had no lock. */
const json_t *reply_find_run(const json_t *job);

/* How long a stall of new locks can last: ", for 27s at most". Returns ret. */
enum { REPLY_BOUND_CAP = TEXT_AGE_CAP + 16 };
const char *reply_stall_bound(const json_t *stall, char ret[REPLY_BOUND_CAP]);
/* What new locks wait for, and reply_stall_bound(). Returns ret. */
const char *reply_stall(const json_t *stall, char ret[TEXT_HOLDER_CAP]);
