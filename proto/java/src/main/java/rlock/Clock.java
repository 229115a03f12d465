// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicLong;

/**
 * CLOCK_BOOTTIME in milliseconds. System.nanoTime() stands still while the machine sleeps, but a
 * lease in Redis expires meanwhile. So this clock adds the lead of /proc/uptime over nanoTime().
 * Without that file, it does not count the sleep.
 */
final class Clock {
    /** A time that never comes, or a wait without a limit. */
    static final long NEVER = Long.MAX_VALUE;

    /** How far the clock runs ahead, to make up for the steps of /proc/uptime and for rounding. */
    static final long ERROR_MS = 12;

    /** No machine falls asleep and wakes up within so little of its running time. */
    private static final long LEAD_AGE_MAX_MS = 5;

    private static final int UPTIME_BYTES_MAX = 64;
    private static final AtomicLong LEAD_MS = new AtomicLong(readLeadMs().orElse(0));
    private static final Mutex MUTEX = new Mutex(); // guards the file and the count

    private static RandomAccessFile uptime; // null while the file is closed
    private static int sessionCount;
    private static volatile long leadExpiresAtMs = Long.MIN_VALUE; // a reading of awakeMs()

    private Clock() { }

    static long nowMs() {
        if (awakeMs() >= leadExpiresAtMs) {
            MUTEX.run(Clock::updateLead);
        }
        return awakeMs() + LEAD_MS.get() + ERROR_MS;
    }

    /**
     * The file stays open while there are sessions. To open it, a thread enters a monitor of the
     * whole JVM, where from Java 24 on it can wait behind a virtual thread that has no carrier.
     */
    static void addSession() {
        MUTEX.run(() -> sessionCount++);
    }

    static void removeSession() {
        MUTEX.run(() -> {
            sessionCount--;
            closeUnlessNeeded();
        });
    }

    private static void updateLead() {
        long startMs = awakeMs();
        if (startMs >= leadExpiresAtMs) {
            // Each reading is a little too small, so the largest one is the best.
            readLeadMs().ifPresent(leadMs -> LEAD_MS.accumulateAndGet(leadMs, Math::max));
            leadExpiresAtMs = startMs + LEAD_AGE_MAX_MS;
        }
    }

    private static long awakeMs() {
        return System.nanoTime() / 1_000_000;
    }

    private static OptionalLong readLeadMs() {
        try {
            if (uptime == null) {
                // Unlike a channel, this class also works in an interrupted thread.
                uptime = new RandomAccessFile("/proc/uptime", "r");
            }
            byte[] bytes = new byte[UPTIME_BYTES_MAX];
            uptime.seek(0);
            int length = Math.max(0, uptime.read(bytes));
            long awakeMs = awakeMs();
            String seconds = new String(bytes, 0, length, US_ASCII).split(" ", 2)[0];
            return OptionalLong.of(Math.round(Double.parseDouble(seconds) * 1000) - awakeMs);
        } catch (IOException | NumberFormatException e) {
            return OptionalLong.empty();
        } finally {
            closeUnlessNeeded();
        }
    }

    private static void closeUnlessNeeded() {
        if (uptime == null || sessionCount > 0) {
            return;
        }
        try {
            uptime.close();
        } catch (IOException ignored) {
            // The descriptor is released all the same.
        }
        uptime = null;
    }
}
