// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;

/** Warnings for the System.Logger "rlock". */
final class Log {
    private static final int BACKLOG_MAX = 10_000;
    private static final Executor WRITER =
            Threads.createPool("rlock-log", 1, new LinkedBlockingQueue<>(BACKLOG_MAX));

    private Log() { }

    /** A logger can block, as on a full pipe, so the caller must not hold the session's mutex. */
    static void warn(String message, List<String> keys) {
        System.getLogger("rlock").log(Level.WARNING, message + " " + Failure.formatKeys(keys));
    }

    /** Logs in another thread, and never blocks. */
    static void warnLater(String message, List<String> keys) {
        try {
            WRITER.execute(() -> warn(message, keys));
        } catch (OutOfMemoryError ignored) {
            // A lack of memory or threads must not hold up the notices to the program.
        }
    }
}
