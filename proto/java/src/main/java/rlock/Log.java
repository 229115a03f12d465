// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * Warnings for the System.Logger "rlock". A thread of the library writes them, because a logger can
 * block: on a full pipe, or behind a virtual thread that has no carrier.
 */
final class Log {
    private static final int BACKLOG_MAX = 10_000;
    private static final long WAIT_MAX_MS = 5000;
    private static final Executor WRITER =
            Threads.createPool("rlock-log", 1, new LinkedBlockingQueue<>(BACKLOG_MAX));

    private Log() { }

    /** Waits a limited time for the logger, so the caller must not hold the session's mutex. */
    static void warn(String message) {
        Latch written = new Latch();
        Runnable task = () -> {
            try {
                write(message);
            } finally {
                written.open();
            }
        };
        try {
            Deputy.run(() -> WRITER.execute(task));
            written.awaitUninterruptibly(Clock.nowMs() + WAIT_MAX_MS);
        } catch (OutOfMemoryError ignored) {
            // A lack of memory or threads must not replace the outcome of the program's call.
        }
    }

    static void warn(String message, List<String> keys) {
        warn(addKeys(message, keys));
    }

    /** Never blocks. The caller holds the session's mutex, and so is a platform thread. */
    static void warnLater(String message, List<String> keys) {
        try {
            WRITER.execute(() -> write(addKeys(message, keys)));
        } catch (OutOfMemoryError ignored) {
            // A lack of memory or threads must not hold up the notices to the program.
        }
    }

    private static String addKeys(String message, List<String> keys) {
        return message + " " + Failure.formatKeys(keys);
    }

    private static void write(String message) {
        System.getLogger("rlock").log(Level.WARNING, message);
    }
}
