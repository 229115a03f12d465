/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sends a few commands to Redis, and collects the replies.
 *
 * The list of hosts has the daemons of this database. Channels belong to no database, so those of
 * the daemons show all that are connected, except to other nodes of a cluster.
 */

#include "daemon/redis/survey.h"

#include "daemon/base/alloc.h"
#include "daemon/base/buf.h"
#include "daemon/base/table.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/script.h"
#include "daemon/redis/roll_call.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/replica_ack.h"
#include "daemon/redis/topology/sentinel_vote.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A Redis with more keys might be a cache, and the script other_data examines only a sample. */
enum { SURVEY_FEW_KEYS = 20 };

/* Returns whether CONFIG GET is worth a try. Restricted users lack it, and from Redis 7 on, this
 * check keeps a denial out of the ACL log. */
static const char survey_config_script[] =
    "if not redis.acl_check_cmd then return true end "
    "local exists, is_allowed = pcall(redis.acl_check_cmd, 'config', 'get', '') "
    "return exists and is_allowed";

/* A survey under way. */
struct surveyor {
    struct survey survey;
    const struct survey_config *config;
    size_t n_pending; /* commands without a reply, and one more while commands are being sent */
    uint64_t request_id;
    survey_fn on_done;
    void *ctx;
};

/* A command in flight. */
struct survey_call {
    struct surveyor *surveyor;
    struct survey_master *master;
    const struct endpoint *endpoint;
    const struct survey_question *question;
};

struct survey_question {
    const char *words[5]; /* of the command, and NULL */
    size_t key_at;        /* the index of the word that is the name of a key; 0: none */
    bool has_database;    /* the fourth word is the number of the database */
    bool has_prefix;      /* the fourth word is the prefix of the locks */
    bool takes_errors;    /* take() also gets an error reply */
    void (*take)(const struct survey_call *call, const struct resp_value *value);
};

static void survey_ask(struct surveyor *surveyor, struct survey_master *master,
                       const struct endpoint *endpoint, const struct survey_question *question);

static void survey_add(struct surveyor *surveyor, const char *instance, size_t len)
{
    struct survey *survey = &surveyor->survey;
    char name[SURVEY_INSTANCE_CAP] = "";
    if (len < KEY_NAMES_UUID_LEN ||
        strspn(instance, "0123456789abcdef-") < (size_t)KEY_NAMES_UUID_LEN) {
        return; /* another channel, or a line for hosts that nobody knows */
    }
    memcpy(name, instance, KEY_NAMES_UUID_LEN);
    bool is_known = strcmp(name, surveyor->config->instance) == 0;
    for (size_t i = 0; i < survey->n_others && !is_known; i++) {
        is_known = strcmp(name, survey->others[i]) == 0;
    }
    if (!is_known && survey->n_others < SURVEY_OTHERS_MAX) {
        memcpy(survey->others[survey->n_others++], name, sizeof(name));
    } else if (!is_known) {
        survey->has_more = true;
    }
}

/* --- replies ---------------------------------------------------------------------------------- */

/* The key has "STATE VERSION ...", see lua/hosts.lua. VERSION is an instant in microseconds, so no
 * two databases have the same one. */
static void survey_take_recovery(const struct survey_call *call, const struct resp_value *value)
{
    struct surveyor *surveyor = call->surveyor;
    const char *version = value->kind == RESP_TEXT ? strchr(value->text, ' ') : NULL;
    if (version != NULL) {
        struct buf whole;
        buf_init(&whole);
        int len = (int)strcspn(version + 1, " ") + 1;
        buf_printf(&whole, "%.*s\n%s", len, version, surveyor->config->prefix);
        unsigned hash = (unsigned)XXH3_64bits(buf_bytes(&whole), whole.len);
        snprintf(surveyor->survey.data, SURVEY_DATA_CAP, "%04x-%04x", hash >> 16, hash & 0xffff);
        buf_deinit(&whole);
    }
}

static void survey_take_hosts(const struct survey_call *call, const struct resp_value *value)
{
    for (size_t i = 0; value->kind == RESP_LIST && i < value->n_items; i++) {
        if (value->items[i].kind == RESP_TEXT) {
            survey_add(call->surveyor, value->items[i].text, value->items[i].len);
        }
    }
}

static void survey_take_channels(const struct survey_call *call, const struct resp_value *value)
{
    struct surveyor *surveyor = call->surveyor;
    const size_t begin_len = strlen(KEY_NAMES_CHANNEL);
    surveyor->survey.is_deaf = value->kind == RESP_LIST;
    for (size_t i = 0; value->kind == RESP_LIST && i < value->n_items; i++) {
        const struct resp_value *channel = &value->items[i];
        if (channel->kind == RESP_TEXT && channel->len > begin_len) {
            const char *instance = channel->text + begin_len;
            survey_add(surveyor, instance, channel->len - begin_len);
            surveyor->survey.is_deaf &= strcmp(instance, surveyor->config->instance) != 0;
        }
    }
}

/* Adds an error to the master's `refusals`, unless it is there already or does not fit. */
static void survey_keep_refusal(struct survey_master *master, const struct resp_value *value)
{
    char safe[TEXT_REASON_CAP];
    size_t len = strlen(master->refusals);
    size_t added_len = strlen(text_reason(value->text, safe));
    if (strstr(master->refusals, safe) == NULL && len + added_len + 2 <= sizeof(master->refusals)) {
        strcpy(stpcpy(master->refusals + len, len > 0 ? "\n" : ""), safe);
    }
}

static void survey_take_no_other_data(const struct survey_call *call,
                                      const struct resp_value *value)
{
    call->master->has_only_locks = value->kind == RESP_INTEGER && value->integer == 0;
}

/* The reply has a line "dbN:keys=N,..." for each database with keys. */
static void survey_take_keyspace(const struct survey_call *call, const struct resp_value *value)
{
    static const struct survey_question no_other_data = {.words = {"EVAL", script_other_data, "0"},
                                                         .has_database = true,
                                                         .takes_errors = true,
                                                         .take = survey_take_no_other_data};
    if (value->kind != RESP_TEXT) {
        return;
    }
    for (const char *line = strstr(value->text, "\ndb"); line != NULL;
         line = strstr(line + 1, "\ndb")) {
        char *end;
        bool is_own = strtoll(line + strlen("\ndb"), &end, 10) == call->surveyor->config->database;
        if (!is_own || !resp_begins(end, ":keys=") ||
            strtoll(end + strlen(":keys="), NULL, 10) > SURVEY_FEW_KEYS) {
            return;
        }
    }
    survey_ask(call->surveyor, call->master, call->endpoint, &no_other_data);
}

static void survey_take_policy(const struct survey_call *call, const struct resp_value *value)
{
    call->master->denies_config = value->kind == RESP_ERROR;
}

static void survey_take_policy_access(const struct survey_call *call,
                                      const struct resp_value *value)
{
    static const struct survey_question policy = {.words = {"CONFIG", "GET", "maxmemory-policy"},
                                                  .takes_errors = true,
                                                  .take = survey_take_policy};
    if (value->kind == RESP_NIL) {
        call->master->denies_config = true;
    } else {
        survey_ask(call->surveyor, call->master, call->endpoint, &policy);
    }
}

/* The remedy for a policy depends on what else Redis stores, and on whether it offers CONFIG. */
static void survey_take_memory(const struct survey_call *call, const struct resp_value *value)
{
    static const struct survey_question keyspace = {
        .words = {"INFO", "keyspace"}, .takes_errors = true, .take = survey_take_keyspace};
    static const struct survey_question policy_access = {
        .words = {"EVAL", survey_config_script, "0"},
        .takes_errors = true,
        .take = survey_take_policy_access};
    if (value->kind == RESP_TEXT) {
        handshake_read_policy(value, call->master->policy);
    }
    if (call->master->policy[0] != '\0') {
        survey_ask(call->surveyor, call->master, call->endpoint, &keyspace);
        survey_ask(call->surveyor, call->master, call->endpoint, &policy_access);
    }
}

static void survey_take_wait(const struct survey_call *call, const struct resp_value *value)
{
    call->master->refuses_wait = value->kind == RESP_ERROR;
    if (value->kind == RESP_ERROR) {
        survey_keep_refusal(call->master, value);
    }
}

static void survey_take_replication(const struct survey_call *call, const struct resp_value *value)
{
    call->master->hides_replicas = replica_ack_count_info(value) == REPLICAS_UNKNOWN;
    if (value->kind == RESP_ERROR) {
        survey_keep_refusal(call->master, value);
    }
}

static void survey_take_role(const struct survey_call *call, const struct resp_value *value)
{
    static const struct survey_question replication = {
        .words = {"INFO", "replication"}, .takes_errors = true, .take = survey_take_replication};
    if (value->kind == RESP_ERROR) {
        survey_keep_refusal(call->master, value);
    }
    if (replica_ack_count_role(value) == REPLICAS_UNKNOWN) {
        survey_ask(call->surveyor, call->master, call->endpoint, &replication);
    }
}

static void survey_take_script_info(const struct survey_call *call, const struct resp_value *value)
{
    call->master->hides_info = value->kind != RESP_INTEGER;
    if (value->kind == RESP_ERROR) {
        survey_keep_refusal(call->master, value);
    }
}

static void survey_take_permissions(const struct survey_call *call, const struct resp_value *value)
{
    struct survey_master *master = call->master;
    if (value->kind == RESP_TEXT && value->len < sizeof(master->lacks)) {
        master->knows_permissions = true;
        memcpy(master->lacks, value->text, value->len + 1);
    } else if (value->kind == RESP_ERROR && resp_begins(value->text, "NOPERM ")) {
        survey_keep_refusal(master, value);
    }
}

/* An error of the whole call says nothing about its commands. Other questions need EVAL, too. */
static void survey_take_trial(const struct survey_call *call, const struct resp_value *value)
{
    struct survey_master *master = call->master;
    if (value->kind == RESP_LIST && value->n_items == 2 && value->items[0].kind == RESP_TEXT &&
        value->items[1].kind == RESP_TEXT) {
        (void)text_reason(value->items[0].text, master->failed_commands);
        (void)text_reason(value->items[1].text, master->trial_error);
    }
}

/* A command that the handshake could not use is reported only if Redis still refuses it. */
static void survey_take_repetition(const struct survey_call *call, const struct resp_value *value)
{
    struct link_facts handshake;
    if (value->kind == RESP_ERROR) {
        link_describe(call->endpoint->link, &handshake);
        memcpy(call->master->link.refused, handshake.refused, sizeof(handshake.refused));
        survey_keep_refusal(call->master, value);
    }
}

static void survey_take_other_data(const struct survey_call *call, const struct resp_value *value)
{
    call->master->has_other_data = value->kind == RESP_INTEGER && value->integer == 1;
}

/* This is the last step, because a reload frees the paths. */
static void survey_find_new_passwords(struct survey *survey, const struct server *server)
{
    const struct sentinel *sentinel = server_sentinel(server);
    survey->new_password_file = link_find_new_password(server_any_link(server));
    if (sentinel != NULL) {
        survey->new_sentinel_password_file = link_find_new_password(sentinel_at(sentinel, 0)->link);
    }
}

static void survey_end_call(struct surveyor *surveyor)
{
    if (--surveyor->n_pending > 0) {
        return;
    }
    survey_find_new_passwords(&surveyor->survey, surveyor->config->server);
    surveyor->on_done(surveyor->ctx, surveyor->request_id, &surveyor->survey);
    free(surveyor->survey.masters);
    free(surveyor->survey.timeouts);
    free(surveyor);
}

/* Whether the error only says that the slot of the question's key is moving. */
static bool survey_is_redirect(const char *error)
{
    return resp_begins(error, "MOVED ") || resp_begins(error, "ASK ") ||
           resp_begins(error, "TRYAGAIN");
}

/* The survey leaves out what a master does not allow, and keeps the errors. */
static void survey_on_reply(void *ctx, const struct resp_value *value, const char *text)
{
    struct survey_call *call = ctx;
    char *refused = call->master->link.refused;
    if (value == NULL) {
        snprintf(call->master->error, sizeof(call->master->error), "%s", text);
    } else if (value->kind != RESP_ERROR || call->question->takes_errors) {
        call->question->take(call, value);
    } else if (!survey_is_redirect(value->text)) {
        char safe[TEXT_REASON_CAP];
        survey_keep_refusal(call->master, value);
        if (refused[0] == '\0') {
            snprintf(refused, HANDSHAKE_REFUSED_CAP, "%.*s", HANDSHAKE_REFUSED_CAP - 1,
                     text_reason(value->text, safe));
        }
    }
    survey_end_call(call->surveyor);
    free(call);
}

/* --- failover timeouts ------------------------------------------------------------------------ */

/* A query for a timeout, in flight. The answer is only for advice, so no error is reported. */
struct survey_timeout_call {
    struct surveyor *surveyor;
    const char *setting;
    struct link_facts link;
};

static void survey_add_timeout(const struct survey_timeout_call *call, int64_t timeout_ms)
{
    struct survey *survey = &call->surveyor->survey;
    if (timeout_ms <= 0 || timeout_ms > INT32_MAX) {
        return;
    }
    survey->timeouts =
        alloc_resize(survey->timeouts, (survey->n_timeouts + 1) * sizeof(*survey->timeouts));
    struct survey_timeout *timeout = &survey->timeouts[survey->n_timeouts++];
    memcpy(timeout->address, call->link.place, sizeof(timeout->address));
    timeout->timeout_ms = timeout_ms;
}

/* The reply is a list of alternating names and values. */
static void survey_on_timeout(void *ctx, const struct resp_value *value, const char *text)
{
    struct survey_timeout_call *call = ctx;
    size_t n_items = value != NULL && value->kind == RESP_LIST ? value->n_items : 0;
    (void)text;
    for (size_t i = 0; i + 1 < n_items; i += 2) {
        const struct resp_value *name = &value->items[i];
        const struct resp_value *number = &value->items[i + 1];
        if (name->kind == RESP_TEXT && number->kind == RESP_TEXT &&
            strcmp(name->text, call->setting) == 0) {
            survey_add_timeout(call, strtoll(number->text, NULL, 10));
            break;
        }
    }
    survey_end_call(call->surveyor);
    free(call);
}

static void survey_ask_timeout(struct surveyor *surveyor, struct link *link, const char **words,
                               const char *setting)
{
    struct survey_timeout_call *call = alloc_bytes(sizeof(*call));
    *call = (struct survey_timeout_call){.surveyor = surveyor, .setting = setting};
    link_describe(link, &call->link);
    if (link_ask(link, words, survey_on_timeout, call) == 0) {
        surveyor->n_pending++;
    } else {
        free(call);
    }
}

/* The reply to the regular poll could predate a remedy that has just been applied. */
static void survey_ask_sentinel_timeouts(struct surveyor *surveyor, const struct sentinel *sentinel)
{
    for (size_t i = 0; i < surveyor->survey.sentinels.n_named; i++) {
        const struct vote *vote = sentinel_at(sentinel, i);
        const char *words[] = {"SENTINEL", "master", vote->master, NULL};
        if (vote->kind != VOTE_FAILED && !vote->hides_count) {
            survey_ask_timeout(surveyor, vote->link, words, "down-after-milliseconds");
            link_flush(vote->link);
        }
    }
}

static void survey_take_config_access(const struct survey_call *call,
                                      const struct resp_value *value)
{
    const char *setting = "cluster-node-timeout";
    const char *words[] = {"CONFIG", "GET", setting, NULL};
    if (value->kind == RESP_INTEGER) {
        survey_ask_timeout(call->surveyor, call->endpoint->link, words, setting);
    }
}

/* A cluster without replicas never fails over. Otherwise every master votes on the failure. */
static void survey_ask_cluster_timeouts(struct surveyor *surveyor,
                                        const struct endpoint **endpoints)
{
    static const struct survey_question config_access = {
        .words = {"EVAL", survey_config_script, "0"},
        .takes_errors = true,
        .take = survey_take_config_access};
    struct survey *survey = &surveyor->survey;
    bool has_replica = false;
    for (size_t i = 0; i < survey->n_masters; i++) {
        has_replica |= endpoints[i]->has_replica;
    }
    for (size_t i = 0; has_replica && i < survey->n_masters; i++) {
        survey_ask(surveyor, &survey->masters[i], endpoints[i], &config_access);
    }
}

/* --- commands --------------------------------------------------------------------------------- */

static const struct survey_question survey_recovery = {
    .words = {"GET", KEY_NAMES_RECOVERY}, .key_at = 1, .take = survey_take_recovery};
static const struct survey_question survey_hosts = {
    .words = {"ZRANGE", KEY_NAMES_HOSTS, "0", "-1"}, .key_at = 1, .take = survey_take_hosts};
static const struct survey_question survey_channels = {
    .words = {"PUBSUB", "CHANNELS", KEY_NAMES_CHANNEL "*"}, .take = survey_take_channels};
static const struct survey_question survey_memory = {.words = {"INFO", "memory"},
                                                     .take = survey_take_memory};
/* It waits for no replica, so it returns at once and delays no command behind it. */
static const struct survey_question survey_wait = {
    .words = {"WAIT", "0", "1"}, .takes_errors = true, .take = survey_take_wait};
static const struct survey_question survey_role = {
    .words = {"ROLE"}, .takes_errors = true, .take = survey_take_role};
/* The answer is only for advice, so an error is not reported. */
static const struct survey_question survey_other_data = {.words = {"EVAL", script_other_data, "0"},
                                                         .has_database = true,
                                                         .takes_errors = true,
                                                         .take = survey_take_other_data};
static const struct survey_question survey_permissions = {
    .words = {"EVAL", script_permissions, "0"},
    .has_prefix = true,
    .takes_errors = true,
    .take = survey_take_permissions};
static const struct survey_question survey_trial = {
    .words = {"EVAL", script_trial, "1", KEY_NAMES_CHECK},
    .key_at = 3,
    .takes_errors = true,
    .take = survey_take_trial};
/* What the last roll call has found can be out of date. */
static const struct survey_question survey_script_info = {
    .words = {"EVAL", "return (string.find(redis.call('INFO', 'replication'), 'master_replid:'))",
              "0"},
    .takes_errors = true,
    .take = survey_take_script_info};
/* The commands that handshake_print_refused() can name. */
static const struct survey_question survey_repetitions[] = {
    {.words = {"INFO", "server"}, .takes_errors = true, .take = survey_take_repetition},
    {.words = {"CLIENT", "ID"}, .takes_errors = true, .take = survey_take_repetition},
    {.words = {"SCRIPT", "LOAD", "return"}, .takes_errors = true, .take = survey_take_repetition},
};

static void survey_ask(struct surveyor *surveyor, struct survey_master *master,
                       const struct endpoint *endpoint, const struct survey_question *question)
{
    struct survey_question asked = *question;
    char key[ROLL_CALL_NAME_CAP];
    char database[TEXT_NUMBER_CAP];
    if (asked.has_database) {
        snprintf(database, sizeof(database), "%" PRId64, surveyor->config->database);
        asked.words[3] = database;
    }
    if (asked.has_prefix) {
        asked.words[3] = surveyor->config->prefix;
    }
    if (asked.key_at != 0) {
        roll_call_name(endpoint, asked.words[asked.key_at], key);
        asked.words[asked.key_at] = key;
    }
    struct survey_call *call = alloc_bytes(sizeof(*call));
    *call = (struct survey_call){
        .surveyor = surveyor, .master = master, .endpoint = endpoint, .question = question};
    if (link_ask(endpoint->link, asked.words, survey_on_reply, call) == 0) {
        surveyor->n_pending++;
    } else {
        snprintf(master->error, sizeof(master->error), "%s", link_reason(endpoint->link));
        free(call);
    }
}

/* An administrator might have added the permissions since the connection was made. */
static void survey_repeat_refused(struct surveyor *surveyor, struct survey_master *master,
                                  const struct endpoint *endpoint)
{
    for (size_t i = 0; i < sizeof(survey_repetitions) / sizeof(survey_repetitions[0]); i++) {
        if (strstr(master->link.refused, survey_repetitions[i].words[0]) != NULL) {
            survey_ask(surveyor, master, endpoint, &survey_repetitions[i]);
        }
    }
    master->link.refused[0] = '\0';
}

static void survey_ask_master(struct surveyor *surveyor, struct survey_master *master,
                              const struct endpoint *endpoint)
{
    link_describe(endpoint->link, &master->link);
    master->hides_info = endpoint->hides_info;
    master->is_sharded = endpoint->is_sharded;
    memcpy(master->roll_call_error, endpoint->roll_call_error, sizeof(master->roll_call_error));
    memcpy(master->deaf_reason, endpoint->deaf_reason, sizeof(master->deaf_reason));
    survey_repeat_refused(surveyor, master, endpoint);
    if (master == &surveyor->survey.masters[0]) {
        survey_ask(surveyor, master, endpoint, &survey_recovery);
        survey_ask(surveyor, master, endpoint, &survey_hosts);
        survey_ask(surveyor, master, endpoint, &survey_channels);
    }
    survey_ask(surveyor, master, endpoint, &survey_memory);
    survey_ask(surveyor, master, endpoint, &survey_permissions);
    survey_ask(surveyor, master, endpoint, &survey_trial);
    if (endpoint->hides_info) {
        survey_ask(surveyor, master, endpoint, &survey_script_info);
    }
    if (endpoint->has_replica) {
        survey_ask(surveyor, master, endpoint, &survey_wait);
    }
    if (endpoint->replica_ack != NULL && endpoint->replica_ack->n_replicas == REPLICAS_ALL) {
        survey_ask(surveyor, master, endpoint, &survey_role);
    }
    if (surveyor->config->prefix[0] == '\0') {
        survey_ask(surveyor, master, endpoint, &survey_other_data);
    }
}

/* Returns the masters that have slots, in the order of their first slots. The caller frees the
 * array. */
static const struct endpoint **survey_find_masters(struct server *server, size_t *ret_n)
{
    const struct endpoint **endpoints = NULL;
    const struct endpoint *previous = NULL;
    size_t n = 0;
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        const struct endpoint *endpoint = server_endpoint(server, slot);
        bool is_known = endpoint == previous;
        for (size_t i = 0; i < n && !is_known; i++) {
            is_known = endpoints[i] == endpoint;
        }
        if (!is_known) {
            endpoints = alloc_resize(endpoints, (n + 1) * sizeof(const struct endpoint *));
            endpoints[n++] = endpoint;
        }
        previous = endpoint;
    }
    *ret_n = n;
    return endpoints;
}

void survey_begin(const struct survey_config *config, uint64_t request_id, survey_fn on_done,
                  void *ctx)
{
    struct surveyor *surveyor = alloc_zeroed(1, sizeof(*surveyor));
    struct survey *survey = &surveyor->survey;
    surveyor->config = config;
    surveyor->request_id = request_id;
    surveyor->on_done = on_done;
    surveyor->ctx = ctx;
    surveyor->n_pending = 1;

    const struct sentinel *sentinel = server_sentinel(config->server);
    if (sentinel != NULL) {
        survey->sentinels = sentinel_count(sentinel);
        survey_ask_sentinel_timeouts(surveyor, sentinel);
    }
    const struct endpoint **endpoints = survey_find_masters(config->server, &survey->n_masters);
    survey->masters = alloc_zeroed(survey->n_masters, sizeof(*survey->masters));
    for (size_t i = 0; i < survey->n_masters; i++) {
        survey_ask_master(surveyor, &survey->masters[i], endpoints[i]);
    }
    if (config->is_cluster) {
        survey_ask_cluster_timeouts(surveyor, endpoints);
    }
    free(endpoints);
    survey_end_call(surveyor);
}
