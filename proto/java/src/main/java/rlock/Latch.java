// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * A gate that opens once. The thread that opens it wakes every waiter itself.
 *
 * <p>In a CountDownLatch, each waiter wakes the next one, which a virtual thread without a carrier
 * cannot do. And a worker of a ForkJoinPool that waits for a CompletableFuture runs other tasks
 * meanwhile, which could re-enter the locks of its thread.
 */
final class Latch {
    private final FutureTask<Void> opening = new FutureTask<>(() -> null);

    void open() {
        opening.run();
    }

    boolean isOpen() {
        return opening.isDone();
    }

    void await() throws InterruptedException {
        await(Clock.NEVER);
    }

    /** Leaves an interrupt pending. */
    void awaitUninterruptibly() {
        awaitUninterruptibly(Clock.NEVER);
    }

    /** Returns when the latch is open, and at the latest at that reading of {@link Clock}. */
    void awaitUninterruptibly(long deadlineMs) {
        boolean isInterrupted = false;
        while (!isOpen()) {
            try {
                await(deadlineMs);
                break;
            } catch (InterruptedException e) {
                isInterrupted = true;
            }
        }
        if (isInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private void await(long deadlineMs) throws InterruptedException {
        try {
            if (deadlineMs == Clock.NEVER) {
                opening.get();
            } else {
                opening.get(deadlineMs - Clock.nowMs(), TimeUnit.MILLISECONDS);
            }
        } catch (TimeoutException expected) {
            // The latch is still closed.
        } catch (ExecutionException e) {
            throw new AssertionError(e);
        }
    }
}
