/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Describes the holder of a key by what the kernel says about its process, and by the note and
 * the leftover process that its client has reported.
 */

#include "daemon/clients/status/holder.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/status/scan.h"
#include "daemon/clients/watch/watcher.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/grant_index.h"
#include "daemon/core/state/key.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

enum holder_view holder_view(const struct client_context *context, struct session *asker, uid_t uid)
{
    /* The session for another daemon's question has the rights of this daemon's user. */
    bool is_local = asker != NULL && !session_replies_to_daemon(asker);
    if (is_local && (rights_is_admin(&asker->rights) || rights_is_user(&asker->rights, uid))) {
        return HOLDER_VIEW_ALL;
    }
    if (context->config.tells_command) {
        return HOLDER_VIEW_ALL;
    }
    return context->config.tells_holder ? HOLDER_VIEW_PROCESS : HOLDER_VIEW_NONE;
}

/* `session` NULL: the client has gone. */
static enum holder_view holder_view_of_session(const struct client_context *context,
                                               struct session *asker, const struct session *session)
{
    return session != NULL ? holder_view(context, asker, session->process.creds.uid)
                           : HOLDER_VIEW_NONE;
}

const struct claim *holder_find(const struct key *key)
{
    const struct claim *grant = key != NULL ? key->grants : NULL;
    while (grant != NULL && !(claim_is_held(grant) && claim_is_reported(grant))) {
        grant = grant->next;
    }
    return grant;
}

static int64_t holder_seen_in_view(const struct client_context *context, const struct claim *grant,
                                   enum holder_view view)
{
    if (grant == NULL) {
        return WATCHER_NOBODY;
    }
    /* With a hash of a hidden note, the asker could check guesses of the note. */
    size_t note_len = view == HOLDER_VIEW_ALL ? grant->note_len : 0;
    return watcher_seen(context->sessions.config.instance, grant->fence, grant->note, note_len);
}

int64_t holder_seen(const struct client_context *context, struct session *asker,
                    const struct key *key)
{
    const struct claim *grant = holder_find(key);
    /* The number must not change between the end of the client and the end of its grant. */
    const struct session *owner =
        grant != NULL ? session_find_owner(&context->sessions, grant->session->id) : NULL;
    return holder_seen_in_view(context, grant, holder_view_of_session(context, asker, owner));
}

int64_t holder_seen_with_note(const struct client_context *context, const struct key *key)
{
    return holder_seen_in_view(context, holder_find(key), HOLDER_VIEW_ALL);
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
                         enum holder_view view)
{
    bool shows_process = view != HOLDER_VIEW_NONE;
    print_positive(print, "pid", shows_process ? session->process.creds.pid : 0);
    print_positive(print, "max_hold_ms", holder_max_hold_ms(claim, clock_now_ms()));
    print_positive(print, "permits", claim->terms.permits > 1 ? claim->terms.permits : 0);
    print_flag(print, "detached", session->state == SESSION_DETACHED);
    print_positive(print, "leftover_pid", shows_process ? session->leftover_pid : 0);
    if (view == HOLDER_VIEW_ALL) {
        print_optional(print, "leftover_command", session->leftover_command);
        print_optional(print, "command", process_cmdline(&session->process));
        print_optional(print, "note", claim->note);
    }
}

void holder_print(struct print *print, const struct client_context *context, struct session *asker,
                  const struct claim *claim)
{
    char host[HOST_NAME_MAX + 1] = "";
    struct session *session =
        claim != NULL ? session_find(&context->sessions, claim->session->id) : NULL;
    enum holder_view view = holder_view_of_session(context, asker, session);
    (void)gethostname(host, sizeof(host) - 1);
    print_member(print, "host", host, strlen(host));
    if (view != HOLDER_VIEW_NONE) {
        int64_t now_ms = clock_now_ms();
        print_number(print, "fence", claim->fence);
        print_optional(print, "user", account_name(session->process.user));
        print_number(print, "held_ms", now_ms - claim->granted_at_ms);
        print_positive(print, "at_least_ms", scan_at_least_ms(claim->key, now_ms));
        holder_print_client(print, session, claim, view);
    }
}

bool holder_print_object(const struct claim *claim, struct session *asker,
                         char ret[HOLDER_OBJECT_MAX])
{
    struct print print = print_into(ret, HOLDER_OBJECT_MAX);
    print_literal(&print, "{");
    holder_print(&print, client_context_of(asker), asker, claim);
    print_literal(&print, "}\0");
    return !print.full;
}
