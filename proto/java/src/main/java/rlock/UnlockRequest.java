// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.Map;
import java.util.Optional;

/**
 * The end of a lock in any state. It stays open until a daemon replies, even after its caller has
 * stopped waiting, because the next daemon would keep the lock for as long as the process lives.
 */
final class UnlockRequest extends Request {
    private final LockRequest lock;
    private final Map<String, Object> params;
    private final Failure loss; // null unless the lock was known to be lost
    private final boolean wasValid;

    UnlockRequest(LockRequest lock, Map<String, Object> params) {
        super(lock.session(), lock.keys());
        this.lock = lock;
        this.params = params;
        loss = lock.loss();
        wasValid = lock.isCertainlyHeld();
    }

    @Override
    Optional<LockRequest> subject() {
        return Optional.of(lock);
    }

    @Override
    String method() {
        return "unlock";
    }

    @Override
    Map<String, Object> params() {
        return params;
    }

    @Override
    void handle(JsonObject reply) {
        settle(reply);
        session().forget(this);
    }

    @Override
    long dueMs() {
        return isSettled() ? Clock.NEVER : createdMs() + Link.REPLY_MS;
    }

    @Override
    void handleTimeout(long nowMs) {
        fail(Failure.NO_REPLY);
    }

    /** Waits for the reply, and throws if the work was not protected up to the release. */
    void awaitOutcome() {
        Failure failure = awaitFailure().orElse(null);
        if (loss != null) {
            throw loss.toException(keys());
        }
        if (failure == null) {
            return;
        }
        // Without a daemon that knows the lock, the client's own clock decides.
        if (isUnconfirmed(failure) && !wasValid) {
            throw Failure.ofLoss("expired").toException(keys());
        }
        if (isUnconfirmed(failure)) {
            warnOfUnconfirmedTerms();
            return;
        }
        // If Redis is unavailable, the daemon retries the release by itself.
        if (!failure.reason().equals("unavailable")) {
            throw failure.toException(keys());
        }
    }

    /** Waits for the reply on behalf of a client that is closing. */
    void awaitDelivery() {
        if (awaitFailure().filter(UnlockRequest::isUnconfirmed).isPresent()) {
            warnOfUnconfirmedTerms();
        }
    }

    /** A daemon that has restarted does not know the locks that its predecessor has released. */
    private static boolean isUnconfirmed(Failure failure) {
        return failure == Failure.NO_REPLY || failure.why().equals("unknown");
    }

    /** Waits for the logger, because the program might be about to exit. */
    private void warnOfUnconfirmedTerms() {
        if (params.containsKey("exit_status")) {
            Log.warn("rlockd has not confirmed the job's result: the run might count as unfinished",
                    keys());
        }
        if (params.containsKey("at_least_ms")) {
            Log.warn("rlockd has not confirmed rest(): the key might become free too early",
                    keys());
        }
    }
}
