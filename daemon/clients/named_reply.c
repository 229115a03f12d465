/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A lock is valid for as long as all its keys are. `key` and `fence` are those of its first key.
 */

#include "daemon/clients/named_reply.h"

#include "daemon/base/clock.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/session/session.h"
#include "daemon/clients/status/refusal.h"
#include "daemon/core/broker.h"

/* Begins the result with the members that `lock` and `refresh` have in common. */
static struct buf *named_reply_open(struct request *request, const struct fx_grant *grants,
                                    size_t n_grants)
{
    int64_t until_ms = grants[0].valid_until_ms, now_ms = clock_now_ms();
    for (size_t i = 1; i < n_grants; i++) {
        if (grants[i].valid_until_ms < until_ms) {
            until_ms = grants[i].valid_until_ms;
        }
    }
    struct buf *out = session_open_reply(request);
    struct print print = print_buf_open(out, print_buf_room(grants[0].key_len));
    rpc_print_open(&print, request->wire_id, "result");
    print_literal(&print, "{");
    print_member(&print, "key", grants[0].key, grants[0].key_len);
    print_number(&print, "fence", grants[0].fence);
    print_number(&print, "ttl_ms", grants[0].ttl_ms);
    print_number(&print, "valid_until_ms", until_ms);
    print_number(&print, "valid_for_ms", until_ms > now_ms ? until_ms - now_ms : 0);
    print_buf_close(out, &print);
    return out;
}

static void named_reply_close(struct request *request, struct buf *out)
{
    struct print print = print_buf_open(out, print_buf_room(0));
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
    session_close_reply(request);
}

static void named_reply_print_fences(struct buf *out, const struct fx_grant *grants,
                                     size_t n_grants)
{
    print_buf_text(out, ",\"fences\":{");
    for (size_t i = 0; i < n_grants; i++) {
        struct print print = print_buf_open(out, print_buf_room(grants[i].key_len));
        print_comma(&print);
        print_string(&print, grants[i].key, grants[i].key_len);
        print_literal(&print, ":");
        print_int(&print, grants[i].fence);
        print_buf_close(out, &print);
    }
    print_buf_text(out, "}");
}

void named_reply_granted(struct request *request, const struct fx_reply *reply)
{
    const struct fx_grant only = {
        .key = reply->key,
        .key_len = reply->key_len,
        .fence = reply->fence,
        .ttl_ms = reply->ttl_ms,
        .valid_until_ms = reply->valid_until_ms,
    };
    bool has_keys = reply->grants != NULL;
    const struct fx_grant *grants = has_keys ? reply->grants : &only;
    size_t n_grants = has_keys ? reply->n_grants : 1;
    struct buf *out = named_reply_open(request, grants, n_grants);
    named_reply_print_fences(out, grants, n_grants);
    if (has_keys) {
        print_buf_text(out, ",\"grants\":[");
        print_buf_grants(out, grants, n_grants);
        print_buf_text(out, "]");
    }
    struct print print = print_buf_open(out, print_buf_room(0));
    print_number(&print, "waited_ms", reply->waited_ms);
    print_buf_close(out, &print);
    named_reply_close(request, out);
}

void named_reply_refreshed(struct request *request)
{
    const struct session *session = request->session;
    struct broker_lock lock;
    if (broker_describe_lock(session->set->broker, session->id, request->lock_id, &lock)) {
        named_reply_close(request, named_reply_open(request, lock.grants, lock.n_grants));
        return;
    }
    /* One key was lost after its renewal, while another key was still being renewed. */
    struct fx_reply refused = {.refusal = REFUSED_NOT_HELD, .why = lock.ending, .remaining_ms = -1};
    refusal_count(request, &refused);
    refusal_print(session_open_reply(request), request, &refused, NULL);
    session_close_reply(request);
}

void named_reply_withdrawn(struct request *request, const struct fx_reply *reply)
{
    struct buf *out = session_open_reply(request);
    struct print print = print_buf_open(out, print_buf_room(0));
    rpc_print_open(&print, request->wire_id, "result");
    print_literal(&print, "{\"cancelled\":true");
    message_print_cause(&print, reply->last_error);
    print_flag(&print, "foreign", reply->is_foreign && reply->last_error == NULL);
    print_buf_close(out, &print);
    named_reply_close(request, out);
}
