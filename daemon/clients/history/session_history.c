/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Describes a lock that has ended: what the core knows of it, and the session's process. Also
 * prints these records as the reply to `history`.
 */

#include "daemon/clients/history/session_history.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/status/holder.h"
#include "daemon/clients/status/status.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/claim.h"
#include "daemon/core/state/key.h"
#include "daemon/core/trace.h"
#include "proto/wire/print.h"

#include <string.h>

static const char *session_history_ending(int64_t ending)
{
    bool is_known = ending > HISTORY_GONE && ending <= ENDING_SHUTDOWN;
    return is_known ? trace_ending((enum ending)ending) : "gone";
}

/* --- adding locks ----------------------------------------------------------------------------- */

/* A text between quotes. */
static void session_history_print(struct print *print, const char *text, size_t len)
{
    char safe[TEXT_SAFE_CAP];
    print_literal(print, "\"");
    print_text(print, text_quotable(text, len, safe));
    print_literal(print, "\"");
}

/* There may be thousands of these lines in a second, so none of it is made by printf(). */
static void session_history_log(const struct history_record *record)
{
    char line[LOG_FACTS_MAX];
    struct print print = print_into(line, sizeof(line));
    print_literal(&print, "held key=");
    session_history_print(&print, record->key, record->key_len);
    print_literal(&print, " fence=");
    print_int(&print, record->fence);
    print_literal(&print, " waited_ms=");
    print_int(&print, record->waited_ms);
    print_literal(&print, " held_ms=");
    print_int(&print, record->held_ms);
    if (record->permits > 1) {
        print_literal(&print, " permits=");
        print_int(&print, record->permits);
    }
    print_literal(&print, " ended=");
    print_text(&print, session_history_ending(record->ending));
    print_literal(&print, " uid=");
    print_int(&print, record->uid);
    if (record->pid > 0) {
        print_literal(&print, " pid=");
        print_int(&print, record->pid);
    }
    if (record->command_len > 0) {
        print_literal(&print, " command=");
        session_history_print(&print, record->command, record->command_len);
    }
    if (record->exit_status.is_known) {
        print_literal(&print, " exit_status=");
        print_int(&print, record->exit_status.code);
    }
    log_facts(LOG_LEVEL_NOTICE, line, (size_t)(print.at - line));
}

/* Completes the record with what the session knows. */
static void session_history_keep(struct session *session, struct history_record *record)
{
    const struct client_config *config = &client_context_of(session)->config;
    const char *command = process_cmdline(&session->process);
    record->command = command != NULL ? command : "";
    record->command_len = strlen(record->command);
    record->uid = session->process.creds.uid;
    record->pid = session->process.creds.pid;
    record->ended_at_ms = clock_now_ms();
    if (config->history_max > 0) {
        history_add(&client_context_of(session)->history, record, (size_t)config->history_max);
    }
    if (config->logs_grants) {
        session_history_log(record);
    }
}

void session_history_add(struct session *session, const struct fx_notice *ended)
{
    session_history_keep(session, &(struct history_record){
                                      .key = ended->key,
                                      .key_len = ended->key_len,
                                      .fence = ended->fence,
                                      .held_ms = ended->held_ms,
                                      .waited_ms = ended->waited_ms,
                                      .ending = ended->is_abandoned ? HISTORY_GONE : ended->reason,
                                      .permits = ended->permits,
                                      .exit_status = ended->exit_status,
                                  });
}

void session_history_add_closing(struct session *session)
{
    const struct session_claims *claims = broker_find_session(session->set->broker, session->id);
    const struct claim *claim;
    int64_t now_ms = clock_now_ms();
    DL_FOREACH2 (claims != NULL ? claims->claims : NULL, claim, own_next) {
        if (claim->state == CLAIM_CLOSING) {
            session_history_keep(session,
                                 &(struct history_record){
                                     .key = claim->key->name,
                                     .key_len = claim->key->name_len,
                                     .fence = claim->fence,
                                     .held_ms = now_ms - claim->granted_at_ms,
                                     .waited_ms = claim->granted_at_ms - claim->asked_at_ms,
                                     .ending = claim->ending,
                                     .permits = claim->terms.permits,
                                 });
        }
    }
}

/* --- the reply to `history` ------------------------------------------------------------------- */

/* One reply in the making. */
struct session_history_query {
    const struct request *request;
    struct history_search search;
    struct id_map users; /* by uid + 1; kept open, so that each name is looked up only once */
};

static const char *session_history_name_user(struct session_history_query *query, uint32_t uid)
{
    struct user *user = id_map_find(&query->users, uid + UINT64_C(1));
    if (user == NULL) {
        user = user_open(query->request->session->set->users, uid);
        id_map_add(&query->users, uid + UINT64_C(1), user);
    }
    return account_name(user);
}

static void session_history_end_query(struct session_history_query *query)
{
    struct user *user;
    size_t at = 0;
    while ((user = id_map_next(&query->users, &at)) != NULL) {
        user_close(query->request->session->set->users, user);
    }
    id_map_deinit(&query->users);
    history_search_end(&query->search);
}

static enum holder_view session_history_view(const struct session_history_query *query,
                                             const struct history_record *record)
{
    struct session *asker = query->request->session;
    return holder_view(client_context_of(asker), asker, (uid_t)record->uid);
}

/* A uid means nothing on another host, so that host gets the user's name. */
static void session_history_print_process(struct print *print, struct session_history_query *query,
                                          const struct history_record *record)
{
    if (session_replies_to_daemon(query->request->session)) {
        print_optional(print, "user", session_history_name_user(query, (uint32_t)record->uid));
    } else {
        print_number(print, "uid", record->uid);
    }
    print_positive(print, "pid", record->pid);
    if (record->command_len > 0 && session_history_view(query, record) == HOLDER_VIEW_ALL) {
        print_member(print, "command", record->command, record->command_len);
    }
}

static void session_history_print_record(struct buf *out, struct session_history_query *query,
                                         const struct history_record *record)
{
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_comma(&print);
    print_literal(&print, "{");
    print_member(&print, "key", record->key, record->key_len);
    print_number(&print, "fence", record->fence);
    session_history_print_process(&print, query, record);
    print_number(&print, "waited_ms", record->waited_ms);
    print_number(&print, "held_ms", record->held_ms);
    if (record->permits > 1) {
        print_number(&print, "permits", record->permits);
    }
    print_number(&print, "ended_ms_ago", clock_now_ms() - record->ended_at_ms);
    print_optional(&print, "ended", session_history_ending(record->ending));
    if (record->exit_status.is_known) {
        print_number(&print, "exit_status", record->exit_status.code);
    }
    print_literal(&print, "}");
    print_buf_close(out, &print);
}

/* Prints a page of the search's records. Returns the `before` of the next page; 0: none follows.
 * Hidden records count for the page's length, which bounds the work. */
static uint64_t session_history_print_page(struct buf *out, struct session_history_query *query)
{
    const struct request *request = query->request;
    struct history_record record;
    size_t start_len = out->len;
    for (int64_t n_found = 0; history_next(&query->search, &record); n_found++) {
        if (n_found == request->history.page_len ||
            status_is_page_full(out, start_len, request->session)) {
            return query->search.last->number + 1;
        }
        if (session_history_view(query, &record) != HOLDER_VIEW_NONE) {
            session_history_print_record(out, query, &record);
        }
    }
    return 0;
}

static void session_history_want(void *ctx, struct rights_keys keys)
{
    struct session_history_query *query = ctx;
    history_want(&client_context_of(query->request->session)->history, &query->search, keys.text,
                 keys.len, keys.is_prefix);
}

static int64_t session_history_covers_ms(const struct client_context *context)
{
    if (context->config.history_max == 0) {
        return 0;
    }
    int64_t since_ms = history_complete_since(&context->history, context->started_at_ms);
    return clock_now_ms() - since_ms + 1; /* rounded up, because 0 means that there is no history */
}

void session_history_reply(struct buf *out, const struct request *request)
{
    struct session *session = request->session;
    const struct request_text *key = &request->key;
    struct session_history_query query = {
        .request = request,
        .search = {.before = (uint64_t)request->history.before},
    };
    if (key->len == 0) {
        rights_each_keys(&session->rights, session_history_want, &query);
    } else if (rights_may_see(&session->rights, key->bytes, key->len)) {
        session_history_want(&query, (struct rights_keys){.text = key->bytes, .len = key->len});
    }
    status_open_result(out, request);
    print_buf_text(out, "{\"grants\":[");
    uint64_t next = session_history_print_page(out, &query);
    session_history_end_query(&query);

    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, "]");
    if (next != 0) {
        print_number(&print, "next", (int64_t)next);
    } else {
        print_json(&print, "next", "null");
    }
    print_number(&print, "covers_ms", session_history_covers_ms(client_context_of(session)));
    print_flag(&print, "has_other_hosts",
               !host_names_is_empty(&client_context_of(session)->host_names));
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
}
