/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Collects what Redis and the other daemons say, and prints it in the order in which it comes.
 *
 * Everybody who may publish in Redis can send anything here. So only values of the right type and
 * length reach a client, and they are printed anew.
 */

#include "daemon/clients/status/doctor.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/remote/remote.h"
#include "daemon/clients/remote/remote_holder.h"
#include "daemon/config/advice.h"
#include "daemon/config/pending.h"
#include "daemon/config/secret.h"
#include "daemon/redis/survey.h"
#include "proto/wire/period.h"

#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <unistd.h>

enum {
    DOCTOR_MS = 500,      /* for the answers of the other daemons, plus a millisecond for each */
    DOCTOR_GONE_MAX = 20, /* names of hosts */
    DOCTOR_VERSION_MAX = 64,
    DOCTOR_DATABASE_MAX = INT_MAX,
};

/* Prints what this daemon tells about itself, without the braces. */
static void doctor_print_self(struct print *print, const struct client_config *config)
{
    char host[HOST_NAMES_HOST_CAP];
    print_optional(print, "instance", config->instance);
    print_optional(print, "host", host_names_own(config->tells_holder, host));
    print_optional(print, "version", config->version);
    print_member(print, "prefix", config->prefix, strlen(config->prefix));
    print_number(print, "database", config->database);
    print_number(print, "time_ms", clock_wall_ms());
    print_number(print, "utc_offset_ms", period_utc_offset_ms(clock_wall_ms()));
}

/* Prints a member of any length, unless its text is NULL or empty. */
static void doctor_print_text(struct buf *out, const char *name, const char *text)
{
    struct print print = print_buf_open(out, print_buf_room(text != NULL ? strlen(text) : 0));
    print_optional(&print, name, text);
    print_buf_close(out, &print);
}

/* Clients have another working directory, so a relative path is made absolute. */
static void doctor_print_path(struct buf *out, const char *name, const char *path)
{
    char directory[PATH_MAX];
    if (path == NULL || path[0] == '/' || getcwd(directory, sizeof(directory)) == NULL) {
        doctor_print_text(out, name, path);
        return;
    }
    struct buf absolute;
    buf_init(&absolute);
    buf_printf(&absolute, "%s/%s", strcmp(directory, "/") != 0 ? directory : "", path);
    buf_append(&absolute, "", 1);
    doctor_print_text(out, name, buf_bytes(&absolute));
    buf_deinit(&absolute);
}

static void doctor_print_advice(struct buf *out, const struct advice *advice)
{
    const char *opening = "{";
    print_buf_text(out, "\"exposed_files\":[");
    for (size_t i = 0; i < advice->n_secrets; i++) {
        if (secret_is_exposed(advice->secrets[i].path, /* is_daemon_user= */ true,
                              advice->socket_group)) {
            print_buf_text(out, opening);
            doctor_print_path(out, "path", advice->secrets[i].path);
            doctor_print_text(out, "remedy", advice->secrets[i].remedy);
            print_buf_text(out, "}");
            opening = ",{";
        }
    }
    print_buf_text(out, "],\"warnings\":[");
    for (size_t i = 0; i < advice->n_warnings; i++) {
        print_buf_text(out, i > 0 ? ",{" : "{");
        doctor_print_text(out, "text", advice->warnings[i]);
        print_buf_text(out, "}");
    }
    print_buf_text(out, "]");
}

static void doctor_print_pending(struct buf *out, const struct config *running,
                                 const struct survey *survey)
{
    struct pending pending;
    pending_find(running, &pending);
    print_buf_text(out, ",\"pending\":{");
    doctor_print_path(out, "config_path", pending.config_path);
    doctor_print_text(out, "by_restart", pending.by_restart);
    doctor_print_text(out, "by_reload", pending.by_reload);
    doctor_print_text(out, "moves", pending.moves);
    doctor_print_text(out, "error_place", pending.error_place);
    doctor_print_text(out, "password_source", pending.password_source);
    doctor_print_text(out, "password_copy", pending.password_copy);
    doctor_print_path(out, "password_file", survey->new_password_file);
    doctor_print_path(out, "sentinel_password_file", survey->new_sentinel_password_file);
    print_buf_text(out, "}");
}

/* Only this host's clients get these facts, and no other daemon. */
static void doctor_print_setup(struct buf *out, const struct client_context *context)
{
    const struct client_setup *setup = &context->config.setup;
    print_buf_text(out, ",\"setup\":{");
    doctor_print_advice(out, setup->advice);
    doctor_print_text(out, "config_file", setup->config_file);
    doctor_print_text(out, "service", setup->service);
    doctor_print_path(out, "journal", setup->journal);
    doctor_print_path(out, "password_file", setup->password_file);
    doctor_print_path(out, "ca_file", setup->ca_file);
    doctor_print_path(out, "ca_path", setup->ca_path);
    doctor_print_path(out, "cert_file", setup->cert_file);
    doctor_print_path(out, "key_file", setup->key_file);
    doctor_print_text(out, "server_name", setup->server_name);
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_flag(&print, "has_journal", context->sessions.config.has_journal);
    print_flag(&print, "is_password_default", setup->is_password_default);
    print_flag(&print, "has_tls", setup->has_tls);
    print_flag(&print, "is_cluster", setup->is_cluster);
    print_literal(&print, "}");
    print_buf_close(out, &print);
}

/* --- asking ----------------------------------------------------------------------------------- */

/* Counts one answer. After the last, replies to the request. */
static void doctor_end_part(struct request *request)
{
    if (--request->doctor.n_awaited > 0) {
        return;
    }
    buf_append(&request->doctor.json, "]}", sizeof("]}"));
    struct buf *out = session_open_reply(request);
    struct print print = print_buf_open(out, PRINT_ROOM + request->doctor.json.len);
    message_print_result(&print, request->wire_id, buf_bytes(&request->doctor.json));
    print_buf_close(out, &print);
    session_close_reply(request);
}

static void doctor_copy_text(struct print *print, const json_t *result, const char *name,
                             size_t len_max)
{
    const json_t *value = json_object_get(result, name);
    print_optional(print, name,
                   json_string_length(value) <= len_max ? json_string_value(value) : NULL);
}

/* The other clock was read at some time between the question and now. */
static void doctor_copy_answer(struct print *print, const json_t *result, int64_t took_ms)
{
    int64_t database = json_integer_value(json_object_get(result, "database"));
    int64_t time_ms = json_integer_value(json_object_get(result, "time_ms"));
    const json_t *prefix = json_object_get(result, "prefix");
    const json_t *offset = json_object_get(result, "utc_offset_ms");
    size_t prefix_len = json_string_length(prefix);
    doctor_copy_text(print, result, "host", HOST_NAME_MAX);
    doctor_copy_text(print, result, "version", DOCTOR_VERSION_MAX);
    print_member(print, "prefix", json_string_value(prefix),
                 prefix_len <= MESSAGE_KEY_MAX ? prefix_len : 0);
    print_number(print, "database",
                 database >= 0 && database <= DOCTOR_DATABASE_MAX ? database : 0);
    if (json_is_integer(offset) && json_integer_value(offset) >= -MESSAGE_UTC_OFFSET_MS_MAX &&
        json_integer_value(offset) <= MESSAGE_UTC_OFFSET_MS_MAX) {
        print_number(print, "utc_offset_ms", json_integer_value(offset));
    }
    if (time_ms > 0 && time_ms < MESSAGE_FENCE_MAX) {
        int64_t now_ms = clock_wall_ms(), ahead_ms = 0;
        if (time_ms > now_ms) {
            ahead_ms = time_ms - now_ms;
        } else if (time_ms < now_ms - took_ms) {
            ahead_ms = time_ms - (now_ms - took_ms);
        }
        print_number(print, "clock_ahead_ms", ahead_ms);
    }
}

static void doctor_on_answer(struct request *request, const struct daemon_answer *answer)
{
    /* Redis lists a daemon for about a minute after its end, also if its host is back by then. */
    if (remote_is_former(client_context_of(request->session), answer)) {
        doctor_end_part(request);
        return;
    }
    struct print print = print_buf_open(&request->doctor.json, PRINT_ROOM);
    print_comma(&print);
    print_literal(&print, "{");
    print_optional(&print, "instance", answer->instance);
    if (json_is_object(answer->result)) {
        doctor_copy_answer(&print, answer->result, answer->took_ms);
    } else {
        print_optional(
            &print, "host",
            host_names_find(&client_context_of(request->session)->host_names, answer->instance));
        print_optional(&print, "error", "no_answer");
    }
    print_literal(&print, "}");
    print_buf_close(&request->doctor.json, &print);
    doctor_end_part(request);
}

/* Prints the members that every master has, without the braces. */
static void doctor_print_master(struct buf *out, const struct survey_master *master)
{
    const struct link_facts *link = &master->link;
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_member(&print, "address", link->place, strlen(link->place));
    print_optional(&print, "version", link->version);
    print_optional(&print, "user", link->username);
    print_optional(&print, "evicts", master->policy);
    print_optional(&print, "refused", link->refused);
    print_optional(&print, "error", master->error);
    print_flag(&print, "is_connecting", master->error[0] != '\0' && !link->is_down);
    print_flag(&print, "hides_info", master->hides_info);
    print_flag(&print, "is_sharded", master->is_sharded);
    print_flag(&print, "refuses_wait", master->refuses_wait);
    print_flag(&print, "hides_replicas", master->hides_replicas);
    print_flag(&print, "has_other_data", master->has_other_data);
    print_flag(&print, "has_only_locks", master->has_only_locks);
    print_flag(&print, "denies_config", master->denies_config);
    if (master->knows_permissions) {
        print_member(&print, "lacks", master->lacks, strlen(master->lacks));
    }
    print_buf_close(out, &print);
    doctor_print_text(out, "refusals", master->refusals);
    doctor_print_text(out, "failed_commands", master->failed_commands);
    doctor_print_text(out, "trial_error", master->trial_error);
    doctor_print_text(out, "roll_call_error", master->roll_call_error);
    doctor_print_text(out, "deaf_reason", master->deaf_reason);
}

static void doctor_print_redis(struct buf *out, const struct survey *survey)
{
    print_buf_text(out, ",\"redis\":{");
    doctor_print_master(out, &survey->masters[0]);
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_optional(&print, "data", survey->data);
    print_flag(&print, "is_deaf", survey->is_deaf);
    print_literal(&print, "}");
    print_buf_close(out, &print);
}

static void doctor_print_more_masters(struct buf *out, const struct survey *survey)
{
    if (survey->n_masters == 1) {
        return;
    }
    print_buf_text(out, ",\"more_masters\":[");
    for (size_t i = 1; i < survey->n_masters; i++) {
        print_buf_text(out, i > 1 ? ",{" : "{");
        doctor_print_master(out, &survey->masters[i]);
        print_buf_text(out, "}");
    }
    print_buf_text(out, "]");
}

static void doctor_print_sentinels(struct print *print, const struct sentinel_census *census)
{
    if (census->n_named == 0) {
        return;
    }
    print_literal(print, ",\"sentinels\":{");
    print_number(print, "named", (int64_t)census->n_named);
    print_positive(print, "watching", (int64_t)census->n_watching);
    print_flag(print, "is_refused", census->is_refused);
    print_flag(print, "hides_quorum", census->hides_quorum);
    print_literal(print, "}");
}

static void doctor_print_failover(struct buf *out, const struct client_config *config,
                                  const struct survey *survey)
{
    if (survey->n_timeouts == 0) {
        return;
    }
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, ",\"failover\":{");
    print_number(&print, "ttl_ms", config->defaults.ttl_ms);
    print_number(&print, "reconnect_max_ms", config->setup.reconnect_max_ms);
    print_optional(&print, "master", config->setup.sentinel_master);
    print_literal(&print, ",\"timeouts\":[");
    print_buf_close(out, &print);
    for (size_t i = 0; i < survey->n_timeouts; i++) {
        const struct survey_timeout *timeout = &survey->timeouts[i];
        buf_printf(out, "%s{\"timeout_ms\":%" PRId64, i > 0 ? "," : "", timeout->timeout_ms);
        doctor_print_text(out, "address", timeout->address);
        print_buf_text(out, "}");
    }
    print_buf_text(out, "]}");
}

/* The search for hosts whose daemon has stopped. */
struct doctor_gone {
    const struct survey *survey;
    const char *running[SURVEY_OTHERS_MAX + 1]; /* the host names of the listed daemons, or NULL */
    const char *found[DOCTOR_GONE_MAX];
    size_t n_found;
};

static size_t doctor_count_host(const char *const *hosts, size_t n_hosts, const char *host)
{
    size_t n_equal = 0;
    for (size_t i = 0; i < n_hosts; i++) {
        n_equal += hosts[i] != NULL && strcmp(hosts[i], host) == 0;
    }
    return n_equal;
}

/* A host gets a new daemon when it boots. So a host counts as back if any listed daemon has its
 * name, also if several hosts share that name. */
static bool doctor_note_if_gone(void *ctx, const char *instance, const char *host)
{
    struct doctor_gone *gone = ctx;
    const struct survey *survey = gone->survey;
    if (doctor_count_host(gone->running, survey->n_others + 1, host) > 0 ||
        doctor_count_host(gone->found, gone->n_found, host) > 0) {
        return true;
    }
    for (size_t i = 0; i < survey->n_others; i++) {
        if (strcmp(survey->others[i], instance) == 0) {
            return true;
        }
    }
    gone->found[gone->n_found++] = host;
    return gone->n_found < DOCTOR_GONE_MAX;
}

/* Names the hosts of known daemons that Redis no longer lists. That needs Redis's whole list. */
static void doctor_print_gone(struct buf *out, const struct client_context *context,
                              const struct survey *survey)
{
    char own_host[HOST_NAMES_HOST_CAP];
    struct doctor_gone gone = {.survey = survey};
    if (survey->has_more || survey->masters[0].error[0] != '\0') {
        return;
    }
    for (size_t i = 0; i < survey->n_others; i++) {
        if (!host_names_is_former(&context->host_names, survey->others[i])) {
            gone.running[i] = host_names_find(&context->host_names, survey->others[i]);
        }
    }
    gone.running[survey->n_others] = host_names_own(context->config.tells_holder, own_host);
    host_names_each(&context->host_names, doctor_note_if_gone, &gone);
    if (gone.n_found == 0) {
        return;
    }
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, ",\"gone\":[");
    for (size_t i = 0; i < gone.n_found; i++) {
        print_comma(&print);
        print_string(&print, gone.found[i], strlen(gone.found[i]));
    }
    print_literal(&print, "]");
    print_buf_close(out, &print);
}

static void doctor_open_result(struct request *request)
{
    struct print print = print_buf_open(&request->doctor.json, PRINT_ROOM);
    print_literal(&print, "{\"server\":{");
    doctor_print_self(&print, &client_context_of(request->session)->config);
    print_literal(&print, "}");
    print_buf_close(&request->doctor.json, &print);
}

static void doctor_ask(struct request *request, const char *instance, int64_t wait_ms)
{
    request->doctor.n_awaited++;
    remote_ask(request->session, request, instance, "doctor", json_object(), wait_ms,
               doctor_on_answer);
}

/* The request waits for one answer more than there are other daemons, so that it does not end
 * before all are asked. */
static void doctor_on_survey(void *ctx, uint64_t request_id, const struct survey *survey)
{
    struct client_context *context = ctx;
    struct request *request = request_find(&context->sessions.requests, request_id);
    if (request == NULL) {
        return; /* its client has gone */
    }
    doctor_open_result(request);
    doctor_print_setup(&request->doctor.json, context);
    doctor_print_pending(&request->doctor.json, context->config.setup.running, survey);
    doctor_print_redis(&request->doctor.json, survey);
    doctor_print_more_masters(&request->doctor.json, survey);
    doctor_print_failover(&request->doctor.json, &context->config, survey);
    doctor_print_gone(&request->doctor.json, context, survey);
    struct print print = print_buf_open(&request->doctor.json, PRINT_ROOM);
    doctor_print_sentinels(&print, &survey->sentinels);
    print_flag(&print, "has_more", survey->has_more);
    print_literal(&print, ",\"others\":[");
    print_buf_close(&request->doctor.json, &print);
    request->doctor.n_awaited = 1;
    for (size_t i = 0; i < survey->n_others; i++) {
        doctor_ask(request, survey->others[i], DOCTOR_MS + (int64_t)survey->n_others);
    }
    doctor_end_part(request);
}

void doctor_begin(struct request *request)
{
    struct client_context *context = client_context_of(request->session);
    survey_begin(context->survey, request->id, doctor_on_survey, context);
}

void doctor_ask_holder(struct request *request, const struct fx_reply *inspected)
{
    const char *other = remote_holder_find_other(request->session->set, inspected);
    doctor_open_result(request);
    print_buf_text(&request->doctor.json, ",\"others\":[");
    request->doctor.n_awaited = 1;
    if (other != NULL) {
        doctor_ask(request, other, DOCTOR_MS);
    }
    doctor_end_part(request);
}

/* --- being asked ------------------------------------------------------------------------------ */

void doctor_take_question(struct client_context *context, const struct rpc_call *call)
{
    struct buf names;
    struct buf json;
    buf_init(&names);
    buf_init(&json);
    if (json_is_true(json_object_get(call->params, "names"))) {
        host_names_write(&context->host_names, &names);
    }
    struct print print = print_buf_open(&json, PRINT_ROOM + 6 * names.len);
    print_literal(&print, "{");
    doctor_print_self(&print, &context->config);
    if (names.len > 0) {
        print_member(&print, "names", buf_bytes(&names), names.len);
    }
    print_literal(&print, "}\0");
    print_buf_close(&json, &print);
    remote_answer(context, call->id, buf_bytes(&json));
    buf_deinit(&json);
    buf_deinit(&names);
}
