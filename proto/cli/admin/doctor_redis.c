/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/doctor_redis.h"

#include "proto/cli/admin/doctor_causes.h"
#include "proto/cli/admin/doctor_facts.h"
#include "proto/cli/admin/doctor_permissions.h"
#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { DOCTOR_REDIS_NAME_CAP = 512 };

/* Advises on a command that does not work. A daemon before version 0.4.0 does not report the
 * error, so a missing permission is assumed. */
static void doctor_redis_advise(struct doctor *doctor, const json_t *master, const char *error)
{
    if (doctor->setup == NULL) {
        doctor_permissions_advise(doctor, master, "");
    } else {
        doctor_causes_advise(doctor, master, error);
    }
}

/* `refused` is an error of Redis, or a list such as "INFO (the consequence), CLIENT (...)". */
static void doctor_redis_judge_refusal(struct doctor *doctor, const json_t *master,
                                       const char *name)
{
    const char *refused = reply_text(master, "refused");
    if (strncmp(refused + strcspn(refused, " "), " (", 2) == 0) {
        doctor_problem(doctor, "redis_denies", "%s does not allow %s", name, refused);
        doctor_redis_advise(doctor, master, reply_text(master, "refusals"));
    } else {
        doctor_problem(doctor, "redis_denies", "%s refuses a command: %s", name, refused);
        doctor_causes_advise(doctor, master, refused);
    }
}

static void doctor_redis_judge_access(struct doctor *doctor, const json_t *master, const char *name)
{
    const char *error = reply_text(master, "error");
    if (error[0] != '\0') {
        doctor_problem(doctor, "redis_unusable", "the daemon cannot use %s: %s", name, error);
        doctor_causes_advise(doctor, master, error);
    }
}

static void doctor_redis_judge_commands(struct doctor *doctor, const json_t *master,
                                        const char *name)
{
    if (reply_text(master, "refused")[0] != '\0') {
        doctor_redis_judge_refusal(doctor, master, name);
    } else if (doctor_has(master, "is_deaf")) {
        const char *reason = reply_text(master, "deaf_reason");
        doctor_problem(doctor, "no_messages",
                       "messages from other hosts do not arrive, so locks are handed over late%s%s",
                       reason[0] != '\0' ? ": " : "", reason);
        doctor_redis_advise(doctor, master, reason);
    }
}

/* Advises on a command that a service can hide even from a user who has the permission. */
static void doctor_redis_advise_hidden(struct doctor *doctor, const json_t *master,
                                       const char *command)
{
    bool might_be_denied =
        doctor->setup == NULL || doctor_permissions_is_denial(reply_text(master, "refusals"));
    if (might_be_denied) {
        doctor_permissions_advise(doctor, master, "");
    }
    doctor_remedy(doctor, "%s hides %s, see Moving to another Redis in rlockd-operations(7)",
                  might_be_denied ? "if the server still" : "because the server", command);
}

static void doctor_redis_advise_uncounted(struct doctor *doctor, const json_t *master)
{
    if (doctor_permissions_is_denial(reply_text(master, "refusals"))) {
        doctor_permissions_advise(doctor, master, "");
    }
    doctor_causes_offer_change(doctor,
                               "if the server hides both commands, set [redis] "
                               "replicas to the number of its replicas",
                               "RLOCKD_REDIS_REPLICAS", DOCTOR_RELOAD);
}

/* Reports the setups of the master in which a lock can be granted twice. */
static void doctor_redis_judge_safety(struct doctor *doctor, const json_t *master, const char *name)
{
    const char *evicts = reply_text(master, "evicts");
    if (evicts[0] != '\0') {
        doctor_problem(doctor, "eviction",
                       "%s can evict locks when its memory is full: maxmemory-policy is %s", name,
                       evicts);
        doctor_causes_advise_policy(doctor, master);
    }
    if (doctor_has(master, "hides_replicas")) {
        doctor_problem(doctor, "replicas_uncounted",
                       "[redis] replicas = all does not hold: %s reports its replicas neither with "
                       "ROLE nor with INFO, so only one replica confirms each lock",
                       name);
        doctor_redis_advise_uncounted(doctor, master);
    }
    if (doctor_has(master, "hides_info")) {
        doctor_problem(doctor, "no_info",
                       "scripts cannot call INFO in %s: a failover behind a proxy can give a "
                       "lock to two hosts, and every new connection stalls new locks",
                       name);
        doctor_redis_advise_hidden(doctor, master, "INFO from scripts");
    }
    if (doctor_has(master, "is_sharded")) {
        doctor_problem(doctor, "sharded_address",
                       "several shards share the address of %s (CROSSSLOT): a shard that loses "
                       "data can give a lock to two hosts",
                       name);
        doctor_causes_advise_change(
            doctor,
            "stop all jobs; on all hosts, set [redis] url to a database with one "
            "shard, or set mode = cluster if the service offers the cluster protocol",
            "RLOCKD_REDIS_URL, RLOCKD_REDIS_MODE", DOCTOR_RESTART);
    }
    if (doctor_has(master, "refuses_wait")) {
        doctor_problem(doctor, "no_wait",
                       "%s has a replica, but does not allow WAIT: a network partition can give a "
                       "lock to two hosts",
                       name);
        doctor_redis_advise_hidden(doctor, master, "WAIT");
    }
}

static void doctor_redis_judge_sentinels(struct doctor *doctor, const json_t *sentinels)
{
    int64_t n_named = reply_int(sentinels, "named", 0);
    int64_t n_watching = reply_int(sentinels, "watching", 0);
    if (n_watching > n_named) {
        doctor_problem(doctor, "sentinels_missing",
                       "[redis] url names only %" PRId64 " of the %" PRId64
                       " Sentinels: a network partition can give a lock to two hosts",
                       n_named, n_watching);
        doctor_causes_offer_change(doctor, "list all Sentinels in [redis] url, separated by commas",
                                   "RLOCKD_REDIS_URL", DOCTOR_RESTART);
        doctor_remedy(doctor, "or, if some have been removed for good, reset only this master at "
                              "each of the others, 30 seconds apart and not during a failover");
    } else if (n_watching == 0 && doctor_has(sentinels, "is_refused")) {
        findings_add(&doctor->findings, FINDINGS_NOTE, "sentinels_unchecked",
                     "cannot check whether [redis] url names all Sentinels: their user "
                     "lacks +sentinel|master");
    }
}

void doctor_redis_judge(struct doctor *doctor)
{
    const json_t *master;
    doctor_redis_judge_sentinels(doctor, json_object_get(doctor->facts, "sentinels"));
    for (size_t i = 0; (master = doctor_facts_master(doctor->facts, i)) != NULL; i++) {
        char name[DOCTOR_REDIS_NAME_CAP] = "Redis";
        if (doctor_facts_master(doctor->facts, 1) != NULL) {
            snprintf(name, sizeof(name), "Redis at %s", reply_text(master, "address"));
        }
        /* The gravest finding is first, because a shared remedy is printed only once. */
        doctor_redis_judge_access(doctor, master, name);
        doctor_redis_judge_safety(doctor, master, name);
        doctor_redis_judge_commands(doctor, master, name);
    }
}

/* Without a prefix, a lock and an application's data can have the same key. */
void doctor_redis_judge_prefix(struct doctor *doctor)
{
    const json_t *master;
    bool has_other_data = false;
    for (size_t i = 0; (master = doctor_facts_master(doctor->facts, i)) != NULL; i++) {
        has_other_data |= doctor_has(master, "has_other_data");
    }
    if (!has_other_data) {
        return;
    }
    findings_add(&doctor->findings, FINDINGS_ADVICE, "no_prefix",
                 "database %" PRId64 " has other data, and no prefix is set: a lock can collide "
                 "with an application's key, and force-unlock would delete that key",
                 reply_int(doctor->self, "database", 0));
    doctor_remedy(doctor, "keep the setup if other programs lock the same keys directly in Redis");
    doctor_remedy(doctor, "otherwise stop all jobs first, because hosts with different prefixes do "
                          "not exclude each other");
    doctor_causes_offer_change(
        doctor, "on all hosts, set [lease] prefix = locks:", "RLOCKD_LEASE_PREFIX", DOCTOR_RESTART);
}
