// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofHours;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** No thread waits for a virtual thread that needs a carrier, while pinned threads have all. */
class PinningTest extends Stage {
    private static final int CARRIERS = 2;
    private static final int CALLERS = 64;
    private static final int LOCKS = 100_000;
    private static final Options LONG_LEASE = DEFAULT.ttl(ofHours(1));

    private final List<Task<?>> callers = new ArrayList<>();

    @BeforeAll
    static void limitCarriers() {
        need("JDK 21", Runtime.version().feature() >= 21);
        System.setProperty("jdk.virtualThreadScheduler.parallelism", "" + CARRIERS);
        System.setProperty("jdk.virtualThreadScheduler.maxPoolSize", "" + CARRIERS);
    }

    @Test
    @Timeout(8 * LONG_SECONDS)
    void allLocksFinishThroughARestart() throws Exception {
        AtomicInteger next = new AtomicInteger();
        Semaphore finished = new Semaphore(0);
        for (int i = 0; i < CALLERS; i++) {
            startCaller(() -> {
                for (int id = next.getAndIncrement(); id < LOCKS; id = next.getAndIncrement()) {
                    Lock lock = one.client.obtain(id);
                    Runnable request = () -> useTwice(lock);
                    (id % 10 == 0 ? pinned(request) : request).run();
                    finished.release();
                }
            });
        }
        for (int i = 0; i < LOCKS; i++) {
            await(finished);
            if (i == LOCKS / 4) {
                one.daemon.kill();
                assertTrue(next.get() < LOCKS, "the restart is too late");
                one.startDaemon();
            }
        }
        awaitCallers();
        assertEquals(List.of(), List.copyOf(warnings));
    }

    @Test
    void callersGetTheMutex() throws Exception {
        Lease lease = one.client.acquire("k", LONG_LEASE);
        Session session = sessionOf(one.client);
        Semaphore gate = new Semaphore(0);
        spawnAction(() -> session.runLocked(gate::acquireUninterruptibly));
        await(gate::hasQueuedThreads);
        starveFirstCaller(() -> assertTrue(lease.isValid()));
        gate.release();
        awaitCallers();
    }

    @Test
    void callersLearnOfALossAfterAPause() throws Exception {
        Lease lease = one.client.acquire("k", LONG_LEASE);
        one.daemon.stop();
        pass(ofHours(2).toMillis());
        starveFirstCaller(() -> assertFalse(lease.isValid()));
        awaitCallers();
    }

    @Test
    void callersShareTheWaitForOneRelease() throws Exception {
        one.client.acquire("k", LONG_LEASE);
        one.daemon.stop();
        starveFirstCaller(one.client::close);
        one.daemon.signal("CONT");
        awaitCallers();
    }

    /** The handlers of java.util.logging and of Logback have such a queue of threads. */
    @Test
    void callersDoNotQueueInTheLogger() throws Exception {
        Semaphore logger = new Semaphore(0);
        LOGGER.setFilter(entry -> {
            logger.acquireUninterruptibly();
            logger.release();
            return warnings.add(entry.getMessage());
        });
        Queue<Lease> leases = new ConcurrentLinkedQueue<>();
        for (int i = 0; i <= CARRIERS; i++) {
            Lease lease = one.client.acquire("k" + i, LONG_LEASE);
            lease.rest(ofHours(1)); // an unconfirmed cooldown causes a warning
            leases.add(lease);
        }
        one.daemon.stop();
        startCaller(() -> leases.remove().close());
        await(logger::hasQueuedThreads);
        pinAllCarriers(() -> leases.remove().close());
        await(() -> logger.getQueueLength() > CARRIERS || callers.get(1).future().isDone());
        logger.release();
        awaitCallers();
        await(() -> warnings.size() > CARRIERS);
    }

    /** A re-entry checks the lease. */
    private static void useTwice(Lock lock) {
        lock.lock();
        lock.lock();
        lock.unlock();
        lock.unlock();
    }

    /** Pins by a native frame, as in a class initializer. From Java 24 on, a monitor does not. */
    private static Runnable pinned(Runnable call) {
        return () -> StackWalker.getInstance().walk(frames -> {
            call.run();
            return null;
        });
    }

    /** One thread waits in the call without a carrier, and pinned threads wait after it. */
    private void starveFirstCaller(Runnable call) throws Exception {
        awaitBlocked(startCaller(call));
        pinAllCarriers(call);
    }

    private void pinAllCarriers(Runnable call) throws Exception {
        for (int i = 0; i < CARRIERS; i++) {
            awaitBlocked(startCaller(pinned(call)));
        }
    }

    private Thread startCaller(Runnable call) throws ReflectiveOperationException {
        FutureTask<Void> future = new FutureTask<>(call, null);
        Thread thread = chooseThreadFactory().newThread(future);
        callers.add(new Task<>(thread, future));
        thread.start();
        return thread;
    }

    private static void awaitBlocked(Thread thread) throws Exception {
        await(() -> thread.getState() != Thread.State.RUNNABLE);
    }

    private void awaitCallers() throws Exception {
        for (Task<?> caller : callers) {
            caller.get();
        }
    }
}
