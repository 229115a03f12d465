/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock doctor`: prints which hosts share this host's locks, and the remedy for each problem.
 *
 * The daemon reports the facts (daemon/clients/status/doctor.h), and this file judges them. It also
 * acquires a lock as a test, because Redis might allow only some commands.
 */

#include "proto/cli/args.h"
#include "proto/cli/clock.h"
#include "proto/cli/commands.h"
#include "proto/cli/doctor_facts.h"
#include "proto/cli/findings.h"
#include "proto/cli/no_daemon.h"
#include "proto/cli/query.h"
#include "proto/cli/reply.h"
#include "proto/cli/shell_line.h"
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
    "time has passed"

struct doctor {
    json_t *facts;              /* the daemon's reply; NULL: there is none */
    const json_t *self, *redis; /* members of `facts` */
    bool has_several_masters;
    const json_t *master;        /* the one that is being judged */
    char name[DOCTOR_PLACE_CAP]; /* of `master` in a sentence */
    struct shell_line redis_cli; /* the command for `master` */
    struct findings findings;
};

/* Begins a finding that makes the exit status 1. A remedy follows each. */
#define doctor_problem(doctor, id, ...) \
    findings_add(&(doctor)->findings, FINDINGS_PROBLEM, id, __VA_ARGS__)
#define doctor_remedy(doctor, ...) findings_add_remedy(&(doctor)->findings, __VA_ARGS__)

/* --- Redis ------------------------------------------------------------------------------------ */

/* The address is HOST:PORT or the path of a socket. */
static struct shell_line doctor_make_redis_cli(const char *address)
{
    struct shell_line line = {0};
    const char *colon = strrchr(address, ':');
    shell_line_add(&line, "redis-cli");
    if (address[0] == '/') {
        shell_line_add(&line, "-s");
        shell_line_add(&line, address);
    } else if (colon != NULL) {
        char host[DOCTOR_PLACE_CAP];
        snprintf(host, sizeof(host), "%.*s", (int)(colon - address), address);
        shell_line_add(&line, "-h");
        shell_line_add(&line, host);
        shell_line_add(&line, "-p");
        shell_line_add(&line, colon + 1);
    }
    return line;
}

static void doctor_select_master(struct doctor *doctor, const json_t *master)
{
    const char *address = reply_text(master, "address");
    doctor->master = master;
    if (doctor->has_several_masters) {
        snprintf(doctor->name, DOCTOR_PLACE_CAP, "Redis at %s", address);
    } else {
        strcpy(doctor->name, "Redis");
    }
    doctor->redis_cli = doctor_make_redis_cli(address);
}

static void doctor_say_acl(struct doctor *doctor, const char *rights)
{
    const char *user = reply_text(doctor->master, "user");
    struct shell_line line = doctor->redis_cli;
    shell_line_add(&line, "ACL");
    shell_line_add(&line, "SETUSER");
    shell_line_add(&line, user[0] != '\0' ? user : "default");
    doctor_remedy(doctor, "%s %s", line.text, rights);
}

static void doctor_say_rights(struct doctor *doctor)
{
    doctor_say_acl(doctor, DOCTOR_RIGHTS);
}

static void doctor_say_policy(struct doctor *doctor)
{
    doctor_remedy(doctor, "%s CONFIG SET maxmemory-policy noeviction", doctor->redis_cli.text);
    doctor_remedy(doctor, "and set the same policy in redis.conf");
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
    {"might have lost data", DOCTOR_PATIENCE},
    {"may have forgotten locks", DOCTOR_PATIENCE}, /* the words of version 0.2.0 */
    {"LOADING", "nothing: Redis is still loading its data"},
    {"[redis] mode", "set the mode of [redis] in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART},
    {"", "start Redis, or correct [redis] url in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART},
};

static void doctor_say_remedy(struct doctor *doctor, const char *error)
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
        doctor_remedy(doctor, "%s", doctor_remedies[i].remedy);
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
        doctor_problem(doctor, "redis_unusable", "the daemon cannot use %s: %s", doctor->name,
                       error);
        doctor_say_remedy(doctor, error);
    }
    if (refused[0] != '\0') {
        doctor_problem(doctor, "redis_denies", "%s does not allow %s", doctor->name, refused);
        doctor_say_rights(doctor);
    } else if (doctor_has(doctor->master, "is_deaf")) {
        doctor_problem(doctor, "no_messages",
                       "messages from other hosts do not arrive, so locks are handed over late");
        doctor_say_rights(doctor);
    }
}

/* Reports the setups of the master in which a lock can be granted twice. */
static void doctor_judge_safety(struct doctor *doctor)
{
    const char *evicts = reply_text(doctor->master, "evicts");
    if (evicts[0] != '\0') {
        doctor_problem(doctor, "eviction",
                       "%s can evict locks when its memory is full: maxmemory-policy is %s",
                       doctor->name, evicts);
        doctor_say_policy(doctor);
    }
    if (doctor_has(doctor->master, "hides_info")) {
        doctor_problem(doctor, "no_info",
                       "scripts cannot call INFO in %s: a failover behind a proxy can give a "
                       "lock to two hosts, and every new connection stalls new locks",
                       doctor->name);
        doctor_say_acl(doctor, "+info");
        doctor_remedy(doctor, "or, if the service hides INFO from scripts, use another Redis");
    }
    if (doctor_has(doctor->master, "is_sharded")) {
        doctor_problem(doctor, "sharded_address",
                       "several shards share the address of %s (CROSSSLOT): a shard that loses "
                       "data can give a lock to two hosts",
                       doctor->name);
        doctor_remedy(doctor, "set [redis] url to a database with one shard, or set mode = cluster "
                              "if the service offers the cluster protocol, in " DOCTOR_CONFIG
                              "; then: " DOCTOR_RESTART);
    }
    if (doctor_has(doctor->master, "refuses_wait")) {
        doctor_problem(doctor, "no_wait",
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
        doctor_problem(doctor, "sentinels_missing",
                       "[redis] url names only %" PRId64 " of the %" PRId64
                       " Sentinels: a network partition can give a lock to two hosts",
                       n_named, n_watching);
        doctor_remedy(doctor,
                      "list all Sentinels in [redis] url, separated by commas, in " DOCTOR_CONFIG
                      "; then: " DOCTOR_RESTART);
        doctor_remedy(doctor,
                      "or, if some have been removed for good, run SENTINEL RESET '*' at each of "
                      "the others, 30 seconds apart");
    } else if (n_watching == 0 && doctor_has(sentinels, "is_refused")) {
        findings_add(&doctor->findings, FINDINGS_NOTE, "sentinels_unchecked",
                     "cannot check whether [redis] url names all Sentinels: their user "
                     "lacks +sentinel|master");
    }
}

static void doctor_judge_redis(struct doctor *doctor)
{
    const json_t *facts = doctor->facts;
    const json_t *more_masters = json_object_get(facts, "more_masters");
    doctor_judge_sentinels(doctor, json_object_get(facts, "sentinels"));
    doctor_judge_master(doctor, doctor->redis);
    for (size_t i = 0; i < json_array_size(more_masters); i++) {
        doctor_judge_master(doctor, json_array_get(more_masters, i));
    }
    doctor_select_master(doctor, doctor->redis);
}

/* Without a prefix, a lock and an application's data can have the same key. */
static void doctor_judge_prefix(struct doctor *doctor)
{
    const json_t *more_masters = json_object_get(doctor->facts, "more_masters");
    bool has_other_data = doctor_has(doctor->redis, "has_other_data");
    for (size_t i = 0; i < json_array_size(more_masters); i++) {
        has_other_data |= doctor_has(json_array_get(more_masters, i), "has_other_data");
    }
    if (!has_other_data) {
        return;
    }
    findings_add(&doctor->findings, FINDINGS_ADVICE, "no_prefix",
                 "database %" PRId64 " has other data, and no prefix is set: a lock can collide "
                 "with an application's key, and force-unlock would delete that key",
                 reply_int(doctor->self, "database", 0));
    doctor_remedy(doctor, "on all hosts, set prefix = locks: in [lease], in " DOCTOR_CONFIG
                          "; then: " DOCTOR_RESTART);
    doctor_remedy(doctor, "stop all jobs first, because hosts with different prefixes do not "
                          "exclude each other");
    doctor_remedy(doctor, "keep the setup if other programs lock the same keys directly in Redis");
}

/* --- other hosts ------------------------------------------------------------------------------ */

static void doctor_judge_clock(struct doctor *doctor, const json_t *daemon, const char *name)
{
    int64_t ahead_ms = reply_int(daemon, "clock_ahead_ms", 0);
    char age[TEXT_AGE_CAP];
    if (ahead_ms > DOCTOR_CLOCK_MS || ahead_ms < -DOCTOR_CLOCK_MS) {
        doctor_problem(doctor, "clock_differs",
                       "the clock of %s is %s %s that of this host, so cron starts jobs %s", name,
                       text_age(ahead_ms > 0 ? ahead_ms : -ahead_ms, age),
                       ahead_ms > 0 ? "ahead of" : "behind",
                       ahead_ms > 0 ? "earlier there" : "later there");
        doctor_remedy(doctor, "timedatectl set-ntp true, on both hosts");
    }
}

static void doctor_judge_other(struct doctor *doctor, const json_t *daemon)
{
    char name[DOCTOR_FACTS_NAME_CAP];
    int64_t own = reply_int(doctor->self, "database", 0), its = reply_int(daemon, "database", 0);
    const char *prefix = reply_text(doctor->self, "prefix");
    (void)doctor_facts_name(doctor->facts, daemon, name);
    if (!doctor_facts_has_answered(daemon)) {
        return;
    }
    if (own != its) {
        doctor_problem(doctor, "other_database",
                       "%s uses database %" PRId64 " of this Redis, and this host database %" PRId64
                       ": the two hosts do not exclude each other",
                       name, its, own);
        doctor_remedy(doctor,
                      "on %s, make [redis] url end with %s%" PRId64 ", in " DOCTOR_CONFIG
                      "; then: " DOCTOR_RESTART,
                      name, reply_text(doctor->redis, "address")[0] == '/' ? "?db=" : "/", own);
    }
    if (strcmp(prefix, reply_text(daemon, "prefix")) != 0) {
        doctor_problem(doctor, "other_prefix",
                       "%s uses the prefix \"%s\", and this host \"%s\": the two hosts do not "
                       "exclude each other",
                       name, reply_text(daemon, "prefix"), prefix);
        doctor_remedy(doctor, "on %s, %s%s in [lease], in " DOCTOR_CONFIG "; then: " DOCTOR_RESTART,
                      name, prefix[0] != '\0' ? "set prefix = " : "remove the prefix", prefix);
    }
    doctor_judge_clock(doctor, daemon, name);
}

/* Counts the daemons with this daemon's host name, from the index `first` on. A daemon that does
 * not answer might be an earlier daemon of the same host, so it does not count. */
static size_t doctor_count_namesakes(const json_t *facts, const json_t *daemon, size_t first)
{
    const json_t *other;
    size_t n = 0;
    for (size_t i = first; (other = doctor_facts_daemon(facts, i)) != NULL; i++) {
        n += doctor_facts_has_answered(other) && doctor_facts_have_same_host_name(daemon, other);
    }
    return n;
}

/* Locks work between hosts with the same name, but people cannot tell their holders apart. */
static void doctor_judge_names(struct doctor *doctor)
{
    const json_t *daemon;
    for (size_t i = 0; (daemon = doctor_facts_daemon(doctor->facts, i)) != NULL; i++) {
        size_t n = doctor_count_namesakes(doctor->facts, daemon, 0);
        bool is_last = doctor_count_namesakes(doctor->facts, daemon, i + 1) == 0;
        if (n < 2 || !is_last || !doctor_facts_has_answered(daemon)) {
            continue;
        }
        findings_add(&doctor->findings, FINDINGS_ADVICE, "same_host_name",
                     "%zu daemons have the same host name, \"%s\": their locks are not affected, "
                     "but their holders are hard to tell apart",
                     n, reply_text(daemon, "host"));
        doctor_remedy(doctor, "sudo hostnamectl set-hostname NAME, with a different NAME on each "
                              "host; then: " DOCTOR_RESTART);
    }
}

static void doctor_judge_only_host(struct doctor *doctor)
{
    const char *address = reply_text(doctor->redis, "address");
    bool is_own = address[0] == '/' || strncmp(address, "127.", 4) == 0 ||
                  strncmp(address, "localhost:", 10) == 0 || strncmp(address, "::1:", 4) == 0;
    doctor_problem(doctor, "no_other_host",
                   "no other host uses this Redis%s: locks exclude only processes on this host",
                   is_own ? ", which is on this host" : "");
    doctor_remedy(doctor, "on all hosts, set the same [redis] url in " DOCTOR_CONFIG
                          ", such as redis://192.0.2.10:6379/0; then: " DOCTOR_RESTART);
}

static void doctor_judge_hosts(struct doctor *doctor)
{
    const json_t *daemon;
    for (size_t i = 1; (daemon = doctor_facts_daemon(doctor->facts, i)) != NULL; i++) {
        doctor_judge_other(doctor, daemon);
    }
    doctor_judge_names(doctor);
    bool is_alone = doctor_facts_daemon(doctor->facts, 1) == NULL;
    if (is_alone && reply_text(doctor->redis, "error")[0] == '\0') {
        doctor_judge_only_host(doctor);
    }
}

/* --- the command ------------------------------------------------------------------------------ */

/* Acquires and releases a lock. If the rules of [acl] deny this user the key, the test has no
 * result. */
static int doctor_try_lock(struct query *query, struct doctor *doctor)
{
    int code = query_call(
        query, "lock", json_pack("{s:s, s:i}", "key", "rlock-doctor", "wait_ms", DOCTOR_LOCK_MS));
    const struct rlock_error error = query->error;
    if (code == 0) {
        return query_ask(query, "unlock", "rlock-doctor");
    }
    if (error.last_error[0] != '\0') {
        doctor_problem(doctor, "lock_failed", "no lock can be acquired: %s", error.last_error);
        doctor_say_remedy(doctor, error.last_error);
    } else if (code == RLOCK_E_LIMIT) {
        findings_add(&doctor->findings, FINDINGS_NOTE, "lock_untested", "cannot test a lock: %s",
                     error.message);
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
        findings_add(&doctor->findings, FINDINGS_STALL, "short_stall", "%s",
                     reply_stall(stall, text));
        return doctor_try_lock(query, doctor);
    }
    doctor_problem(doctor, "long_stall", "%s", reply_stall(stall, text));
    if (strcmp(reply_text(stall, "reason"), "replica") == 0) {
        doctor_remedy(doctor, "%s INFO replication", doctor->redis_cli.text);
        doctor_remedy(doctor, "and repair or stop the replica that lags");
    } else {
        doctor_remedy(doctor, DOCTOR_PATIENCE);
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

/* The variable alone is not enough, because --socket can name another daemon. */
static bool doctor_is_in_sandbox(void)
{
    const char *folder = getenv("RLOCK_SANDBOX");
    const char *socket = rlock_socket_path();
    if (folder == NULL || folder[0] == '\0') {
        return false;
    }
    return strncmp(socket, folder, strlen(folder)) == 0 && socket[strlen(folder)] == '/';
}

/* Returns the code of the last call. */
static int doctor_examine(struct query *query, struct doctor *doctor)
{
    int code = doctor_ask(query);
    if (code != 0) {
        return code;
    }
    doctor->facts = json_incref(query->result);
    doctor->self = json_object_get(doctor->facts, "server");
    doctor->redis = json_object_get(doctor->facts, "redis");
    doctor->has_several_masters = json_object_get(doctor->facts, "more_masters") != NULL;
    if (doctor->findings.json == NULL) {
        doctor_facts_print(doctor->facts);
    }
    doctor_judge_redis(doctor);
    if (doctor_is_in_sandbox()) {
        findings_add(&doctor->findings, FINDINGS_NOTE, "sandbox",
                     "this is a sandbox: its Redis and its locks are private");
    } else {
        doctor_judge_hosts(doctor);
        doctor_judge_prefix(doctor);
    }
    if (reply_text(doctor->redis, "error")[0] != '\0') {
        return 0;
    }
    return doctor_judge_new_locks(query, doctor);
}

/* Reports why the check cannot begin or continue. As text, that is an error message on stderr. */
static void doctor_give_up(struct doctor *doctor, const char *id,
                           const struct no_daemon_diagnosis *diagnosis)
{
    bool is_json = doctor->findings.json != NULL;
    if (is_json) {
        doctor_problem(doctor, id, "%s", diagnosis->problem);
    } else {
        text_warn("%s", diagnosis->problem);
    }
    for (size_t i = 0; i < diagnosis->n_remedies; i++) {
        if (is_json) {
            doctor_remedy(doctor, "%s", diagnosis->remedies[i]);
        } else {
            text_warn("%s", diagnosis->remedies[i]);
        }
    }
}

/* Reports a call that has failed. Returns the exit status. */
static int doctor_report_failure(struct query *query, struct doctor *doctor, int code)
{
    static const struct no_daemon_diagnosis too_old = {
        .problem = "the daemon is too old for \"rlock doctor\"",
        .remedies = {"to start the installed version: sudo rlock admin replace"},
        .n_remedies = 1,
    };
    if (code == RLOCK_E_METHOD_NOT_FOUND) {
        doctor_give_up(doctor, "old_daemon", &too_old);
        return EXIT_FAILURE;
    }
    (void)query_say_failure(query, code, "");
    if (doctor->findings.json != NULL) {
        doctor_problem(doctor, "daemon_failed", "the daemon does not reply, or refuses the check");
        doctor_remedy(doctor, "journalctl -u rlockd -n 20");
    }
    return query->status;
}

/* Returns the exit status. */
static int doctor_check(struct query *query, struct doctor *doctor)
{
    struct rlock_client *client = NULL;
    int code = rlock_open(NULL, DOCTOR_CONNECT_MS, &client);
    rlock_close(client);
    if (code != 0) {
        struct no_daemon_diagnosis diagnosis;
        no_daemon_diagnose(code, &diagnosis);
        doctor_give_up(doctor, "no_daemon", &diagnosis);
        return EX_UNAVAILABLE;
    }
    code = doctor_examine(query, doctor);
    if (code != 0) {
        return doctor_report_failure(query, doctor, code);
    }
    return doctor->findings.n_problems > 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

static void doctor_print_json(const struct doctor *doctor, int status)
{
    json_t *report = json_pack("{s:b}", "ok", status == EXIT_SUCCESS);
    doctor_facts_add_json(report, doctor->facts);
    (void)json_object_set(report, "findings", doctor->findings.json);
    text_print_json(report);
    json_decref(report);
}

int doctor_command(struct query *query, const struct args *args)
{
    struct doctor doctor = {.findings = {.json = args->is_json ? json_array() : NULL}};
    int status = doctor_check(query, &doctor);
    if (args->is_json) {
        doctor_print_json(&doctor, status);
    }
    json_decref(doctor.findings.json);
    json_decref(doctor.facts);
    return query_fail(query, status); /* even for 0, so that query_run() prints nothing more */
}
