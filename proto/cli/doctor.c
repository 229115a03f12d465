/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock doctor`: prints with whom this host shares its locks, and for each thing that is wrong,
 * what to type.
 *
 * The daemon tells the facts (daemon/clients/status/doctor.h). Here they are judged. A lock is
 * taken as a test, because Redis may allow some commands only.
 */

#include "proto/cli/clock.h"
#include "proto/cli/commands.h"
#include "proto/cli/no_daemon.h"
#include "proto/cli/query.h"
#include "proto/cli/reply.h"
#include "proto/cli/stall.h"
#include "proto/cli/text.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum {
    DOCTOR_CONNECT_MS = 5000,
    DOCTOR_REDIS_MS = 3000, /* until the daemon must have connected to Redis */
    DOCTOR_PAUSE_MS = 50,
    DOCTOR_STALL_MS = 1500,    /* a shorter stall is not reported */
    DOCTOR_HARMLESS_MS = 3000, /* a stall that ends within this time is no finding */
    DOCTOR_LOCK_MS = DOCTOR_HARMLESS_MS + 1000,
    DOCTOR_CLOCK_MS = 5000, /* by which clocks may differ */
    DOCTOR_LINE_CAP = 2048,
    DOCTOR_PLACE_CAP = 512,
};

/* The rights that the daemon needs in Redis, as in rlockd-operations(7). */
#define DOCTOR_RIGHTS                                                                            \
    "'~*' resetchannels '&rlockd:*' '&__redis__:invalidate' +eval +evalsha '+script|load' +get " \
    "+mget +set +del +exists +pttl +type +pexpire +persist +time +zadd +zrem +zrange +zcard "    \
    "+publish +subscribe +ping +info +role +wait +select +pubsub '+client|id' "                  \
    "'+client|setname' '+client|kill' '+client|tracking'"
#define DOCTOR_CONFIG "/etc/rlockd/rlockd.conf.d/local.conf"
#define DOCTOR_RESTART "sudo systemctl restart rlockd"
#define DOCTOR_PATIENCE                                                                        \
    "nothing: new locks are granted when the hosts that do not answer are back, or when that " \
    "time is over"

struct doctor {
    const json_t *self, *redis, *others; /* of the daemon's reply */
    bool has_several_masters;
    const json_t *master;             /* the one that is being judged */
    char name[DOCTOR_PLACE_CAP];      /* of `master` in a sentence */
    char redis_cli[DOCTOR_PLACE_CAP]; /* the command for `master` */
    int n_findings;
};

/* --- printing --------------------------------------------------------------------------------- */

/* Prints a line of the report: a fact, a problem or its remedy. */
#define doctor_tell(title, ...) text_line(6, title, __VA_ARGS__)

/* The title of a line that says what is wrong. A line "type" follows it. */
static const char *doctor_wrong(struct doctor *doctor)
{
    printf("\n");
    doctor->n_findings++;
    return "wrong";
}

/* --- Redis ------------------------------------------------------------------------------------ */

/* The address is HOST:PORT or the path of a socket. */
static void doctor_select_master(struct doctor *doctor, const json_t *master)
{
    const char *address = reply_text(master, "address"), *port = strrchr(address, ':');
    doctor->master = master;
    if (doctor->has_several_masters) {
        snprintf(doctor->name, DOCTOR_PLACE_CAP, "Redis at %s", address);
    } else {
        strcpy(doctor->name, "Redis");
    }
    if (address[0] == '/') {
        snprintf(doctor->redis_cli, DOCTOR_PLACE_CAP, "redis-cli -s %s", address);
    } else if (port != NULL) {
        snprintf(doctor->redis_cli, DOCTOR_PLACE_CAP, "redis-cli -h %.*s -p %s",
                 (int)(port - address), address, port + 1);
    } else {
        strcpy(doctor->redis_cli, "redis-cli");
    }
}

static void doctor_say_acl(const struct doctor *doctor, const char *rights)
{
    const char *user = reply_text(doctor->master, "user");
    doctor_tell("type", "%s ACL SETUSER %s %s", doctor->redis_cli,
                user[0] != '\0' ? user : "default", rights);
}

static void doctor_say_rights(const struct doctor *doctor)
{
    doctor_say_acl(doctor, DOCTOR_RIGHTS);
}

static void doctor_say_policy(const struct doctor *doctor)
{
    doctor_tell("type", "%s CONFIG SET maxmemory-policy noeviction", doctor->redis_cli);
    doctor_tell("", "and write the same into redis.conf");
}

/* Remedies, by words that occur in the error. */
static const struct {
    const char *words, *remedy;
} doctor_remedies[] = {
    {"is a replica", "name the master in [redis] url, in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART},
    {"NOAUTH",
     "write the password of Redis into /etc/rlockd/rlockd.password, and set password_file "
     "as in README.md; then: " DOCTOR_RESTART},
    {"WRONGPASS", "write the right password into /etc/rlockd/rlockd.password, or the file that "
                  "password_file names; then: " DOCTOR_RESTART},
    {"may have forgotten locks", DOCTOR_PATIENCE},
    {"LOADING", "nothing: Redis will soon have read its data"},
    {"[redis] mode", "set the mode of [redis] in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART},
    {"", "start Redis, or correct [redis] url in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART},
};

static void doctor_say_remedy(const struct doctor *doctor, const char *error)
{
    size_t i = 0;
    if (strstr(error, "NOPERM") != NULL) {
        doctor_say_rights(doctor);
    } else if (strstr(error, "maxmemory-policy") != NULL) {
        doctor_say_policy(doctor);
    } else {
        while (strstr(error, doctor_remedies[i].words) == NULL) {
            i++;
        }
        doctor_tell("type", "%s", doctor_remedies[i].remedy);
    }
}

static bool doctor_has(const json_t *object, const char *flag)
{
    return json_is_true(json_object_get(object, flag));
}

/* Judges whether the daemon can use the master. */
static void doctor_judge_access(struct doctor *doctor)
{
    const char *error = reply_text(doctor->master, "error");
    const char *refused = reply_text(doctor->master, "refused");
    if (error[0] != '\0') {
        doctor_tell(doctor_wrong(doctor), "the daemon cannot use %s: %s", doctor->name, error);
        doctor_say_remedy(doctor, error);
    }
    if (refused[0] != '\0') {
        doctor_tell(doctor_wrong(doctor), "%s does not allow %s", doctor->name, refused);
        doctor_say_rights(doctor);
    } else if (doctor_has(doctor->master, "is_deaf")) {
        doctor_tell(doctor_wrong(doctor),
                    "messages of other hosts do not arrive, so locks are passed on late");
        doctor_say_rights(doctor);
    }
}

/* Reports the setups of the master in which a lock can be granted twice. */
static void doctor_judge_safety(struct doctor *doctor)
{
    const char *evicts = reply_text(doctor->master, "evicts");
    if (evicts[0] != '\0') {
        doctor_tell(doctor_wrong(doctor),
                    "%s may evict locks when its memory is full: maxmemory-policy is %s",
                    doctor->name, evicts);
        doctor_say_policy(doctor);
    }
    if (doctor_has(doctor->master, "hides_info")) {
        doctor_tell(doctor_wrong(doctor),
                    "scripts cannot call INFO in %s: a failover behind a proxy can give a lock to "
                    "two hosts, and every new connection stalls new locks",
                    doctor->name);
        doctor_say_acl(doctor, "+info");
        doctor_tell("", "or, if the service hides INFO from scripts, use another Redis");
    }
    if (doctor_has(doctor->master, "is_sharded")) {
        doctor_tell(doctor_wrong(doctor),
                    "several shards share the address of %s (CROSSSLOT): a shard that loses data "
                    "can give a lock to two hosts",
                    doctor->name);
        doctor_tell("type", "the url of a database with one shard in [redis], or mode = cluster "
                            "if the service offers the cluster protocol, in " DOCTOR_CONFIG
                            "; then: " DOCTOR_RESTART);
    }
    if (doctor_has(doctor->master, "refuses_wait")) {
        doctor_tell(doctor_wrong(doctor),
                    "%s has a replica, but does not allow WAIT: a network partition can give a "
                    "lock to two hosts",
                    doctor->name);
        doctor_say_acl(doctor, "+wait");
    }
}

static void doctor_judge_master(struct doctor *doctor, const json_t *master)
{
    doctor_select_master(doctor, master);
    doctor_judge_access(doctor);
    doctor_judge_safety(doctor);
}

static void doctor_judge_sentinels(struct doctor *doctor, const json_t *sentinels)
{
    int64_t n_named = reply_int(sentinels, "named", 0);
    int64_t n_watching = reply_int(sentinels, "watching", 0);
    if (n_watching > n_named) {
        doctor_tell(doctor_wrong(doctor),
                    "[redis] url names only %" PRId64 " of the %" PRId64
                    " Sentinels: a network partition can give a lock to two hosts",
                    n_named, n_watching);
        doctor_tell("type", "all Sentinels in [redis] url, separated by commas, in " DOCTOR_CONFIG
                            "; then: " DOCTOR_RESTART);
        doctor_tell("", "or, if some have been removed for good, SENTINEL RESET '*' at each of "
                        "the others, 30 seconds apart");
    } else if (n_watching == 0 && doctor_has(sentinels, "is_refused")) {
        doctor_tell("note", "cannot check whether [redis] url names all Sentinels: their user "
                            "lacks +sentinel|master");
    }
}

static void doctor_judge_redis(struct doctor *doctor, const json_t *facts)
{
    const json_t *more_masters = json_object_get(facts, "more_masters");
    doctor_judge_sentinels(doctor, json_object_get(facts, "sentinels"));
    doctor_judge_master(doctor, doctor->redis);
    for (size_t i = 0; i < json_array_size(more_masters); i++) {
        doctor_judge_master(doctor, json_array_get(more_masters, i));
    }
    doctor_select_master(doctor, doctor->redis);
}

/* --- other hosts ------------------------------------------------------------------------------ */

static bool doctor_has_answered(const json_t *daemon)
{
    return reply_text(daemon, "error")[0] == '\0';
}

/* Whether the daemon shares our locks. A silent one is on our list of hosts, so it counts. */
static bool doctor_shares(const struct doctor *doctor, const json_t *daemon)
{
    return !doctor_has_answered(daemon) ||
           (reply_int(daemon, "database", 0) == reply_int(doctor->self, "database", 0) &&
            strcmp(reply_text(daemon, "prefix"), reply_text(doctor->self, "prefix")) == 0);
}

static void doctor_judge_clock(struct doctor *doctor, const json_t *daemon, const char *name)
{
    int64_t ahead_ms = reply_int(daemon, "clock_ahead_ms", 0);
    char age[TEXT_AGE_CAP];
    if (ahead_ms > DOCTOR_CLOCK_MS || ahead_ms < -DOCTOR_CLOCK_MS) {
        doctor_tell(doctor_wrong(doctor),
                    "the clock of %s is %s %s that of this host, so cron starts jobs %s", name,
                    text_age(ahead_ms > 0 ? ahead_ms : -ahead_ms, age),
                    ahead_ms > 0 ? "ahead of" : "behind",
                    ahead_ms > 0 ? "earlier there" : "later there");
        doctor_tell("type", "timedatectl set-ntp true, on both");
    }
}

static void doctor_judge_other(struct doctor *doctor, const json_t *daemon)
{
    char name[REPLY_DAEMON_CAP];
    int64_t own = reply_int(doctor->self, "database", 0), its = reply_int(daemon, "database", 0);
    const char *prefix = reply_text(doctor->self, "prefix");
    (void)reply_daemon(daemon, name);
    if (!doctor_has_answered(daemon)) {
        return;
    }
    if (own != its) {
        doctor_tell(doctor_wrong(doctor),
                    "%s uses database %" PRId64 " of this Redis, and this host database %" PRId64
                    ": they do not exclude each other",
                    name, its, own);
        doctor_tell("type",
                    "on %s, let [redis] url end with %s%" PRId64 ", in " DOCTOR_CONFIG
                    "; then: " DOCTOR_RESTART,
                    name, reply_text(doctor->redis, "address")[0] == '/' ? "?db=" : "/", own);
    }
    if (strcmp(prefix, reply_text(daemon, "prefix")) != 0) {
        doctor_tell(
            doctor_wrong(doctor),
            "%s uses the prefix \"%s\", and this host \"%s\": they do not exclude each other", name,
            reply_text(daemon, "prefix"), prefix);
        doctor_tell("type", "on %s, %s%s in [lease], in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART,
                    name, prefix[0] != '\0' ? "set prefix = " : "remove the prefix", prefix);
    }
    doctor_judge_clock(doctor, daemon, name);
}

static void doctor_judge_hosts(struct doctor *doctor)
{
    const char *address = reply_text(doctor->redis, "address");
    bool is_own = address[0] == '/' || strncmp(address, "127.", 4) == 0 ||
                  strncmp(address, "localhost:", 10) == 0 || strncmp(address, "::1:", 4) == 0;
    const json_t *daemon;
    size_t i;
    json_array_foreach (doctor->others, i, daemon) {
        doctor_judge_other(doctor, daemon);
    }
    if (json_array_size(doctor->others) == 0 && reply_text(doctor->redis, "error")[0] == '\0') {
        doctor_tell(doctor_wrong(doctor),
                    "no other host uses this Redis%s: locks hold on this host only",
                    is_own ? ", which is on this host" : "");
        doctor_tell("type", "on all hosts, the same [redis] url in " DOCTOR_CONFIG
                            ", such as redis://192.0.2.10:6379/0; then: " DOCTOR_RESTART);
    }
}

/* --- the command ------------------------------------------------------------------------------ */

static void doctor_tell_hosts(const struct doctor *doctor)
{
    char line[DOCTOR_LINE_CAP] = "", name[REPLY_DAEMON_CAP];
    const json_t *daemon;
    size_t i, len = 0;
    json_array_foreach (doctor->others, i, daemon) {
        const char *error = reply_text(daemon, "error"), *version = reply_text(daemon, "version");
        if (doctor_shares(doctor, daemon) && len < sizeof(line)) {
            len += (size_t)snprintf(line + len, sizeof(line) - len, "%s%s (%s)",
                                    len > 0 ? ", " : "", reply_daemon(daemon, name),
                                    strcmp(error, "too_old") == 0 ? "an older version"
                                    : error[0] != '\0'            ? "no answer"
                                                                  : version);
        }
    }
    if (len > 0) {
        doctor_tell("shared", "with %s", line);
    }
}

static void doctor_tell_facts(const struct doctor *doctor)
{
    const char *prefix = reply_text(doctor->self, "prefix");
    const char *data = reply_text(doctor->redis, "data");
    doctor_tell("host", "%s, rlockd %s", reply_text(doctor->self, "host"),
                reply_text(doctor->self, "version"));
    doctor_tell("redis", "%s, version %s, database %" PRId64 ", %s%s%s",
                reply_text(doctor->redis, "address"), reply_text(doctor->redis, "version"),
                reply_int(doctor->self, "database", 0),
                prefix[0] != '\0' ? "prefix \"" : "no prefix", prefix,
                prefix[0] != '\0' ? "\"" : "");
    if (data[0] != '\0') {
        doctor_tell("locks", "%s: hosts that print the same name here exclude each other", data);
    }
    doctor_tell_hosts(doctor);
}

/* Takes a lock and gives it back. If the rules of [acl] do not allow this user the key, nothing is
 * known. */
static int doctor_try_lock(struct query *query, struct doctor *doctor)
{
    int code = query_call(
        query, "lock", json_pack("{s:s, s:i}", "key", "rlock-doctor", "wait_ms", DOCTOR_LOCK_MS));
    const struct rlock_error error = query->error;
    if (code == 0) {
        return query_ask(query, "unlock", "rlock-doctor");
    }
    if (error.last_error[0] != '\0') {
        doctor_tell(doctor_wrong(doctor), "no lock can be taken: %s", error.last_error);
        doctor_say_remedy(doctor, error.last_error);
    } else if (code == RLOCK_E_LIMIT) {
        text_warn("cannot test a lock: %s", error.message);
    }
    return code > 0 ? 0 : code;
}

/* Reports a stall, and tests a lock unless the stall can outlast the test. */
static int doctor_judge_new_locks(struct query *query, struct doctor *doctor)
{
    const json_t *stall = NULL;
    char text[TEXT_HOLDER_CAP];
    int code = stall_ask(query, DOCTOR_STALL_MS, &stall);
    if (code != 0) {
        return code;
    }
    if (stall == NULL) {
        return doctor_try_lock(query, doctor);
    }
    if (reply_int(stall, "remaining_ms", 0) <= DOCTOR_HARMLESS_MS) {
        doctor_tell("stall", "%s", reply_stall(stall, text));
        return doctor_try_lock(query, doctor);
    }
    doctor_tell(doctor_wrong(doctor), "%s", reply_stall(stall, text));
    if (strcmp(reply_text(stall, "reason"), "replica") == 0) {
        doctor_tell("type", "%s INFO replication", doctor->redis_cli);
        doctor_tell("", "and repair or stop the replica that lags");
    } else {
        doctor_tell("type", DOCTOR_PATIENCE);
    }
    return 0;
}

/* Whether the daemon has just started, and is still connecting. */
static bool doctor_is_early(const json_t *facts, bool is_up)
{
    const json_t *redis = json_object_get(facts, "redis");
    const json_t *more_masters = json_object_get(facts, "more_masters");
    bool is_early = doctor_has(redis, "is_connecting") || doctor_has(redis, "is_deaf");
    bool has_error = reply_text(redis, "error")[0] != '\0';
    for (size_t i = 0; i < json_array_size(more_masters); i++) {
        const json_t *master = json_array_get(more_masters, i);
        is_early |= doctor_has(master, "is_connecting");
        has_error |= reply_text(master, "error")[0] != '\0';
    }
    return is_early || (!is_up && !has_error);
}

/* The facts are complete only after the first roll call, which `redis_up` waits for. */
static int doctor_ask_once(struct query *query, bool *ret_is_early)
{
    int code = query_ask(query, "stats", NULL);
    if (code != 0) {
        return code;
    }
    bool is_up = reply_int(query->result, "redis_up", 0) == 1;
    code = query_ask(query, "doctor", NULL);
    *ret_is_early = code == 0 && doctor_is_early(query->result, is_up);
    return code;
}

static int doctor_ask(struct query *query)
{
    int64_t end_ms = clock_now_ms() + DOCTOR_REDIS_MS;
    bool is_early = false;
    int code = doctor_ask_once(query, &is_early);
    while (code == 0 && is_early && clock_now_ms() < end_ms) {
        (void)poll(NULL, 0, DOCTOR_PAUSE_MS);
        code = doctor_ask_once(query, &is_early);
    }
    return code;
}

static int doctor_examine(struct query *query, const json_t *facts)
{
    struct doctor doctor = {.self = json_object_get(facts, "server"),
                            .redis = json_object_get(facts, "redis"),
                            .others = json_object_get(facts, "others"),
                            .has_several_masters = json_object_get(facts, "more_masters") != NULL};
    int code = 0;
    doctor_tell_facts(&doctor);
    doctor_judge_redis(&doctor, facts);
    doctor_judge_hosts(&doctor);
    if (reply_text(doctor.redis, "error")[0] == '\0') {
        code = doctor_judge_new_locks(query, &doctor);
    }
    query->status = doctor.n_findings > 0 ? EXIT_FAILURE : EXIT_SUCCESS;
    return code;
}

int doctor_command(struct query *query, const struct args *args)
{
    struct rlock_client *client = NULL;
    int code = rlock_open(NULL, DOCTOR_CONNECT_MS, &client);
    (void)args;
    rlock_close(client);
    if (code != 0) {
        return query_fail(query, no_daemon_explain(code));
    }
    code = doctor_ask(query);
    if (code == RLOCK_E_METHOD_NOT_FOUND) {
        text_warn("the daemon is older than this rlock: sudo rlock admin replace");
        return query_fail(query, EXIT_FAILURE);
    }
    if (code == 0) {
        json_t *facts = json_incref(query->result);
        code = doctor_examine(query, facts);
        json_decref(facts);
    }
    return code;
}
