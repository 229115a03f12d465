// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The timers of the test double. They are set, cancelled and run with the broker's mutex. */
final class TestTimers {
    private final Mutex mutex;
    private final ScheduledThreadPoolExecutor executor = new ScheduledThreadPoolExecutor(1,
            work -> Threads.create("rlock-timer", work), new ThreadPoolExecutor.DiscardPolicy());

    TestTimers(Mutex mutex) {
        this.mutex = mutex;
        executor.setRemoveOnCancelPolicy(true);
        executor.setKeepAliveTime(Threads.IDLE_MAX_MS, TimeUnit.MILLISECONDS);
        executor.allowCoreThreadTimeOut(true);
    }

    Timer create() {
        return new Timer();
    }

    void stop() {
        executor.shutdownNow();
    }

    final class Timer {
        private Future<?> task; // null before the first use
        private long generation; // identifies a task that was cancelled while it awaited the mutex

        /** Replaces what the timer was set to. */
        void set(long delayMs, Runnable action) {
            cancel();
            long ownGeneration = generation;
            task = executor.schedule(() -> mutex.run(() -> {
                if (generation == ownGeneration) {
                    action.run();
                }
            }), delayMs, TimeUnit.MILLISECONDS);
        }

        void cancel() {
            generation++;
            if (task != null) {
                task.cancel(false);
            }
        }
    }
}
