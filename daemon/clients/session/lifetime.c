/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Changes the states of sessions: on behalf of clients, and when a connection, a process or a grace
 * ends.
 */

#include "daemon/clients/session/lifetime.h"

#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/clients/peer/cmdline.h"
#include "daemon/core/broker.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

enum {
    LIFETIME_CANCELS_MAX = 64, /* requests that a leaving session cancels at a time */
    /* The work of one lifetime_tick(), counted in dropped requests: about a millisecond. */
    LIFETIME_TICK_MAX = 2048,
    LIFETIME_TIMER_COST = 128,
};

/* The drawing in session.h. A new session may be one that an earlier program had, in any state. */
static const bool lifetime_changes[][SESSION_OVER + 1] = {
    [0] = {[SESSION_CONNECTED] = true,
           [SESSION_AWAY] = true,
           [SESSION_LEAVING] = true,
           [SESSION_DETACHED] = true},
    [SESSION_CONNECTED] = {[SESSION_AWAY] = true, [SESSION_LEAVING] = true, [SESSION_OVER] = true},
    [SESSION_AWAY] = {[SESSION_CONNECTED] = true, [SESSION_OVER] = true},
    [SESSION_LEAVING] = {[SESSION_OVER] = true},
    [SESSION_DETACHED] = {[SESSION_OVER] = true},
};

static void lifetime_change(struct session *session, enum session_state state)
{
    assert(lifetime_changes[session->state][state]);
    int more_away = (state == SESSION_AWAY) - (session->state == SESSION_AWAY);
    session->set->n_away += more_away;
    session->process.user->n_away += more_away;
    session->state = state;
}

/* --- the end ---------------------------------------------------------------------------------- */

static void lifetime_post_gone(struct session *session, struct ev_gone gone)
{
    gone.session_id = session->id;
    gone.has_said_bye |= session->is_exiting;
    if (session->has_spoken) {
        session_post(session, &(struct event){.kind = EV_SESSION_GONE, .gone = gone});
    }
}

/* The caller may still look at the session, so its memory stays until the end of the turn. */
static void lifetime_forget(struct session *session)
{
    session_close_process(session);
    LL_PREPEND(session->set->over, session);
}

static void lifetime_end(struct session *session)
{
    /* also after LEAVING: it may have taken a lock in the same line */
    lifetime_post_gone(session, (struct ev_gone){0});
    session_count(session, -1);
    lifetime_change(session, SESSION_OVER);
    if (session->conn != NULL) {
        conn_abort(session->conn);
        session->conn = NULL;
    }
    process_watch_close(session->watch);
    session_clear(session);
    if (session->has_spoken) { /* the history names its process for each lock that ends */
        id_map_add(&session->set->departing, session->id, session);
    } else {
        lifetime_forget(session);
    }
}

void lifetime_on_departed(struct session_set *set, uint64_t session_id)
{
    struct session *session = id_map_find(&set->departing, session_id);
    if (session != NULL) {
        id_map_remove(&set->departing, session_id);
        lifetime_forget(session);
    }
}

/* Cancels the next waiting requests of a leaving session. The rest waits for the user's turn. */
static void lifetime_cancel_some(void *ctx)
{
    struct session *session = ctx;
    struct request_table *requests = &session->requests;
    for (int i = 0; i < LIFETIME_CANCELS_MAX && requests->cursor != NULL; i++) {
        struct request *request = requests->cursor;
        requests->cursor = request->next;
        if (request_is_claim(request) && request->parked == NULL) {
            session_cancel(request);
        }
        session->set->hooks.hurry(request);
    }
    if (requests->cursor != NULL) {
        conn_set_add_job(&session->set->conns, requests->user, &session->cancelling);
    }
}

void lifetime_leave(struct session *session, bool has_said_bye)
{
    if (session->state != SESSION_CONNECTED) {
        return; /* it is leaving already */
    }
    session_drop_token(session);
    conn_stop_reading(session->conn);
    lifetime_change(session, SESSION_LEAVING);
    lifetime_post_gone(session,
                       (struct ev_gone){.has_said_bye = has_said_bye, .is_connected = true});
    session->cancelling = (struct conn_job){.run = lifetime_cancel_some, .ctx = session};
}

/* The core replies to the other requests as soon as Redis has answered, or did not answer in
 * time. */
void lifetime_cancel_requests(struct session *session)
{
    session->requests.cursor = session->requests.all;
    lifetime_cancel_some(session);
    session_finish(session);
}

/* --- without a connection --------------------------------------------------------------------- */

static int64_t lifetime_grace_end_ms(const struct session *session)
{
    /* No process is left that could come back. */
    if (session->has_process_ended) {
        return 0;
    }
    /* The client has asked for no bound, and the watch reports the end of its process. */
    if (session->lasts_until_exit && session->watch != NULL) {
        return DEADLINE_NEVER;
    }
    return clock_now_ms() + session->grace_ms;
}

enum lifetime_cause {
    LIFETIME_LEFT,    /* the client has closed the connection, or uses another one */
    LIFETIME_CUT_OFF, /* the daemon has dropped the connection */
};

/* The core keeps the claims. The requests and the unsent output are dropped, because a client that
 * returns sends its open requests again. */
static void lifetime_go_away(struct session *session, enum lifetime_cause cause)
{
    struct conn *conn = session->conn;
    session_end_requests(session);
    rpc_close(&session->unread);
    buf_deinit(&session->out);
    session->is_kept = true;
    lifetime_change(session, SESSION_AWAY);
    session->conn = NULL;
    conn_abort(conn);
    rights_set_fd(&session->rights, -1);
    if (cause == LIFETIME_CUT_OFF) {
        lifetime_cut_off(session);
    } else {
        heap_set(&session->set->due, &session->until, lifetime_grace_end_ms(session));
    }
    session_printed(session);
}

void lifetime_cut_off(struct session *session)
{
    struct session_set *set = session->set;
    int64_t end_ms = lifetime_grace_end_ms(session);
    if (!session->has_process_ended) {
        int64_t valid_ms = broker_session_valid_until(set->broker, session->id, clock_now_ms());
        end_ms = valid_ms > end_ms ? valid_ms : end_ms;
    }
    heap_set(&set->due, &session->until, end_ms);
}

void lifetime_keep_until_exit(struct session *session)
{
    if (session->state != SESSION_CONNECTED || session->lasts_until_exit) {
        return;
    }
    session->lasts_until_exit = true;
    if (session->token[0] != '\0') {
        session_make_durable(session);
    }
}

void lifetime_extend(struct session *session, int64_t grace_ms)
{
    int64_t max_ms = session->set->config.grace_max_ms;
    session->grace_ms = grace_ms < max_ms ? grace_ms : max_ms;
    if (session->token[0] != '\0') {
        session_make_durable(session); /* the journal has the grace */
    }
}

/* --- the process ------------------------------------------------------------------------------ */

static void lifetime_on_process_end(void *owner)
{
    struct session *session = owner;
    session->has_process_ended = true;
    if (session->state == SESSION_AWAY) {
        session_give_up(session);
    } else if (!session->is_shared) {
        conn_drain(session->conn, CONN_END_DIED);
    }
}

/* A process that cannot be watched (another pid namespace, an old kernel, no descriptor left) is
 * served all the same. */
void lifetime_watch(struct session *session, int death_fd)
{
    if (death_fd == -ESRCH) {
        lifetime_on_process_end(session); /* the process has ended already */
    } else if (death_fd >= 0) {
        session->watch = process_watch_open(session->set->timer.loop, death_fd,
                                            lifetime_on_process_end, session);
    }
}

/* --- another connection ----------------------------------------------------------------------- */

/* Lists show the former process's command until the new process's command is known. */
static void lifetime_take_command(struct process *process, const struct process *former)
{
    const char *text = former->cmdline != NULL ? cmdline_text(former->cmdline) : NULL;
    process_look_up(process);
    if (process->name == NULL && text != NULL && text[0] != '\0') {
        process->name = alloc_copy(text, strlen(text));
    }
}

/* Swaps the processes of the two sessions, so that the former one is closed with the visitor. */
static void lifetime_exchange_process(struct session *session, struct session *visitor)
{
    struct process process = session->process;
    struct process_watch *watch = session->watch;
    lifetime_take_command(&visitor->process, &process);
    session->process = visitor->process;
    session->watch = visitor->watch;
    session->has_process_ended = visitor->has_process_ended;
    session->is_exiting = visitor->is_exiting;
    session->is_shared = visitor->is_shared;
    session->closes_for_good = visitor->closes_for_good;
    visitor->process = process;
    visitor->watch = watch;
    if (session->watch != NULL) {
        session->watch->owner = session;
    }
}

void lifetime_resume(struct session *session, struct session *visitor)
{
    struct session_set *set = session->set;
    if (session->conn != NULL) {
        lifetime_go_away(session, LIFETIME_LEFT);
    }
    heap_clear(&set->due, &session->until);
    lifetime_exchange_process(session, visitor);
    lifetime_change(session, SESSION_CONNECTED);
    session->conn = visitor->conn;
    session->conn->owner = session;
    session->conn->out = &session->out;
    rights_set_fd(&session->rights, session->conn->fd);
    buf_append(&session->out, buf_bytes(&visitor->out), visitor->out.len);
    visitor->conn = NULL;
    lifetime_end(visitor);         /* it may have had a lock before */
    session_make_durable(session); /* records name the process that has the session */
}

/* --- the connection --------------------------------------------------------------------------- */

/* The reasons that are logged. */
static const char *const lifetime_drops[] = {
    [CONN_END_LINE] = "a line exceeds limits.line",
    [CONN_END_OVERFLOW] = "it does not read its replies, or they exceed limits.output_buffer",
    [CONN_END_MEMORY] = "the user's memory exceeds limits.memory_per_user",
    [CONN_END_RIGHTS] = "the client sent file descriptors",
    [CONN_END_FINISHED] = NULL,
};

static void lifetime_on_conn_end(void *owner, enum conn_end why)
{
    struct session *session = owner;
    bool is_half_open = why == CONN_END_EOF || why == CONN_END_LINE;
    bool has_closed = why == CONN_END_EOF || why == CONN_END_ERROR;
    if (session->state == SESSION_LEAVING) {
        lifetime_end(session);
        return;
    }
    if (lifetime_drops[why] != NULL) {
        session->set->stats->connections_dropped++;
        process_log(&session->process, ACCOUNT_LOG_DROPPED, LOG_LEVEL_INFO, "client dropped: %s",
                    lifetime_drops[why]);
    }
    bool may_return = session->token[0] != '\0' && why != CONN_END_DIED &&
                      !(session->closes_for_good && has_closed);
    if (may_return) {
        lifetime_go_away(session, has_closed ? LIFETIME_LEFT : LIFETIME_CUT_OFF);
    } else if (is_half_open) {
        lifetime_leave(session, /* has_said_bye= */ false);
        lifetime_cancel_requests(session);
    } else {
        lifetime_end(session);
    }
}

static void lifetime_on_read(void *owner, size_t len, bool is_late)
{
    struct session *session = owner;
    struct user *user = session->process.user;
    user->n_bytes_read += len;
    if (is_late && account_delay(user)) {
        process_log(&session->process, ACCOUNT_LOG_DELAYED, LOG_LEVEL_NOTICE,
                    "slowed down: this user asks for more than its share of the daemon");
    }
}

static void lifetime_on_flushed(void *owner)
{
    struct session *session = owner;
    if (!session_charge(session)) {
        conn_end(session->conn, CONN_END_MEMORY);
    }
}

static void lifetime_on_open(void *owner)
{
    struct session *session = owner;
    lifetime_watch(session, creds_open_death(session->conn->fd, &session->process.creds));
}

void lifetime_begin(struct session *session, enum session_state state, int fd)
{
    struct session_set *set = session->set;
    lifetime_change(session, state);
    session->is_kept = fd < 0;
    session_count(session, 1);
    if (fd >= 0) {
        rights_set_fd(&session->rights, fd);
        session->conn = conn_open(&set->conns, fd, session->requests.user, &session->out, session);
    } else if (state == SESSION_AWAY) {
        heap_set(&set->due, &session->until, lifetime_grace_end_ms(session));
    }
}

struct session *lifetime_open(struct session_set *set, const struct process *process,
                              enum session_state state, int fd)
{
    struct session *session = session_new(set, ++set->last_session_id, process);
    lifetime_begin(session, state, fd);
    return session;
}

/* --- all sessions ----------------------------------------------------------------------------- */

void lifetime_begin_all(struct session_set *set, uv_loop_t *loop, struct conn_sinks sinks)
{
    sinks.on_open = lifetime_on_open;
    sinks.on_read = lifetime_on_read;
    sinks.on_flushed = lifetime_on_flushed;
    sinks.on_end = lifetime_on_conn_end;
    set->conns.users = set->users;
    heap_init(&set->due);
    uv_timer_init(loop, &set->timer);
    lifetime_reconfigure(set, &set->config);
    conn_set_init(&set->conns, loop, &sinks);
}

void lifetime_reconfigure(struct session_set *set, const struct session_config *config)
{
    set->config = *config;
    set->conns.line_max = (size_t)config->line_max; /* for new connections only */
    set->conns.output_max = (size_t)config->output_max;
    rights_publish(&set->rights, config->acl);
}

/* Only wakes the loop: lifetime_tick() comes in the same turn. */
static void lifetime_on_timer(uv_timer_t *timer)
{
    (void)timer;
}

/* Returns the cost, see LIFETIME_TICK_MAX. */
static size_t lifetime_carry_out(struct session_set *set, struct timer *due)
{
    if (due->kind != SESSION_DUE_END) {
        set->hooks.on_due(set->hooks.ctx, due);
        return LIFETIME_TIMER_COST;
    }
    struct session *session = CONTAINER_OF(due, struct session, until);
    size_t n_requests = HASH_CNT(hh_name, session->requests.by_name);
    lifetime_end(session);
    return LIFETIME_TIMER_COST + n_requests;
}

bool lifetime_tick(struct session_set *set)
{
    struct timer *next = heap_peek(&set->due);
    if (next == NULL) {
        return false;
    }
    int64_t now_ms = clock_now_ms();
    for (size_t cost = 0; next != NULL && next->at_ms <= now_ms; next = heap_peek(&set->due)) {
        if (cost >= LIFETIME_TICK_MAX) {
            return true;
        }
        cost += lifetime_carry_out(set, next);
    }
    /* The timer may still be set for something later. */
    uint64_t in_ms = next != NULL ? (uint64_t)(next->at_ms - now_ms) : 0;
    if (in_ms > 0 && (!uv_is_active((const uv_handle_t *)&set->timer) ||
                      uv_timer_get_due_in(&set->timer) > in_ms)) {
        uv_timer_start(&set->timer, lifetime_on_timer, in_ms, /* repeat= */ 0);
    }
    return false;
}

static void lifetime_free_over(struct session_set *set)
{
    while (set->over != NULL) {
        struct session *session = set->over;
        LL_DELETE(set->over, session);
        free(session);
    }
}

void lifetime_flush(struct session_set *set)
{
    conn_set_flush(&set->conns);
    lifetime_free_over(set);
}

void lifetime_end_all(struct session_set *set)
{
    struct session *session, *next;
    conn_set_write(&set->conns);
    HASH_ITER (hh, set->all, session, next) {
        lifetime_end(session);
    }
    /* The core gets no more events, so it ends none of their locks. */
    for (size_t at = 0; (session = id_map_next(&set->departing, &at)) != NULL;) {
        set->hooks.on_abandoned(session);
        lifetime_forget(session);
    }
    id_map_deinit(&set->departing);
    conn_set_close(&set->conns, set->hooks.on_empty, set->hooks.ctx);
}

void lifetime_close(struct session_set *set)
{
    lifetime_free_over(set);
    id_map_deinit(&set->requests.by_id);
    heap_deinit(&set->due);
    uv_close((uv_handle_t *)&set->timer, NULL);
    account_forget_all(set->users);
}
