/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Answers `inspect`, `list` and `stats`.
 *
 * None of this runs when a lock is taken or given back.
 */

#include "daemon/clients/status/status.h"

#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/status/holder.h"
#include "daemon/clients/status/metrics.h"
#include "daemon/clients/status/stall.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/claim.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"

#include <unistd.h>

enum {
    STATUS_LIST_WAITING_MAX = 10, /* claims that are shown of one key */
    STATUS_LEN_MAX = 256 * 1024,  /* of one reply: a millisecond or two */
    STATUS_OTHER_MAX = 96 * 1024, /* the same for another host: Redis passes it on */
    STATUS_USERS_MAX = 10,
};

/* --- printing in pieces ----------------------------------------------------------------------- */

void status_open_result(struct buf *out, const struct request *request)
{
    struct print print = print_buf_open(out, PRINT_ROOM);
    rpc_print_open(&print, request->wire_id, "result");
    print_buf_close(out, &print);
}

/* A reply can take at most half of the output buffer: otherwise a client that is busy with it would
 * look like one that does not read. */
static bool status_is_long(const struct buf *out, size_t start_len,
                           const struct session_set *sessions)
{
    size_t len = out->len - start_len;
    return len > STATUS_LEN_MAX || len > sessions->conns.output_max / 2;
}

bool status_is_page_full(const struct buf *out, size_t start_len, const struct session *session)
{
    if (session_replies_to_daemon(session) && out->len - start_len >= STATUS_OTHER_MAX) {
        return true;
    }
    return status_is_long(out, start_len, session->set);
}

/* A uid means nothing on another host, so that host gets the user's name. */
static void status_print_owner(struct print *print, const struct session *asker,
                               const struct process *process)
{
    if (session_replies_to_daemon(asker)) {
        print_optional(print, "user", account_name(process->user));
    } else {
        print_number(print, "uid", process->creds.uid);
        print_number(print, "gid", process->creds.gid);
    }
}

/* Describes the client of a claim. `is_listed`: as one of several, with how long it waits or holds
 * the key. False: it has gone; the core will hear of it in this turn or the next. */
static bool status_print_client(struct print *print, struct session *asker,
                                const struct claim *claim, bool is_listed)
{
    const struct client_context *context = client_context_of(asker);
    struct session *session = session_find(&context->sessions, claim->session->id);
    int64_t now_ms = clock_now_ms();
    if (session == NULL) {
        return false;
    }
    enum holder_view view = holder_view(context, asker, session->process.creds.uid);
    print_literal(print, "{");
    holder_print_client(print, session, claim, view);
    if (view != HOLDER_VIEW_NONE) {
        status_print_owner(print, asker, &session->process);
    }
    if (is_listed && claim->state == CLAIM_WAITING) {
        print_number(print, "waited_ms", now_ms - claim->asked_at_ms);
    } else if (is_listed) {
        print_number(print, "fence", claim->fence);
        print_number(print, "held_ms", now_ms - claim->granted_at_ms);
    }
    if (is_listed && lock_kind_of(claim->terms.limit) == LOCK_SHARED) {
        print_optional(print, "mode", "shared");
    } else if (is_listed && lock_kind_of(claim->terms.limit) == LOCK_COUNTED) {
        print_number(print, "limit", claim->terms.limit);
    }
    print_literal(print, "}");
    return true;
}

/* --- one key ---------------------------------------------------------------------------------- */

/* Prints the first `max` of a list of claims, if there are any. The member is "waiting" or
 * "holders", by their state. */
static void status_print_claims(struct buf *out, struct session *asker, const struct claim *claim,
                                size_t max)
{
    size_t n_seen = 0, start_len = out->len;
    for (; claim != NULL && n_seen < max && !status_is_long(out, start_len, asker->set);
         claim = claim->next) {
        struct print print = print_buf_open(out, PRINT_ROOM);
        n_seen++;
        if (out->len == start_len) {
            print_name(&print, claim->state == CLAIM_WAITING ? "waiting" : "holders");
            print_literal(&print, "[");
        }
        print_comma(&print);
        if (status_print_client(&print, asker, claim, /* is_listed= */ true)) {
            print_buf_close(out, &print);
        }
    }
    if (out->len > start_len) {
        print_buf_text(out, "]");
    }
}

/* Shows the key's lease: how long it lasts, and in which mode it is held. */
static void status_show_lease(struct message_key *shown, const struct key *key, int64_t now_ms)
{
    const struct lease *lease = key->lease;
    shown->lease_ttl_ms = lease->ttl_ms;
    shown->lease_remaining_ms = lease->times.valid_until_ms - now_ms;
    if (shown->lease_remaining_ms < 0) {
        shown->lease_remaining_ms = 0;
    }
    if (lease_is_counted(lease)) {
        shown->limit = lease->limit;
        shown->has_permits = true;
        shown->permits_here = key->n_in_use;
    } else {
        shown->mode = lease_is_exclusive(lease) ? "exclusive" : "shared";
    }
}

/* `shown` has name and state; a key that is held here gets its grants and lease from `key`. */
static void status_print_key(struct buf *out, struct session *asker, const struct key *key,
                             struct message_key shown, size_t claims_max)
{
    const struct client_context *context = client_context_of(asker);
    bool is_for_other = session_replies_to_daemon(asker);
    int64_t now_ms = clock_now_ms();
    char holder[PRINT_ROOM];
    struct print print = print_into(holder, sizeof(holder));
    if (shown.last_error == NULL && key != NULL && !scan_is_held(key) && !is_for_other) {
        shown.last_error = key_why_waiting(key);
    }
    /* A list explains a stall only for the keys that wait because of it. */
    struct stall_texts texts;
    if (shown.stall == NULL && shown.last_error != NULL) {
        struct stall stall = stall_of_key(context, shown.key, shown.key_len);
        shown.stall = stall_describe(&stall, &texts);
    }
    if (key != NULL && key_has_lease(key)) {
        status_show_lease(&shown, key, now_ms);
        if (key->n_grants == 1) {
            shown.fence = key->grants->fence;
            shown.held_ms = now_ms - key->grants->granted_at_ms;
            bool is_there = status_print_client(&print, asker, key->grants, /* is_listed= */ false);
            print_literal(&print, "\0");
            shown.holder = is_there ? holder : NULL;
        }
    }
    if (key != NULL) {
        shown.at_least_ms = scan_at_least_ms(key, now_ms);
    }
    print = print_buf_open(out, 2 * PRINT_ROOM);
    message_print_key_open(&print, &shown);
    print_buf_close(out, &print);
    if (key != NULL) {
        status_print_claims(out, asker, key->grants, claims_max > 0 ? claims_max : 1);
        status_print_claims(out, asker, key->waiting, claims_max);
    }
    print = print_buf_open(out, PRINT_ROOM);
    message_print_key_close(&print, key != NULL ? key->n_waiting : 0);
    print_buf_close(out, &print);
}

/* Shows what Redis has said about a key that another host or program holds. */
static void status_show_elsewhere(struct message_key *shown, const struct fx_reply *reply)
{
    shown->state = reply->holding == HOLDING_RESTING ? "resting" : "elsewhere";
    shown->lease_remaining_ms = reply->remaining_ms;
    shown->is_endless = reply->remaining_ms < 0;
    shown->is_foreign = reply->holding == HOLDING_FOREIGN;
    shown->type = reply->type != NULL && strcmp(reply->type, "string") != 0 ? reply->type : NULL;
    shown->mode = reply->holding == HOLDING_ALONE    ? "exclusive"
                  : reply->holding == HOLDING_SHARED ? "shared"
                                                     : NULL;
    if (reply->holding == HOLDING_PERMITS) {
        shown->has_permits = true;
        shown->permits_elsewhere = reply->n_permits;
    }
}

/* Whether the value in Redis is a lease that this daemon or its last run has lost. */
static bool status_is_abandoned(const struct session_set *sessions, const struct key *key,
                                const struct fx_reply *reply)
{
    if (reply->holding == HOLDING_RESTING || (key != NULL && key_has_lease(key))) {
        return false;
    }
    return reply->instance != NULL && strcmp(reply->instance, sessions->config.instance) == 0;
}

/* Whether the question has overtaken a release of this daemon, whose unlock might have had its
 * reply already. */
static bool status_is_being_freed(const struct session_set *sessions, const struct key *key,
                                  const struct fx_reply *reply)
{
    return key != NULL && key_is_being_freed(key, clock_now_ms()) &&
           status_is_abandoned(sessions, key, reply);
}

/* The host that has left the key locked after its release; NULL: unknown, or there is none. */
static const char *status_find_last_host(const struct client_context *context,
                                         const struct fx_reply *reply,
                                         char room[HOST_NAMES_HOST_CAP])
{
    if (reply->holding != HOLDING_RESTING || reply->instance == NULL) {
        return NULL;
    }
    if (strcmp(reply->instance, context->config.instance) != 0) {
        return host_names_find(&context->host_names, reply->instance);
    }
    return gethostname(room, HOST_NAMES_HOST_CAP) == 0 ? room : NULL;
}

/* The grant of the client that asks; NULL: it has none, or waits. */
static const struct claim *status_find_own(const struct key *key, const struct session *session)
{
    const struct session_claims *claims = broker_find_session(session->set->broker, session->id);
    const struct claim *own = key != NULL && claims != NULL ? key_find_claim(key, claims) : NULL;
    return own != NULL && claim_is_held(own) ? own : NULL;
}

void status_print_inspect(struct buf *out, const struct request *request,
                          const struct fx_reply *reply, const struct status_remote *remote)
{
    struct client_context *context = client_context_of(request->session);
    const struct key *key = broker_find(context->broker, reply->key, reply->key_len);
    char host[HOST_NAMES_HOST_CAP];
    struct stall_texts doubt;
    struct message_key shown = {
        .key = reply->key,
        .key_len = reply->key_len,
        .fence = reply->fence,
        .held_ms = reply->held_ms,
        .lease_remaining_ms = -1,
        .permits_elsewhere = -1,
    };
    const struct claim *own = status_find_own(key, request->session);
    if (own != NULL) {
        shown.fence = own->fence;
        shown.held_ms = clock_now_ms() - own->granted_at_ms;
    }
    if (scan_is_held(key)) {
        shown.state = "held";
        if (reply->holding == HOLDING_PERMITS) {
            int64_t n_elsewhere = reply->n_permits - key->lease->n_permits;
            shown.permits_elsewhere = n_elsewhere > 0 ? n_elsewhere : 0;
        }
    } else if (reply->elsewhere && !status_is_being_freed(&context->sessions, key, reply)) {
        status_show_elsewhere(&shown, reply);
        shown.is_abandoned = status_is_abandoned(&context->sessions, key, reply);
        shown.elsewhere = remote->holder;
        shown.silent_host = remote->silent_host;
        shown.silence = remote->silence;
        shown.last_host = status_find_last_host(context, reply, host);
        shown.limit = remote->limit;
    } else if (key != NULL && key->waiting != NULL) {
        shown.state = "acquiring";
    } else {
        shown.last_error = stall_explain_doubt(context, reply->key, reply->key_len, &doubt);
        shown.state = shown.last_error != NULL ? "unknown" : "free";
    }
    struct stall stall = stall_of_key(context, reply->key, reply->key_len);
    struct stall_texts texts;
    shown.stall = stall_describe(&stall, &texts);
    shown.has_other_hosts = !host_names_is_empty(&context->host_names);
    status_open_result(out, request);
    status_print_key(out, request->session, key, shown, (size_t)request->inspect.claims_max);
    print_buf_text(out, "}");
}

/* --- all keys --------------------------------------------------------------------------------- */

/* Describes a key for a list, without asking Redis. */
static struct message_key status_known(const struct key *key, const struct scan_name *name,
                                       int64_t now_ms)
{
    bool is_elsewhere = scan_is_elsewhere(key, now_ms);
    return (struct message_key){
        .key = key->name,
        .key_len = key->name_len,
        .state = scan_is_held(key)                   ? "held"
                 : scan_at_least_ms(key, now_ms) > 0 ? "resting"
                 : is_elsewhere                      ? "elsewhere"
                                                     : "acquiring",
        .lease_remaining_ms = is_elsewhere ? key->attempts->other_until_ms - now_ms : -1,
        .permits_elsewhere = -1,
        .elsewhere = is_elsewhere ? name->holder : NULL,
        .silent_host = is_elsewhere ? name->silent_host : NULL,
        .silence = is_elsewhere ? name->silence : NULL,
        .n_granted = key->n_granted,
    };
}

void status_print_list(struct buf *out, const struct request *request)
{
    struct client_context *context = client_context_of(request->session);
    const struct scan *scan = &context->scan;
    int64_t now_ms = clock_now_ms();
    size_t start_len = out->len, i;
    status_open_result(out, request);
    print_buf_text(out, "{\"locks\":[");
    for (i = 0; i < scan->len && !status_is_page_full(out, start_len, request->session); i++) {
        const struct scan_name *name = scan->names[i];
        const struct key *key = broker_find(context->broker, name->bytes, name->len);
        if (key == NULL || !scan_is_wanted(key)) {
            continue; /* given back since the scan found it */
        }
        status_print_key(out, request->session, key, status_known(key, name, now_ms),
                         STATUS_LIST_WAITING_MAX);
    }
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, "],\"next\":");
    if (scan->is_cut || i < scan->len) {
        print_string(&print, scan->names[i - 1]->bytes, scan->names[i - 1]->len);
    } else {
        print_literal(&print, "null");
    }
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
}

/* --- the daemon ------------------------------------------------------------------------------- */

static void status_print_user(struct print *print, const struct user *user)
{
    print_comma(print);
    print_literal(print, "{");
    print_number(print, "uid", user->id);
    print_number(print, "connections", user->n_connections);
    print_number(print, "memory", (int64_t)user->n_bytes);
    print_number(print, "requests", (int64_t)user->n_requests);
    print_number(print, "bytes_read", (int64_t)user->n_bytes_read);
    print_number(print, "denied", (int64_t)user->n_denied);
    print_number(print, "delayed", (int64_t)user->n_delays);
    print_literal(print, "}");
}

/* The user that asks; NULL for an administrator, who may see all users. */
static const struct user *status_asker(const struct request *request)
{
    struct session *session = request->session;
    return rights_is_admin(&session->rights) ? NULL : session->process.user;
}

/* Prints the users with the most requests for an administrator, and only the user itself for
 * others. */
static void status_print_users(struct print *print, const struct session_set *sessions,
                               const struct user *asker)
{
    const struct user *users[STATUS_USERS_MAX];
    size_t n_users = account_show(sessions->users, asker, users, STATUS_USERS_MAX);
    print_name(print, "users");
    print_literal(print, "[");
    for (size_t i = 0; i < n_users; i++) {
        status_print_user(print, users[i]);
    }
    print_literal(print, "]");
}

static void status_print_stall(struct print *print, const struct client_context *context)
{
    struct stall stall = stall_longest(context);
    struct stall_texts texts;
    if (stall_describe(&stall, &texts) != NULL) {
        print_json(print, "stall", texts.object);
    }
}

/* Why a master is down or refuses new locks; "": none is or does. */
static const char *status_redis_error(const struct client_context *context)
{
    for (size_t i = 0; i < context->broker->n_routes; i++) {
        if (context->broker->routes[i]->state == LINK_DOWN) {
            return context->broker->routes[i]->error;
        }
    }
    return context->redis_refusal;
}

/* Prints the counters for Prometheus: the whole text as one string. */
static void status_print_metrics(struct buf *out, const struct request *request)
{
    struct buf text;
    buf_init(&text);
    metrics_print(&text, client_context_of(request->session), status_asker(request));
    /* a newline becomes two bytes */
    struct print print = print_buf_open(out, 2 * text.len + PRINT_ROOM);
    rpc_print_open(&print, request->wire_id, "result");
    print_string(&print, buf_bytes(&text), text.len);
    rpc_print_close(&print);
    print_buf_close(out, &print);
    buf_deinit(&text);
}

void status_print_stats(struct buf *out, const struct request *request)
{
    const struct client_context *context = client_context_of(request->session);
    if (request->stats.for_prometheus) {
        status_print_metrics(out, request);
        return;
    }
    struct stats stats = metrics_now(context);
    struct print print = print_buf_open(out, PRINT_ROOM);
    rpc_print_open(&print, request->wire_id, "result");
    print_literal(&print, "{");
#define STAT(name, kind, sentence) print_number(&print, #name, (int64_t)stats.name);
#define PARTS(name, label, sentence) print_number(&print, #name, (int64_t)stats_sum(stats.name));
#define GAUGES(name, label, sentence) PARTS(name, label, sentence)
#include "daemon/base/stats.def"
    if (request->stats.with_users) {
        status_print_users(&print, &context->sessions, status_asker(request));
    }
    if (request->stats.with_stall) {
        status_print_stall(&print, context);
        print_optional(&print, "redis_error", status_redis_error(context));
    }
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
}
