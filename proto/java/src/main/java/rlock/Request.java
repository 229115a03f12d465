// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * An open request, which the session sends again on each new connection. Methods whose names begin
 * with "await" are called without the session's mutex, and those that change a request with it.
 *
 * <p>Callers wait without a timeout, and the session's thread ends a wait that takes too long. So
 * a reply that arrives during a pause of the program counts, and no caller needs a huge timeout,
 * which can stall the timers of other virtual threads.
 */
abstract class Request {
    private final Session session;
    private final List<String> keys;
    private final long createdMs = Clock.nowMs();
    private final Latch settled = new Latch();

    private long id;
    private boolean isSent;
    private JsonObject result;
    private Failure failure;

    Request(Session session, List<String> keys) {
        this.session = session;
        this.keys = keys;
    }

    abstract String method();

    /** Returns the parameters for a message that is sent now. */
    abstract Map<String, Object> params();

    /** Handles a reply or a notification. */
    abstract void handle(JsonObject message);

    /** Returns when {@link #handleTimeout} is due, or {@link Clock#NEVER}. */
    abstract long dueMs();

    abstract void handleTimeout(long nowMs);

    /** Returns the lock that this request renews or releases, if any. */
    Optional<LockRequest> subject() {
        return Optional.empty();
    }

    final Session session() {
        return session;
    }

    final List<String> keys() {
        return keys;
    }

    final long createdMs() {
        return createdMs;
    }

    final long id() {
        return id;
    }

    final void setId(long id) {
        this.id = id;
    }

    /** Returns whether a daemon might know this request. */
    final boolean isSent() {
        return isSent;
    }

    /** Sends the request, unless that has to wait for the next connection. */
    final void send() {
        if (session.link().isOpen()) {
            isSent = true;
            session.link().send(id, method(), params());
        }
    }

    final boolean isSettled() {
        return settled.isOpen();
    }

    /** Ends the caller's wait with the daemon's reply. Only the first outcome counts. */
    final void settle(JsonObject reply) {
        if (reply.has("error")) {
            fail(Failure.ofReply(reply));
        } else if (!isSettled()) {
            result = reply.object("result");
            settled.open();
        }
    }

    final void fail(Failure cause) {
        if (!isSettled()) {
            failure = cause;
            settled.open();
        }
    }

    final void awaitInterruptibly() throws InterruptedException {
        settled.await();
    }

    /** Waits for the outcome, and leaves an interrupt pending. Returns nothing for a success. */
    final Optional<Failure> awaitFailure() {
        settled.awaitUninterruptibly();
        return Optional.ofNullable(failure);
    }

    /** Like {@link #awaitFailure}, but returns the result and throws the failure. */
    final JsonObject awaitResult() {
        if (awaitFailure().isPresent()) {
            throw failure.toException(keys);
        }
        return result;
    }
}
