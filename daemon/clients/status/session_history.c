/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Describes a lock that has ended: what the core knows of it, and the session's process.
 */

#include "daemon/clients/status/session_history.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/clients/session.h"
#include "daemon/clients/status/status.h"
#include "daemon/core/broker.h"
#include "daemon/core/claim.h"
#include "daemon/core/key.h"
#include "proto/wire/print.h"

#include <string.h>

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
    print_text(&print, status_ending(record->ending));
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
    log_facts(LOG_LEVEL_NOTICE, line, (size_t)(print.at - line));
}

/* Completes the record with what the session knows. */
static void session_history_keep(struct session *session, struct history_record *record)
{
    const struct session_config *config = &session->set->config;
    const char *command = process_cmdline(&session->process);
    record->command = command != NULL ? command : "";
    record->command_len = strlen(record->command);
    record->uid = session->process.creds.uid;
    record->pid = session->process.creds.pid;
    record->ended_at_ms = clock_now_ms();
    if (config->history_max > 0) {
        history_add(&session->set->history, record, (size_t)config->history_max);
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
                                      .ending = ended->reason,
                                      .permits = ended->permits,
                                  });
}

/* Whether the claim is a lock that ends with its session. When the daemon stops, the locks that it
 * has not taken away go on in its next run. */
static bool session_history_ends(const struct session_set *set, const struct claim *claim)
{
    return claim->state == CLAIM_CLOSING || (claim->state == CLAIM_GRANTED && !set->is_stopping);
}

void session_history_add_all(struct session *session)
{
    const struct session_claims *claims = broker_find_session(session->set->broker, session->id);
    const struct claim *claim;
    int64_t now_ms = clock_now_ms();
    DL_FOREACH2 (claims != NULL ? claims->claims : NULL, claim, own_next) {
        if (session_history_ends(session->set, claim)) {
            session_history_keep(
                session, &(struct history_record){
                             .key = claim->key->name,
                             .key_len = claim->key->name_len,
                             .fence = claim->fence,
                             .held_ms = now_ms - claim->granted_at_ms,
                             .waited_ms = claim->granted_at_ms - claim->asked_at_ms,
                             .ending = claim->state == CLAIM_CLOSING ? claim->ending : HISTORY_GONE,
                             .permits = claim->terms.permits,
                         });
        }
    }
}
