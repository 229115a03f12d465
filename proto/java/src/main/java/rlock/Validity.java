// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

/**
 * Tracks a held lock with the client's own clock, so that the holder is notified in time even if
 * the daemon hangs. The daemon normally renews after a third of the span. If it does not:
 *
 * <pre>
 * 0%                  50%       60%              100%
 * |----- RENEWED -----|- ASKED -|---- WARNED ----| EXPIRED
 * </pre>
 *
 * <p>The client asks before it warns, because the daemon omits renewals while the socket is full,
 * and renews less often if another holder of the key has a longer ttl.
 */
final class Validity {
    /** The longest time that the daemon gets to confirm a lock after a pause of the program. */
    private static final long CONFIRM_MAX_MS = 1000;

    enum Phase { RENEWED, ASKED, WARNED, EXPIRED }

    private Phase phase = Phase.RENEWED;
    private long untilMs; // the lock is certainly held before this time
    private long spanMs; // the longest validity that the lock has had, usually about its ttl
    private long dueMs; // the end of the phase

    long untilMs() {
        return untilMs;
    }

    long dueMs() {
        return dueMs;
    }

    /** Records a grant, a renewal, or the reply to a question. */
    void update(long newUntilMs, long validForMs) {
        if (newUntilMs != untilMs) {
            untilMs = newUntilMs;
            spanMs = Math.max(spanMs, validForMs);
            phase = Phase.RENEWED;
            dueMs = untilMs - spanMs / 2;
        }
    }

    /** Ends the phase that is due, and returns the next one. */
    Phase advance(long nowMs) {
        // If this call is late, the program was paused, and the daemon needs time to reply. That
        // time is no longer than the pause, so a short pause delays the notice of a loss little.
        long pauseMs = nowMs - dueMs;
        long replyDueMs = nowMs + Math.min(pauseMs, CONFIRM_MAX_MS);

        if (phase == Phase.RENEWED || pauseMs > CONFIRM_MAX_MS) {
            // During a long pause, a daemon that was away might have come back.
            phase = Phase.ASKED;
            dueMs = Math.max(untilMs - spanMs * 2 / 5, replyDueMs);
        } else if (phase == Phase.ASKED) {
            phase = Phase.WARNED;
            dueMs = Math.max(untilMs, replyDueMs);
        } else {
            phase = Phase.EXPIRED;
        }
        return phase;
    }
}
