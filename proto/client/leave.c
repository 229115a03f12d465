/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Delivers the end of a lock or of the session to a daemon that restarts. The daemon keeps the
 * locks for as long as the process lives, and the program might never call the library again.
 *
 * So the client waits for as long as a daemon that starts could renew a lock. Its last renewal was
 * before the break, and a daemon that starts more than a ttl after that drops the lock by itself.
 *
 * That wait would also use up the leases of the client's other locks, under which the program is
 * about to work. So it is left to the release of the last lock.
 *
 * It must not keep a program from exiting either. SIGTERM normally ends it together with the
 * process. But a program that handles the signal releases its locks afterwards, and nothing
 * distinguishes that release from any other. So such a program waits only briefly, and a courier
 * does the rest of the waiting. Other programs rely on a courier only after due_block_ms(), because
 * their exit would end it, and lose a job's result or a cooldown.
 */

#include "proto/client/client.h"

#include "proto/client/deadline.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>

enum {
    LEAVE_PATIENCE_MS = 3000, /* the shortest wait for a daemon */
    LEAVE_SPARE_MS = 1000,    /* for one more attempt to connect after a lease has expired */
    LEAVE_PAUSE_MS = 20,      /* between two attempts to connect */
    LEAVE_STOPPING_MS = 8000, /* Docker sends SIGKILL ten seconds after SIGTERM */
};

/* Whether the program handles or blocks the signal. */
static bool leave_catches_signal(int signo)
{
    struct sigaction action;
    sigset_t blocked;
    if (sigaction(signo, NULL, &action) == 0 && action.sa_handler != SIG_DFL &&
        action.sa_handler != SIG_IGN) {
        return true;
    }
    /* On Linux, this is the mask of the thread. pthread_sigmask() can need another library. */
    return sigprocmask(SIG_BLOCK, NULL, &blocked) == 0 && sigismember(&blocked, signo) == 1;
}

/* Whether the program might have been asked to stop, and be on its way to the exit. */
static bool leave_might_be_stopping(void)
{
    return leave_catches_signal(SIGTERM) || leave_catches_signal(SIGINT);
}

/* Like the timeout of a service manager, this clock stops while the machine sleeps. */
static int64_t leave_monotonic_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Waits for the socket, if there is one, for at most one pause. False: the deadline has passed, or
 * the program has called rlock_interrupt(). That interrupt also ends the program's next wait. */
static bool leave_pause(struct rlock_client *client, int64_t deadline_ms)
{
    struct pollfd fds[] = {stream_pollfd(&client->stream),
                           {.fd = client->interrupt_fd, .events = POLLIN}};
    int left_ms = deadline_ms == DEADLINE_NEVER ? LEAVE_PAUSE_MS : deadline_left_ms(deadline_ms);
    int64_t begun_at_ms = leave_monotonic_ms();
    (void)poll(fds, 2, left_ms < LEAVE_PAUSE_MS ? left_ms : LEAVE_PAUSE_MS);
    client->link.paused_ms += leave_monotonic_ms() - begun_at_ms;
    return left_ms > 0 && fds[1].revents == 0;
}

/* Whether the calls without a timeout must return, so that they do not delay an exit for long. They
 * return no earlier, because exec() and _exit() end a courier at once. */
static bool leave_must_stop(const struct rlock_client *client)
{
    return client->link.paused_ms >= LEAVE_STOPPING_MS && leave_might_be_stopping();
}

/* How long to wait for a daemon, if a lock can be valid for `lease_ms`. */
static int64_t leave_patience_ms(const struct rlock_client *client, int64_t lease_ms)
{
    /* The program has stopped waiting for this daemon, probably because it is about to exit. */
    if (client->link.is_interrupted) {
        return LEAVE_PATIENCE_MS;
    }
    return deadline_later(deadline_add(lease_ms, LEAVE_SPARE_MS), LEAVE_PATIENCE_MS);
}

static bool leave_can_run(const struct rlock_client *client)
{
    return client->end_error.code == 0 && !client_is_foreign(client);
}

/* Leaves the end of the session to a courier. The client has no connection. If no thread can be
 * started, the unlocks wait for the program's next call. */
static void leave_start_courier(struct rlock_client *client, int64_t deadline_ms)
{
    /* Another process might go on with a shared client. */
    if (client->is_shared || (client->courier != NULL && courier_is_running(client->courier))) {
        return;
    }
    if (send_queue_end(client) == 0) {
        courier_free(client->courier);
        client->courier = courier_start(&client->stream, deadline_ms);
    }
    stream_hang_up(&client->stream); /* discards the queued lines */
}

/* ---- locks ---- */

static bool leave_has_held_lock(const struct rlock_client *client)
{
    for (const struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        if (lock_is_held(lock) && !lock->is_freed) {
            return true;
        }
    }
    return false;
}

void leave_notice_break(struct rlock_client *client)
{
    struct pollfd socket = stream_pollfd(&client->stream);
    /* One run can stop before the end of the input. */
    while (!client_is_away(client) && leave_can_run(client) && poll(&socket, 1, 0) == 1 &&
           (socket.revents & POLLHUP) != 0) {
        (void)io_run(client); /* an error ends the loop, too */
    }
}

static bool leave_has_pending_unlock(const struct rlock_client *client)
{
    /* The end of the connection releases the locks of such a session. */
    if (!client->session.can_resume) {
        return false;
    }
    /* A daemon that is about to end can still accept a connection, so only a reply is proof. */
    if (flight_longest_lease_ms(&client->flights) > 0) {
        return true;
    }
    return !stream_is_usable(&client->stream) && flight_longest_ttl_ms(&client->flights) > 0;
}

/* Later calls need not wait for these unlocks again. Only a lease that outlasts the wait is left to
 * a courier. */
static void leave_note_timeout(struct rlock_client *client)
{
    int64_t waited_ms = flight_longest_block_ms(&client->flights);
    for (struct flight *flight = client->flights.all; flight != NULL; flight = flight->hh.next) {
        flight->block_ms = 0;
        if (flight->lease_ms <= waited_ms || client->link.is_interrupted) {
            flight->lease_ms = 0;
        }
    }
}

int64_t leave_await_reading(struct rlock_client *client)
{
    if (!client->session.can_resume || client_is_cut_off(client) || leave_has_held_lock(client)) {
        return DEADLINE_NEVER;
    }
    int64_t patience_ms = leave_patience_ms(client, flight_longest_block_ms(&client->flights));
    int64_t deadline_ms = deadline_add(deadline_now_ms(), patience_ms);
    while (leave_can_run(client) && !client_is_cut_off(client) &&
           leave_has_pending_unlock(client) && stream_has_unread_output(&client->stream) &&
           leave_pause(client, deadline_ms) && !leave_must_stop(client)) {
        (void)io_run(client); /* an error ends the loop, too */
    }
    if (deadline_now_ms() >= deadline_ms) {
        leave_note_timeout(client);
    }
    return deadline_ms;
}

static void leave_await_unlocks(struct rlock_client *client, int64_t limit_ms, bool has_timeout)
{
    for (;;) {
        (void)io_run(client);
        if (!leave_can_run(client) || !leave_has_pending_unlock(client)) {
            return;
        }
        int64_t patience_ms = leave_patience_ms(client, flight_longest_block_ms(&client->flights));
        if (deadline_now_ms() >= deadline_add(client->link.away_since_ms, patience_ms)) {
            leave_note_timeout(client);
            return;
        }
        if (deadline_now_ms() >= client->link.away_since_ms + LEAVE_PATIENCE_MS &&
            leave_has_held_lock(client)) {
            return;
        }
        if (!leave_pause(client, limit_ms) || (!has_timeout && leave_must_stop(client))) {
            return;
        }
    }
}

void leave_send_unlocks(struct rlock_client *client, int64_t limit_ms, bool has_timeout)
{
    if (!client_is_cut_off(client)) {
        return;
    }
    if (!leave_can_run(client) || !leave_has_pending_unlock(client)) {
        return;
    }
    client->is_releasing = true;
    leave_await_unlocks(client, limit_ms, has_timeout);
    client->is_releasing = false;
    if (!has_timeout && deadline_now_ms() >= limit_ms) { /* the daemon has hung, and then died */
        leave_note_timeout(client);
    }
    if (client_is_away(client)) { /* the next run decides whether the client ends */
        client->due_at_ms = 0;
        (void)due_arm(client);
    }
}

/* A courier ends the whole session, so the session must have nothing but unlocks. */
static bool leave_can_hand_over(const struct rlock_client *client)
{
    return leave_can_run(client) && client->claimed == NULL && !client->has_raw_locks &&
           !client->is_shared && client->session.can_resume;
}

void leave_hand_over_unlocks(struct rlock_client *client)
{
    bool might_have_waited = client->link.paused_ms > 0 || client_is_away(client);
    if (!might_have_waited || !leave_can_hand_over(client)) {
        return;
    }
    int64_t lease_ms = flight_longest_lease_ms(&client->flights);
    bool has_timed_out = flight_longest_block_ms(&client->flights) == 0;
    if (lease_ms == 0 || !(has_timed_out || leave_must_stop(client))) {
        return;
    }
    if (client->link.state != LINK_DOWN) {
        session_break(client); /* the daemon hangs; the client has no event function */
    }
    int64_t patience_ms = leave_patience_ms(client, lease_ms);
    leave_start_courier(client, deadline_add(client->link.away_since_ms, patience_ms));
    client->due_at_ms = 0;
    (void)due_arm(client);
}

/* ---- the session ---- */

static int64_t leave_longest_lease_ms(const struct rlock_client *client)
{
    int64_t lease_ms = flight_longest_lease_ms(&client->flights);
    for (const struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        lease_ms = deadline_later(lease_ms, due_lease_ms(lock));
    }
    return lease_ms;
}

static int64_t leave_longest_block_ms(const struct rlock_client *client)
{
    int64_t block_ms = flight_longest_block_ms(&client->flights);
    for (const struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        block_ms = deadline_later(block_ms, due_block_ms(lock));
    }
    return block_ms;
}

/* Whether a wait that has ended must be continued until the leases expire, at `expiry_ms`. */
static bool leave_needs_courier(const struct rlock_client *client, int64_t deadline_ms,
                                int64_t expiry_ms)
{
    return leave_must_stop(client) || (deadline_now_ms() >= deadline_ms && deadline_ms < expiry_ms);
}

/* Waits until the daemon has read `bye`. False: the connection broke before that, or the rest of
 * the wait is left to a courier. */
static bool leave_await_close(struct rlock_client *client, int64_t deadline_ms, int64_t expiry_ms)
{
    int r = stream_drain(&client->stream);
    while (r == STREAM_E_MORE && leave_pause(client, deadline_ms) && !leave_must_stop(client)) {
        r = stream_drain(&client->stream);
    }
    return r == STREAM_E_MORE ? !leave_needs_courier(client, deadline_ms, expiry_ms) : r == 0;
}

/* `bye` alone would neither report the result of a job, nor cancel a cooldown. */
static void leave_release_before_bye(struct rlock_client *client)
{
    for (struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        if (lock_is_job(lock) || lock_has_unused_cooldown(lock)) {
            claim_release(lock);
        }
    }
}

/* Whether the daemon has sent nothing at all on the first connection, as when it hangs or has not
 * started yet. It has then granted no lock, and finds `bye` right after the requests. */
static bool leave_is_unanswered(const struct rlock_client *client)
{
    struct pollfd socket = stream_pollfd(&client->stream);
    return client->session.state == SESSION_ASKED && !client_is_cut_off(client) &&
           poll(&socket, 1, 0) == 0;
}

void leave_session(struct rlock_client *client)
{
    leave_release_before_bye(client);
    int64_t now_ms = deadline_now_ms();
    int64_t block_ms = leave_longest_block_ms(client), lease_ms = leave_longest_lease_ms(client);
    int64_t deadline_ms = deadline_add(now_ms, leave_patience_ms(client, block_ms));
    int64_t expiry_ms = deadline_add(now_ms, leave_patience_ms(client, lease_ms));
    bool has_locks = client->claimed != NULL || flight_longest_ttl_ms(&client->flights) > 0;
    if (client->end_error.code != 0) {
        /* The client has given up on a daemon that was away, which might be back by now. */
        if (client->end_error.code == -ECONNRESET && client->session.can_resume) {
            (void)session_end(client);
        }
        return;
    }
    if (!has_locks || !client->session.can_resume || leave_is_unanswered(client)) {
        (void)session_end(client);
        return;
    }
    do {
        if (session_end(client) && leave_await_close(client, deadline_ms, expiry_ms)) {
            return;
        }
        stream_hang_up(&client->stream);
    } while (leave_pause(client, deadline_ms) && !leave_must_stop(client));
    if (leave_needs_courier(client, deadline_ms, expiry_ms)) {
        leave_start_courier(client, expiry_ms);
    }
}
