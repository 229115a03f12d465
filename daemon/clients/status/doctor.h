/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `doctor`: which Redis this daemon uses, and which other daemons share its locks.
 *
 * Redis names the others (redis/survey.h). Each is asked for its version, prefix and database with
 * a question of the same name. The reply has facts only; `rlock doctor` says what is wrong.
 */

/*
 * The members of the result. What does not apply is left out, and paths are absolute. Names that
 * begin with is_, has_, hides_, denies_ or refuses_ are booleans.
 *
 * server      This daemon: instance, host, version, prefix, database, time_ms (its wall clock) and
 *             utc_offset_ms (by how much its time zone is ahead of UTC).
 * others      The other daemons on this Redis, except those whose host has a later one. Each has
 *             the members of `server`, with clock_ahead_ms instead of time_ms: by how much its wall
 *             clock is at least ahead. Or it has instance, host if known, and error: "no_answer".
 *             `host` is left out where lease.describe is `no`.
 * has_more    There are more than 2000 others.
 * gone        Up to 20 hosts whose daemon this daemon has known, and that have no daemon now.
 * setup
 *     config_file     the file in which to change the options for Redis, the prefix or the journal
 *     service         the daemon's systemd unit
 *     exposed_files   [{"path", "remedy"}]: the passwords that other users can read
 *     warnings        [{"text"}]: about ignored files, mistyped passwords and a short pause
 *     the flags has_journal, has_tls, is_cluster and is_password_default (no option sets a
 *         password)
 *     the options journal, password_file, ca_file, ca_path, cert_file, key_file and server_name
 * pending     How the daemon's files differ now from what it runs with.
 *     config_path             the daemon's -c
 *     by_restart, by_reload   the options, or the default password's file, separated by ", "
 *     moves                   "server", "database" or "prefix": a restart would move the locks
 *     error_place             the file and line of an error
 *     password_file, sentinel_password_file
 *                             that option, if its file has a new password for the next connection
 *     password_source, password_copy
 *                             the default password's file and systemd's copy, if the file was
 *                             modified after it was copied
 * redis       address, version and user, and:
 *     data              a name for the locks, which is the same for all daemons that share them; it
 *                       changes when Redis restarts or fails over
 *     error             why Redis cannot be used; with is_connecting, not yet
 *     evicts            the policy by which Redis might drop locks. has_only_locks: a check of all
 *                       keys found no other data. denies_config: CONFIG GET is not allowed
 *     refused           commands that Redis does not allow
 *     lacks             from Redis 7 on, the missing permissions, separated by spaces: commands,
 *                       own_keys, lock_keys and channels
 *     failed_commands   the commands for locks and jobs that have just failed in a trial, separated
 *                       by ", "; trial_error is the error of the first
 *     refusals          the errors for the questions of this call, one on each line
 *     roll_call_error   the error of the last roll call
 *     is_deaf           messages of other daemons do not arrive; deaf_reason has the error
 *     hides_info        scripts cannot call INFO
 *     is_sharded        several shards share the address
 *     refuses_wait      Redis has a replica, but does not allow WAIT
 *     hides_replicas    redis.replicas is `all`, but neither ROLE nor INFO reports the replicas
 *     has_other_data    the prefix is empty, and the database has keys that rlockd did not write;
 *                       the check does not find every such key
 * more_masters
 *             In a cluster, `redis` is the master of slot 0, and this array has the other masters,
 *             without data and is_deaf.
 * sentinels   named: how many the url names. watching: the largest number that any Sentinel
 *             reports. is_refused: one does not allow that question. hides_quorum: the url omits
 *             some, and one does not allow SENTINEL CKQUORUM.
 * failover    timeouts, [{"address", "timeout_ms"}]: the down-after-milliseconds of each Sentinel,
 *             or the cluster-node-timeout of each master if the cluster has a replica. Also the
 *             daemon's options ttl_ms, reconnect_max_ms and, with Sentinels, master. It is left out
 *             if no server reports its timeout.
 */

#include "daemon/clients/session/session.h"

struct client_context;
struct fx_reply;

/* Answers the request when all others have replied, or after half a second and a millisecond for
 * each of them. */
void doctor_begin(struct request *request);
/* The same for a request with a key. It asks only the daemon that `inspected` names, if any. */
void doctor_ask_holder(struct request *request, const struct fx_reply *inspected);

/* Another daemon asks about this one. With the parameter `names`, the answer also has the host
 * names that this daemon knows (introductions.h). */
void doctor_take_question(struct client_context *context, const struct rpc_call *call);
