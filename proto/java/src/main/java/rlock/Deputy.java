// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;

/**
 * A platform thread that makes short calls on behalf of virtual threads.
 *
 * <p>A virtual thread never holds or waits for a mutex of the library, or one inside a channel or
 * an executor that the library uses. It could lose its carrier there. If pinned threads then waited
 * behind it on all carriers, no virtual thread would ever run again. So it leaves such calls to the
 * deputy, through a queue without a mutex, and each caller waits only for platform threads.
 */
final class Deputy {
    private static final long IDLE_MAX_NANOS = TimeUnit.MILLISECONDS.toNanos(Threads.IDLE_MAX_MS);
    private static final Queue<Call<?>> CALLS = new ConcurrentLinkedQueue<>();

    /** The thread that will look at the queue again, or null. Only that thread sets itself. */
    private static final AtomicReference<Thread> ON_DUTY = new AtomicReference<>();

    private Deputy() { }

    /** Runs the action in a platform thread, which is the caller's own if possible. */
    static <T> T get(Supplier<T> action) {
        return Threads.isVirtual(Thread.currentThread()) ? delegate(action) : action.get();
    }

    /** Like {@link #get}, for an action without a result. */
    static void run(Runnable action) {
        get(() -> {
            action.run();
            return null;
        });
    }

    /** Runs the action in the deputy's thread. An interrupt of the caller stays pending. */
    static <T> T delegate(Supplier<T> action) {
        Call<T> call = new Call<>(action);
        CALLS.add(call);
        try {
            wakeUp();
        } catch (OutOfMemoryError e) {
            // The error stands only if no other thread has begun the call.
            if (CALLS.remove(call)) {
                throw e;
            }
        }
        return call.awaitResult();
    }

    /** No caller relies on another one to start the thread, so several can start together. */
    private static void wakeUp() {
        Thread thread = ON_DUTY.get();
        if (thread == null) {
            Threads.create("rlock-deputy", Deputy::serve).start();
        } else {
            LockSupport.unpark(thread);
        }
    }

    private static void serve() {
        Thread self = Thread.currentThread();
        try {
            if (ON_DUTY.compareAndSet(null, self)) {
                do {
                    runCalls();
                } while (awaitCall());
            }
        } finally {
            ON_DUTY.compareAndSet(self, null);
            runCalls(); // a caller might have found this thread on duty a moment ago
        }
    }

    private static void runCalls() {
        for (Call<?> call = CALLS.poll(); call != null; call = CALLS.poll()) {
            call.run();
        }
    }

    /** Returns false if the thread has been idle for long enough to end. */
    private static boolean awaitCall() {
        long startNanos = System.nanoTime();
        while (CALLS.isEmpty() && System.nanoTime() - startNanos < IDLE_MAX_NANOS) {
            Thread.interrupted(); // or the thread would not park
            LockSupport.parkNanos(IDLE_MAX_NANOS);
        }
        return !CALLS.isEmpty();
    }

    private static final class Call<T> {
        private final Supplier<T> action;
        private final Latch done = new Latch();
        private T result;
        private Throwable failure; // null unless the action has thrown

        Call(Supplier<T> action) {
            this.action = action;
        }

        void run() {
            try {
                result = action.get();
            } catch (RuntimeException | Error e) {
                failure = e;
            }
            done.open();
        }

        T awaitResult() {
            done.awaitUninterruptibly();
            if (failure instanceof RuntimeException exception) {
                throw exception;
            }
            if (failure instanceof Error error) {
                throw error;
            }
            return result;
        }
    }
}
