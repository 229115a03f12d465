/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads lines from a client's socket, and writes to it.
 *
 * All connections share one buffer for reading, since a complete line is handled where it lies.
 * Only the rest of an incomplete line is kept for each connection.
 *
 * The sockets are read and written directly, with libuv's poll handles. libuv's streams read up to
 * 32 times in a row, so a few busy clients could keep the loop for themselves.
 *
 * The kernel reports sockets in the order in which their input has come. But a socket that was
 * reported keeps its place until a poll finds it empty. A client that got its reply before that
 * poll could ask again, and overtake others. So the loop polls once between reading and writing.
 */

#include "daemon/clients/socket/conn.h"

#include "daemon/base/clock.h"
#include "daemon/base/table.h"
#include "daemon/clients/socket/unwanted_fds.h"

#include <errno.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    CONN_TURN_MAX = 64 * 1024, /* as conn_set_spend() counts: some 80 requests */
    /* Some 40 requests. Their replies should fit into 2 KiB: for more, the kernel takes twice the
     * memory, so the socket is full earlier, and the replies stay here. */
    CONN_VISIT_MAX = 30 * 1024,
    CONN_PARSE_COST = 8, /* for parsing one byte of a line */
    CONN_VISIT_COST = 512,
    CONN_OPEN_COST = 4096, /* for opening or closing a connection */
    CONN_JOB_COST = 4096,
    CONN_TOLD_TURNS = 8,
    CONN_CLOSINGS_MAX = 40, /* see conn_choose_lane() */
};

/* What contains an item of conn_set.ready. */
enum conn_item_kind { CONN_ITEM_CONN, CONN_ITEM_JOB };

/* --- polling ---------------------------------------------------------------------------------- */

static void conn_on_poll(uv_poll_t *poll, int status, int events);

static void conn_watch(struct conn *conn)
{
    int events = conn->is_paused ? UV_DISCONNECT : UV_DISCONNECT | UV_READABLE;
    bool is_broken = conn->state == CONN_DRAINING && conn->drained == CONN_END_ERROR;
    events = conn->state == CONN_OPEN && !conn->is_ready ? events : 0;
    events |= conn->is_socket_full && !is_broken ? UV_WRITABLE : 0;
    if (events == conn->events || conn->state == CONN_CLOSED) {
        return;
    }
    conn->events = events;
    if (events != 0) {
        uv_poll_start(&conn->poll, events, conn_on_poll);
    } else {
        uv_poll_stop(&conn->poll);
    }
}

/* Thousands of clients can end in the same instant. Only the first of them keep their places among
 * the user's other connections, which would otherwise wait for all of them. The two lanes take
 * turns, so a later request follows at least twice CONN_CLOSINGS_MAX of them. */
static struct fair_queue_lane *conn_choose_lane(const struct conn *conn)
{
    struct user *user = conn->user;
    if (user->reading.first == NULL) {
        user->n_closings = 0;
    }
    bool is_closing = conn->is_hung_up || conn->state == CONN_DRAINING;
    if (is_closing && ++user->n_closings > CONN_CLOSINGS_MAX) {
        return &user->closing;
    }
    return &user->reading;
}

static void conn_mark_ready(struct conn *conn)
{
    if (conn->queue_item.lane == NULL && conn_state_reads(conn->state)) {
        conn->ready_at = conn->set->n_turns;
        fair_queue_push(&conn->set->ready, conn_choose_lane(conn), &conn->queue_item);
    }
}

void conn_flush_later(struct conn *conn)
{
    if (conn->is_dirty || conn->state == CONN_CLOSED) {
        return;
    }
    conn->is_dirty = true;
    DL_APPEND2(conn->set->dirty, conn, prev_dirty, next_dirty);
}

/* --- the end ---------------------------------------------------------------------------------- */

static void conn_free(struct conn *conn)
{
    struct conn_set *set = conn->set;
    frame_deinit(&conn->frame);
    free(conn);
    if (--set->n_conns == 0 && set->on_empty != NULL) {
        set->on_empty(set->on_empty_ctx);
    }
}

static void conn_on_handle_closed(uv_handle_t *handle)
{
    conn_free(handle->data);
}

void conn_abort(struct conn *conn)
{
    enum conn_state state = conn->state;
    conn->state = CONN_CLOSED;
    fair_queue_remove(&conn->set->ready, &conn->queue_item);
    if (conn->is_dirty) {
        DL_DELETE2(conn->set->dirty, conn, prev_dirty, next_dirty);
    }
    if (state != CONN_NEW) {
        uv_close((uv_handle_t *)&conn->poll, conn_on_handle_closed);
    }
    unwanted_fds_close(conn->fd, conn->user->id);
    if (state == CONN_NEW) {
        conn_free(conn);
    }
}

void conn_stop_reading(struct conn *conn)
{
    if (!conn_state_reads(conn->state)) {
        return;
    }
    conn->state = CONN_WRITING;
    fair_queue_remove(&conn->set->ready, &conn->queue_item);
    conn_watch(conn);
}

void conn_finish(struct conn *conn)
{
    if (conn->state == CONN_FINISHING || conn->state == CONN_CLOSED) {
        return;
    }
    conn_stop_reading(conn);
    conn->state = CONN_FINISHING;
    conn_flush_later(conn);
}

void conn_end(struct conn *conn, enum conn_end why)
{
    if (conn->state == CONN_CLOSED) {
        return;
    }
    if (why == CONN_END_EOF || why == CONN_END_LINE) {
        conn_stop_reading(conn);
    }
    conn->set->sinks.on_end(conn->owner, why);
}

void conn_drain(struct conn *conn, enum conn_end why)
{
    int len;
    if (!conn_state_reads(conn->state)) {
        conn_end(conn, why);
        return;
    }
    if (conn->state == CONN_DRAINING) {
        return;
    }
    conn->state = CONN_DRAINING;
    conn->drained = why;
    conn->last_len = ioctl(conn->fd, FIONREAD, &len) == 0 ? (size_t)len : 0;
    conn_mark_ready(conn);
}

static void conn_take_lines(struct conn *conn);

/* --- the first visit -------------------------------------------------------------------------- */

/* Starts to poll the socket. False: that failed, and the connection has ended. */
static bool conn_start(struct conn *conn)
{
    if (uv_poll_init(conn->set->loop, &conn->poll, conn->fd) < 0) {
        conn_end(conn, CONN_END_ERROR);
        return false;
    }
    conn->state = CONN_OPEN;
    conn->may_send_fds = unwanted_fds_may_come(conn->fd);
    conn->poll.data = conn;
    conn_watch(conn);
    return true;
}

/* Checks first whether the client has already left without sending anything: that costs little.
 * Nothing is read yet, or requests of this client would overtake others that came before them. The
 * loop reports connections in the order in which input has come. */
static void conn_first_visit(struct conn *conn)
{
    char byte;
    conn_set_spend(conn->set, CONN_OPEN_COST);
    if (recv(conn->fd, &byte, sizeof(byte), MSG_PEEK) == 0) {
        conn_end(conn, CONN_END_ERROR);
    } else if (conn_start(conn)) {
        conn->set->sinks.on_open(conn->owner);
    }
}

void conn_restore(struct conn *conn, const char *begun, size_t begun_len)
{
    if (conn_start(conn)) {
        frame_feed(&conn->frame, begun, begun_len);
        conn->set->visit_left = CONN_VISIT_MAX;
        conn_take_lines(conn); /* only stores the bytes: they are not a whole line */
        conn_flush_later(conn);
    }
}

struct conn *conn_open(struct conn_set *set, int fd, struct user *user, struct buf *out,
                       void *owner)
{
    struct conn *conn = alloc_zeroed(1, sizeof(*conn));
    conn->set = set;
    conn->owner = owner;
    conn->out = out;
    conn->user = user;
    conn->fd = fd;
    conn->state = CONN_NEW;
    conn->queue_item.kind = CONN_ITEM_CONN;
    set->n_conns++;
    frame_init(&conn->frame, set->line_max);
    conn_mark_ready(conn);
    return conn;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* How much a visit or a turn can spend at present. */
static size_t conn_set_budget(const struct conn_set *set, size_t usual)
{
    return pressure_batch(&set->pressure, usual, (int64_t)uv_now(set->loop));
}

void conn_set_spend(struct conn_set *set, size_t n_bytes)
{
    set->turn_left -= n_bytes < set->turn_left ? n_bytes : set->turn_left;
    set->visit_left -= n_bytes < set->visit_left ? n_bytes : set->visit_left;
}

bool conn_set_is_spent(const struct conn_set *set)
{
    return set->visit_left == 0;
}

/* Handles the next line, or continues with the one that was begun. Returns whether that line is
 * done. */
static bool conn_take_line(struct conn *conn, bool was_begun)
{
    const struct conn_sinks *sinks = &conn->set->sinks;
    struct frame *frame = &conn->frame;
    if (was_begun) {
        return sinks->on_more(conn->owner, frame->line);
    }
    conn_set_spend(conn->set, CONN_PARSE_COST * frame->line_len);
    return sinks->on_line(conn->owner, frame->line, frame->line_len);
}

/* Handles the lines that were read, as far as the limit of this visit allows. */
static void conn_take_lines(struct conn *conn)
{
    struct frame *frame = &conn->frame;
    int r = 0;
    while (r == 0 && !conn_set_is_spent(conn->set)) {
        bool was_begun = frame->line != NULL;
        r = was_begun ? 0 : frame_next(frame);
        if (r == FRAME_E_SKIPPED) {
            conn_set_spend(conn->set, frame->line_len);
            conn->set->sinks.on_long_line(conn->owner, frame->line, frame->line_len);
            frame->line = NULL;
            r = 0;
        } else if (r == 0 && conn_take_line(conn, was_begun)) {
            frame->line = NULL;
        }
        if (!conn_state_reads(conn->state)) {
            return;
        }
    }
    if (r == FRAME_E_TOO_LONG) {
        conn->set->sinks.on_long_line(conn->owner, "", 0);
        conn_end(conn, CONN_END_LINE);
    }
}

bool conn_is_hung_up(const struct conn *conn)
{
    struct pollfd pollfd = {.fd = conn->fd}; /* POLLHUP is always reported */
    return poll(&pollfd, 1, /* timeout= */ 0) == 1 && (pollfd.revents & POLLHUP) != 0;
}

static ssize_t conn_receive(struct conn *conn, size_t len_max)
{
    char *bytes = conn->set->read_buf;
    ssize_t len =
        conn->may_send_fds ? unwanted_fds_peek(conn->fd, bytes, len_max) : (ssize_t)len_max;
    return len > 0 ? recv(conn->fd, bytes, (size_t)len, 0) : len;
}

/* Reads once, and handles the lines. True: the socket may have more input. */
static bool conn_read(struct conn *conn)
{
    struct conn_set *set = conn->set;
    bool is_last = conn->state == CONN_DRAINING;
    bool is_late = set->n_turns > conn->ready_at + 1;
    size_t max =
        is_last && conn->last_len < sizeof(set->read_buf) ? conn->last_len : sizeof(set->read_buf);
    ssize_t len = conn_receive(conn, max);
    if (is_last) {
        conn->last_len -= len > 0 ? (size_t)len : conn->last_len;
    }
    if (len > 0) {
        conn_set_spend(set, (size_t)len);
        set->has_read = true;
        busy_poll_asked(&set->busy_poll, conn);
        set->sinks.on_read(conn->owner, (size_t)len, is_late);
        frame_feed(&conn->frame, set->read_buf, (size_t)len);
        conn_take_lines(conn);
    } else if (len < 0 && errno != EAGAIN && errno != EINTR) {
        conn_end(conn, errno == EPERM ? CONN_END_RIGHTS : CONN_END_ERROR);
    } else if (len == 0 && !is_last) {
        conn_end(conn, conn_is_hung_up(conn) ? CONN_END_ERROR : CONN_END_EOF);
    }
    return len == (ssize_t)sizeof(set->read_buf);
}

/* Whether the client must read its replies before more of its input is read. */
static bool conn_must_read(const struct conn *conn)
{
    return !conn->set->is_paused && conn->is_socket_full && !conn->is_hung_up &&
           conn->state == CONN_OPEN && conn->user->n_bytes > conn->set->users->bytes_max / 2;
}

static void conn_visit(struct conn *conn)
{
    struct frame *frame = &conn->frame;
    conn->set->visit_left = conn_set_budget(conn->set, CONN_VISIT_MAX);
    conn_set_spend(conn->set, CONN_VISIT_COST);
    if (conn->state == CONN_NEW) {
        conn_first_visit(conn);
        return;
    }
    if (conn_must_read(conn)) {
        conn->is_paused = true;
        conn->is_ready = false;
        conn_watch(conn);
        return;
    }
    bool has_more = false;
    if (frame_has_rest(frame)) {
        conn_take_lines(conn);
    } else if (conn->state == CONN_DRAINING ? conn->last_len > 0 : !conn->set->is_paused) {
        has_more = conn_read(conn);
    }
    if (conn->state == CONN_DRAINING && conn->last_len == 0 && !frame_has_rest(frame)) {
        conn_end(conn, conn->drained);
    }
    if (conn->state == CONN_CLOSED) {
        conn_set_spend(conn->set, CONN_OPEN_COST);
    }
    if (!conn_state_reads(conn->state)) {
        return;
    }
    frame_pause(frame);
    if (frame->failed == FRAME_E_NO_MEMORY) {
        alloc_failed(frame->line_max); /* going on would leave requests unanswered */
    }
    if (has_more || conn->state == CONN_DRAINING || frame_has_rest(frame)) {
        conn_mark_ready(conn); /* behind all others */
    }
    conn->is_ready &= conn->queue_item.lane != NULL;
    conn_watch(conn);
    if (frame_memory(frame) > 0) {
        conn_flush_later(conn); /* so that on_flushed charges this memory */
    }
}

void conn_unpause(struct conn *conn)
{
    if (conn->is_paused) {
        conn->is_paused = false;
        conn_watch(conn);
        conn_mark_ready(conn);
    }
}

static void conn_on_poll(uv_poll_t *poll, int status, int events)
{
    struct conn *conn = poll->data;
    if (status < 0) {
        conn->events = 0; /* libuv has stopped the handle */
        conn_drain(conn, CONN_END_ERROR);
        return;
    }
    if (events & UV_DISCONNECT) {
        conn->is_hung_up = true;
        conn_unpause(conn);
    }
    if (events & UV_READABLE) {
        /* Stop polling a connection that has been queued for many turns. Not earlier: the change
         * takes three system calls, which cost more than a few needless reports. After a hang-up,
         * stop at once: libuv polls up to 48 times in one turn if very many sockets are ready. */
        bool has_waited = conn->set->n_turns > conn->ready_at + CONN_TOLD_TURNS;
        conn->is_ready = conn->queue_item.lane != NULL && (has_waited || conn->is_hung_up);
        conn_watch(conn);
        conn_mark_ready(conn);
    }
    if (events & UV_WRITABLE) {
        conn->is_socket_full = false;
        conn_flush_later(conn);
    }
}

/* --- writing ---------------------------------------------------------------------------------- */

/* The client has stopped reading. Input that it sent before is still read: the last line may be
 * `bye`. */
static void conn_stop_writing(struct conn *conn)
{
    conn->is_socket_full = true;
    conn_drain(conn, CONN_END_ERROR);
}

static void conn_write(struct conn *conn)
{
    ssize_t len = 0;
    if (conn->is_socket_full) {
        return; /* conn_on_poll() flushes when there is room */
    }
    if (conn->out->len > 0) {
        len = send(conn->fd, buf_bytes(conn->out), conn->out->len, MSG_NOSIGNAL);
    }
    if (len > 0) {
        buf_consume(conn->out, (size_t)len);
    }
    if (len < 0 && errno != EAGAIN && errno != EINTR) {
        conn_stop_writing(conn);
        return;
    }
    conn->is_socket_full = conn->out->len > 0;
    conn_watch(conn);
    if (!conn->is_socket_full) {
        buf_clear(conn->out); /* a burst is not kept in memory for the next one */
        conn_unpause(conn);
    }
    if (!conn->is_socket_full && conn->state == CONN_FINISHING) {
        conn_end(conn, CONN_END_FINISHED);
    }
}

static void conn_flush(struct conn *conn)
{
    conn_write(conn);
    if (conn->state != CONN_CLOSED) {
        conn->set->sinks.on_flushed(conn->owner);
    }
}

/* --- all connections: when each is read and written ------------------------------------------- */

void conn_set_write(struct conn_set *set)
{
    struct conn *conn = set->dirty;
    const struct conn *only = conn != NULL && conn->prev_dirty == conn ? conn : NULL;
    while ((conn = set->dirty) != NULL) {
        DL_DELETE2(set->dirty, conn, prev_dirty, next_dirty);
        conn->is_dirty = false;
        conn_flush(conn);
    }
    if (only != NULL) { /* several clients would need the processor that a poll takes */
        busy_poll_replied(&set->busy_poll, only, clock_awake_us());
    }
}

/* Serves the queue until the turn is used up. The turn also ends before the next visit of a user
 * who has used up a visit. Each request of another user takes several turns, so a flood must not
 * make them long. */
static void conn_set_serve(struct conn_set *set)
{
    const struct fair_queue_lane *flooded_lane = NULL;
    struct fair_queue_item *item;
    while (set->turn_left > 0 && (item = fair_queue_peek(&set->ready)) != NULL) {
        const struct fair_queue_lane *lane = item->lane;
        if (lane == flooded_lane) {
            return;
        }
        (void)fair_queue_pop(&set->ready);
        if (item->kind == CONN_ITEM_JOB) {
            const struct conn_job *job = CONTAINER_OF(item, struct conn_job, queue_item);
            conn_set_spend(set, CONN_JOB_COST);
            job->run(job->ctx);
            continue;
        }
        struct conn *conn = CONTAINER_OF(item, struct conn, queue_item);
        uint32_t user_id = conn->user->id; /* the visit can end the connection */
        conn_visit(conn);
        pressure_note(&set->pressure, user_id, conn_set_is_spent(set), (int64_t)uv_now(set->loop));
        if (flooded_lane == NULL && conn_set_is_spent(set)) {
            flooded_lane = lane;
        }
    }
}

/* The loop has reported all sockets with input. The replies to the last turn are written, and then
 * these sockets are read. The main loop handles the requests in the prepare phase. */
static void conn_set_on_check(uv_check_t *check)
{
    struct conn_set *set = check->data;
    conn_set_write(set);
    set->has_read = false;
    set->turn_left = conn_set_budget(set, CONN_TURN_MAX);
    set->n_turns++;
    conn_set_serve(set);
}

void conn_set_add_job(struct conn_set *set, struct user *user, struct conn_job *job)
{
    job->queue_item.kind = CONN_ITEM_JOB;
    fair_queue_push(&set->ready, &user->reading, &job->queue_item);
}

void conn_set_remove_job(struct conn_set *set, struct conn_job *job)
{
    fair_queue_remove(&set->ready, &job->queue_item);
}

void conn_set_init(struct conn_set *set, uv_loop_t *loop, const struct conn_sinks *sinks)
{
    set->loop = loop;
    set->sinks = *sinks;
    uv_check_init(loop, &set->check); /* none of these can fail */
    uv_idle_init(loop, &set->more);
    set->check.data = set;
    uv_check_start(&set->check, conn_set_on_check);
}

void conn_set_close(struct conn_set *set, void (*on_empty)(void *ctx), void *ctx)
{
    set->on_empty = on_empty;
    set->on_empty_ctx = ctx;
    uv_close((uv_handle_t *)&set->check, NULL);
    uv_close((uv_handle_t *)&set->more, NULL);
    if (set->n_conns == 0) {
        on_empty(ctx);
    }
}

/* This handle only keeps the loop from sleeping. */
static void conn_set_on_more(uv_idle_t *idle)
{
    (void)idle;
}

void conn_set_flush(struct conn_set *set)
{
    if (!set->has_read) {
        conn_set_write(set);
    }
    if (busy_poll_goes_on(&set->busy_poll, clock_awake_us()) || set->dirty != NULL ||
        fair_queue_peek(&set->ready) != NULL) {
        uv_idle_start(&set->more, conn_set_on_more);
    } else {
        uv_idle_stop(&set->more);
    }
}
