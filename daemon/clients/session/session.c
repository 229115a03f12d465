/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps sessions by id and by token, posts their events, and collects their replies.
 */

#include "daemon/clients/session/session.h"

#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/core/broker.h"

#include <assert.h>
#include <string.h>
#include <sys/random.h>

enum {
    SESSION_JOURNAL_BYTES = 320, /* the most that its record takes, with a command line */
    SESSION_BYTES = sizeof(struct session) + sizeof(struct conn) + sizeof(struct process_watch) +
                    SESSION_JOURNAL_BYTES,
    SESSION_KEPT_FREE = 8 * 1024, /* buffers always allowed, so that a user can unlock */
    SESSION_FREE_FOR_LOCK = 256,  /* allowed on top for each lock, so that a client can repeat it */
    SESSION_HANG_UP_MS = 2000,    /* for the client to read the last output */
    SESSION_END_REQUEST_COST = 64, /* see conn_set_spend() */
    SESSION_EVENT_COST = 184,      /* about the size of an event */
};

struct session *session_new(struct session_set *set, uint64_t id, const struct process *process)
{
    struct session *session = alloc_zeroed(1, sizeof(*session));
    session->id = id;
    session->set = set;
    session->process = *process;
    session->requests.user = process->user;
    rights_open(&session->rights, &set->rights, &session->process);
    user_charge_anyway(process->user, SESSION_BYTES);
    HASH_ADD(hh, set->all, id, sizeof(session->id), session);
    return session;
}

void session_set_leftover(struct session *session, pid_t pid, const char *command, size_t len)
{
    struct user *user = session->requests.user;
    if (session->leftover_command != NULL) {
        user_discharge(user, MESSAGE_NOTE_MAX);
        free(session->leftover_command);
    }
    session->leftover_pid = pid;
    session->leftover_command = NULL;
    if (command != NULL) {
        user_charge_anyway(user, MESSAGE_NOTE_MAX);
        session->leftover_command = alloc_copy(command, len);
    }
}

void session_count(const struct session *session, int sign)
{
    struct stats *stats = session->set->stats;
    struct user *user = session->process.user;
    if (session->state == SESSION_DETACHED) {
        stats->detached += sign;
        user->n_detached += sign;
    } else {
        stats->connections += sign;
        user->n_connections += sign;
    }
}

/* --- by id and by token ----------------------------------------------------------------------- */

struct session *session_find(const struct session_set *set, uint64_t id)
{
    struct session *session;
    HASH_FIND(hh, set->all, &id, sizeof(id), session);
    return session;
}

struct session *session_find_owner(const struct session_set *set, uint64_t id)
{
    struct session *session = session_find(set, id);
    return session != NULL ? session : id_map_find(&set->departing, id);
}

struct session *session_find_token(const struct session_set *set, const char *token, size_t len,
                                   const struct user *user)
{
    struct session *session = NULL;
    if (len == SESSION_TOKEN_LEN) {
        HASH_FIND(hh_token, set->by_token, token, len, session);
    }
    return session != NULL && (user == NULL || session->requests.user == user) ? session : NULL;
}

void session_print_token(const unsigned char bytes[SESSION_TOKEN_LEN / 2],
                         char ret[SESSION_TOKEN_LEN])
{
    static const char hex[] = "0123456789abcdef";
    for (size_t i = 0; i < SESSION_TOKEN_LEN / 2; i++) {
        ret[2 * i] = hex[bytes[i] >> 4];
        ret[2 * i + 1] = hex[bytes[i] & 15];
    }
}

static void session_draw_token(char ret[SESSION_TOKEN_LEN])
{
    unsigned char bytes[SESSION_TOKEN_LEN / 2];
    ssize_t len = getrandom(bytes, sizeof(bytes), 0);
    assert(len == (ssize_t)sizeof(bytes)); /* getrandom() has worked at the start */
    session_print_token(bytes, ret);
}

void session_set_token(struct session *session, const char *token)
{
    if (token != NULL) {
        memcpy(session->token, token, SESSION_TOKEN_LEN);
    } else {
        session_draw_token(session->token);
    }
    HASH_ADD(hh_token, session->set->by_token, token, SESSION_TOKEN_LEN, session);
}

void session_drop_token(struct session *session)
{
    if (session->token[0] != '\0') {
        HASH_DELETE(hh_token, session->set->by_token, session);
        session->token[0] = '\0';
    }
}

void session_give_up(struct session *session)
{
    session_drop_token(session);
    heap_set(&session->set->due, &session->until, 0);
}

void session_end_idle(struct session *session)
{
    int64_t until_ms = broker_needs_session_until(session->set->broker, session->id);
    bool ends_earlier = timer_is_set(&session->until) && session->until.at_ms <= until_ms;
    if (session->requests.all == NULL && until_ms != DEADLINE_NEVER && !ends_earlier) {
        heap_set(&session->set->due, &session->until, until_ms);
    }
}

/* --- events ----------------------------------------------------------------------------------- */

void session_post(struct session *session, const struct event *event)
{
    struct session_set *set = session->set;
    conn_set_spend(&set->conns, SESSION_EVENT_COST);
    set->hooks.post(set->hooks.ctx, event);
}

void session_post_echo(struct request *request)
{
    struct session *session = request->session;
    session_post(session, &(struct event){
                              .kind = EV_ECHO,
                              .echo = {.session_id = session->id, .request_id = request->id},
                          });
}

void session_post_inspect(struct request *request, const char *key, size_t key_len)
{
    struct session *session = request->session;
    session_post(session, &(struct event){.kind = EV_INSPECT,
                                          .inspect = {.user_id = session->process.creds.uid,
                                                      .session_id = session->id,
                                                      .request_id = request->id,
                                                      .key = key,
                                                      .key_len = key_len}});
}

void session_make_durable(struct session *session)
{
    if (session->set->config.has_journal) {
        session_post(session, &(struct event){.kind = EV_SESSION_DURABLE,
                                              .durable_session_id = session->id});
    }
}

/* Only one list is worked on at a time, of all clients: it looks at every key, and a client may ask
 * for a thousand lists in one write. The next one is posted after the reply, and comes in the next
 * turn of the loop, so that other clients are served in between. */
void session_post_list(struct session_set *set)
{
    struct request *next = request_next_list(&set->requests);
    if (next != NULL && next->id != set->list_id) {
        set->list_id = next->id;
        session_post_echo(next);
    }
}

void session_begin_call(struct session *session, struct batch *batch, struct request *request,
                        const struct event *event)
{
    /* In a named session calls on one key are independent, and an unlock ends a waiting lock. */
    if (batch == NULL || session->is_named || batch_begin(batch, request, event)) {
        session_post(session, event);
        return;
    }
    conn_set_spend(&session->set->conns, sizeof(struct parked));
    session->requests.n_long++;
}

void session_fail(struct request *request, enum wire_error error, const char *fault)
{
    session_count_error(request->session->set, error);
    request->error = error;
    request->fault = fault;
    session_post_echo(request);
}

void session_cancel(struct request *request)
{
    request->error = WIRE_CANCELLED;
    session_post_echo(request);
}

void session_withdraw(struct request *request)
{
    batch_withdraw(request);
    request->session->requests.n_long--;
    session_cancel(request);
}

/* Begins the call that waited in its batch for the reply to this request. If the client leaves,
 * calls that would claim a lock are cancelled. */
static void session_begin_next(struct session *session, struct request *request)
{
    struct parked *parked;
    bool is_last = false;
    while (!is_last && (parked = batch_next(request->lane, &is_last)) != NULL) {
        session->requests.n_long--;
        if (session->state == SESSION_LEAVING && parked->event.kind == EV_CLAIM) {
            assert(parked->request != NULL); /* a `lock` without an id is ignored */
            session_cancel(parked->request);
        } else {
            session_post(session, &parked->event);
        }
        batch_free_parked(request->batch, parked);
    }
}

/* --- output ----------------------------------------------------------------------------------- */

struct buf *session_out(struct session *session)
{
    return session->is_kept ? &session->kept : &session->out;
}

bool session_charge(struct session *session)
{
    const struct user_set *users = session->set->users;
    struct user *user = session->requests.user;
    size_t input = session->conn != NULL ? frame_memory(&session->conn->frame) : 0;
    size_t all = input + session->out.cap + session->kept.cap + session->aside_cap;
    bool is_more = all > session->n_charged;
    user_recharge(user, &session->n_charged, all);
    if (!is_more || user->n_bytes <= users->bytes_max) {
        return true;
    }
    return all <= SESSION_KEPT_FREE +
                      SESSION_FREE_FOR_LOCK * broker_count_held(session->set->broker, session->id);
}

void session_printed(struct session *session)
{
    struct session_set *set = session->set;
    if (session_replies_to_daemon(session)) {
        set->hooks.answer_daemon(set->hooks.ctx, buf_bytes(&session->kept), session->kept.len);
        buf_clear(&session->kept);
        return;
    }
    if (session->conn == NULL) {
        buf_deinit(&session->kept);
        (void)!session_charge(session);
    } else if (session->out.len + session->kept.len + session->n_aside > set->conns.output_max) {
        conn_end(session->conn, CONN_END_OVERFLOW);
    } else {
        conn_flush_later(session->conn);
    }
}

/* --- batches ---------------------------------------------------------------------------------- */

void session_count_aside(struct session *session, const struct batch *batch, int sign)
{
    session->n_aside += (size_t)sign * batch->out.len;
    session->aside_cap += (size_t)sign * batch->out.cap;
}

struct batch *session_open_batch(struct session *session, bool is_serial)
{
    struct batch *batch = batch_new(session->requests.user, is_serial);
    DL_APPEND(session->batches, batch);
    return batch;
}

static void session_free_batch(struct session *session, struct batch *batch)
{
    DL_DELETE(session->batches, batch);
    session_count_aside(session, batch, -1);
    batch_free(batch);
}

/* Sends a batch's replies as one line, once all its calls are read and answered. A batch with only
 * notifications sends nothing. */
static void session_settle_batch(struct session *session, struct batch *batch)
{
    if (batch->is_open || batch->n_pending > 0) {
        return;
    }
    if (batch->out.len > 0) {
        struct buf *out = session_out(session);
        buf_append(out, "[", 1);
        buf_append(out, buf_bytes(&batch->out), batch->out.len);
        buf_append(out, "]\n", 2);
    }
    session_free_batch(session, batch);
}

void session_close_batch(struct session *session, struct batch *batch)
{
    batch->is_open = false;
    session_settle_batch(session, batch);
}

/* --- replies ---------------------------------------------------------------------------------- */

void session_count_error(struct session_set *set, enum wire_error error)
{
    int part = error > 0 ? (int)error : 0; /* JSON-RPC's own errors all count as "invalid" */
    assert(part < STATS_PARTS_MAX);
    set->stats->request_errors[part]++;
}

struct buf *session_open_reply(struct request *request)
{
    struct session *session = request->session;
    struct batch *batch = request->batch;
    if (batch == NULL) {
        return request_resumes(request) ? &session->out : session_out(session);
    }
    session_count_aside(session, batch, -1); /* counted anew when it has grown */
    if (batch->out.len > 0) {
        buf_append(&batch->out, ",", 1);
    }
    return &batch->out;
}

void session_deliver_kept(struct session *session)
{
    session->is_kept = false;
    buf_append(&session->out, buf_bytes(&session->kept), session->kept.len);
    buf_deinit(&session->kept);
}

/* Also ends a detached session that has no key left, or whose token no client was told. */
void session_end_request(struct request *request)
{
    struct session *session = request->session;
    struct session_set *set = session->set;
    struct session *detached =
        request->detached_id != 0 ? session_find(set, request->detached_id) : NULL;
    bool is_untold = request_is_claim(request) && !request->lock.has_sent_token;
    request_free(&set->requests, &session->requests, request);
    if (detached != NULL && is_untold) {
        session_give_up(detached);
    } else if (detached != NULL) {
        session_end_idle(detached);
    }
}

void session_end_requests(struct session *session)
{
    while (session->requests.all != NULL) {
        conn_set_spend(&session->set->conns, SESSION_END_REQUEST_COST);
        session_end_request(session->requests.all);
    }
    session_post_list(session->set);
    while (session->batches != NULL) {
        session_free_batch(session, session->batches);
    }
}

void session_clear(struct session *session)
{
    struct session_set *set = session->set;
    struct user *user = session->requests.user;
    HASH_DEL(set->all, session);
    session_drop_token(session);
    heap_clear(&set->due, &session->until);
    conn_set_remove_job(&set->conns, &session->cancelling);
    rpc_close(&session->unread);
    session_end_requests(session);
    buf_deinit(&session->out);
    buf_deinit(&session->kept);
    session_set_leftover(session, 0, NULL, 0);
    user_recharge(user, &session->n_charged, 0);
    rights_close(&session->rights);
}

void session_close_process(struct session *session)
{
    user_discharge(session->requests.user, SESSION_BYTES);
    process_close(&session->process, session->set->users);
}

void session_hang_up(struct session *session)
{
    conn_finish(session->conn);
    if (!timer_is_set(&session->until)) {
        heap_set(&session->set->due, &session->until, clock_now_ms() + SESSION_HANG_UP_MS);
    }
}

void session_finish(struct session *session)
{
    if (session->state == SESSION_LEAVING && session->requests.all == NULL) {
        session_hang_up(session);
    }
}

void session_close_reply(struct request *request)
{
    struct session *session = request->session;
    struct batch *batch = request->batch;
    bool resumes = request_resumes(request);
    if (request->lane != NULL) {
        session_begin_next(session, request);
    }
    session_end_request(request);
    session_post_list(session->set);
    if (batch != NULL) {
        session_count_aside(session, batch, 1);
        batch->n_pending--;
        session_settle_batch(session, batch);
    } else {
        buf_append(resumes ? &session->out : session_out(session), "\n", 1);
    }
    if (resumes) {
        session_deliver_kept(session);
    }
    session_finish(session);
    session_printed(session);
    if (session->state == SESSION_DETACHED) {
        session_end_idle(session);
    }
}
