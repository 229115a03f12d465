/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Describes the holder of a key by what the kernel says about its process, and by the note and
 * the leftover process that its client has reported.
 */

#include "daemon/clients/status/holder.h"

#include "daemon/base/clock.h"
#include "daemon/clients/status/scan.h"
#include "daemon/clients/watch/watcher.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/grant_index.h"
#include "daemon/core/state/key.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

const struct claim *holder_find(const struct key *key)
{
    const struct claim *grant = key != NULL ? key->grants : NULL;
    while (grant != NULL && !(claim_is_held(grant) && claim_is_reported(grant))) {
        grant = grant->next;
    }
    return grant;
}

int64_t holder_seen(const struct session_set *sessions, const struct key *key, bool with_texts)
{
    const struct claim *grant = holder_find(key);
    return grant != NULL ? watcher_seen(sessions->config.instance, grant->fence, grant->note,
                                        with_texts ? grant->note_len : 0)
                         : WATCHER_NOBODY;
}

struct session *holder_find_session(const struct session *client, const char *key, size_t key_len,
                                    int64_t fence)
{
    const struct broker *broker = client->set->broker;
    const struct key *held = broker_find(broker, key, key_len);
    const struct claim *grant = held != NULL ? grant_index_find(broker, held, fence) : NULL;
    struct session *session = grant != NULL ? session_find(client->set, grant->session->id) : NULL;
    return session != NULL && session->requests.user == client->requests.user ? session : NULL;
}

/* While other keys of its request are waited for, hold_until_ms only limits that wait. */
static int64_t holder_max_hold_ms(const struct claim *claim, int64_t now_ms)
{
    int64_t until_ms = claim->hold_until_ms;
    bool is_bound = claim->state == CLAIM_GRANTED && until_ms != DEADLINE_NEVER;
    return is_bound && until_ms > now_ms ? until_ms - now_ms : 0;
}

void holder_print_client(struct print *print, struct session *session, const struct claim *claim,
                         bool with_texts)
{
    print_positive(print, "pid", session->process.creds.pid);
    print_positive(print, "max_hold_ms", holder_max_hold_ms(claim, clock_now_ms()));
    print_positive(print, "permits", claim->terms.permits > 1 ? claim->terms.permits : 0);
    print_flag(print, "detached", session->state == SESSION_DETACHED);
    print_positive(print, "leftover_pid", session->leftover_pid);
    if (with_texts) {
        print_optional(print, "leftover_command", session->leftover_command);
        print_optional(print, "command", process_cmdline(&session->process));
        print_optional(print, "note", claim->note);
    }
}

void holder_print(struct print *print, struct session_set *sessions, const struct claim *claim,
                  bool with_texts)
{
    char host[HOST_NAME_MAX + 1] = "";
    struct session *session = claim != NULL ? session_find(sessions, claim->session->id) : NULL;
    (void)gethostname(host, sizeof(host) - 1);
    print_member(print, "host", host, strlen(host));
    if (session != NULL) {
        int64_t now_ms = clock_now_ms();
        print_number(print, "fence", claim->fence);
        print_optional(print, "user", account_name(session->process.user));
        print_number(print, "held_ms", now_ms - claim->granted_at_ms);
        print_positive(print, "at_least_ms", scan_at_least_ms(claim->key, now_ms));
        holder_print_client(print, session, claim, with_texts);
    }
}

bool holder_print_object(const struct claim *claim, struct session_set *sessions,
                         char ret[HOLDER_OBJECT_MAX])
{
    struct print print = print_into(ret, HOLDER_OBJECT_MAX);
    print_literal(&print, "{");
    holder_print(&print, sessions, claim, /* with_texts= */ true);
    print_literal(&print, "}\0");
    return !print.full;
}
