// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Lock;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/**
 * Many threads on two hosts, with interrupts and killed daemons. $RLOCK_TEST_THREADS sets their
 * number; the default fits a container's limit on tasks. From Java 21 on, the threads are virtual.
 */
class LoadTest extends Stage {
    private static final int THREADS =
            Integer.parseInt(System.getenv().getOrDefault("RLOCK_TEST_THREADS", "500"));
    private static final int ROUNDS = 3;

    private final Semaphore budget = new Semaphore(0); // of grants, which paces the faults
    private final Semaphore grants = new Semaphore(0);
    private final AtomicInteger withdrawals = new AtomicInteger();
    private final Queue<Throwable> failures = new ConcurrentLinkedQueue<>();

    private record Resource(String key, AtomicInteger holders, AtomicLong fence) { }

    @Test
    void thereIsNoSecondHolderAndNoKeyLeft() throws Exception {
        List<Resource> resources = IntStream.range(0, 7)
                .mapToObj(i -> new Resource("k" + i, new AtomicInteger(), new AtomicLong()))
                .toList();
        ThreadFactory factory = chooseThreadFactory();
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < THREADS; i++) {
            Rlock client = (i % 2 == 0 ? one : two).client;
            Resource resource = resources.get(i % resources.size());
            Thread thread = factory.newThread(() -> work(client, resource));
            thread.setUncaughtExceptionHandler((failed, e) -> failures.add(e));
            thread.start();
            threads.add(thread);
        }
        await(() -> one.stat("claims_waiting") + two.stat("claims_waiting")
                == THREADS - resources.size());

        disturb(threads);
        for (Thread thread : threads) {
            thread.join();
        }
        assertEquals(List.of(), List.copyOf(failures));
        assertTrue(withdrawals.get() > THREADS / 10, "too few interrupts have hit a wait");
        for (Resource resource : resources) {
            one.awaitState(resource.key(), "free");
            two.awaitState(resource.key(), "free");
        }
    }

    /** Interrupts a thread for each grant, and kills each daemon while requests are in flight. */
    private void disturb(List<Thread> threads) throws Exception {
        Random random = new Random(1);
        budget.release(THREADS / 5);
        for (int i = 0; i < ROUNDS * THREADS; i++) {
            assertTrue(grants.tryAcquire(LONG_SECONDS, TimeUnit.SECONDS), failures::toString);
            budget.release();
            threads.get(random.nextInt(THREADS)).interrupt();
            if (i == THREADS / 2 || i == THREADS) {
                Host victim = i == THREADS ? one : two;
                victim.daemon.kill();
                victim.startDaemon();
            }
        }
    }

    private void work(Rlock client, Resource resource) {
        for (int done = 0; done < ROUNDS; grants.release(), done++) {
            if (done == 1) {
                Lock lock = client.obtain(resource.key());
                lock.lock();
                use(resource);
                lock.unlock();
            } else {
                try (Lease lease = acquire(client, resource.key())) {
                    assertTrue(resource.fence().getAndSet(lease.fence()) < lease.fence());
                    use(resource);
                }
            }
        }
    }

    private Lease acquire(Rlock client, String key) {
        while (true) {
            try {
                return client.acquire(key, FOREVER);
            } catch (InterruptedException e) {
                withdrawals.incrementAndGet();
            }
        }
    }

    private void use(Resource resource) {
        assertEquals(1, resource.holders().incrementAndGet(), "a second holder");
        budget.acquireUninterruptibly();
        Thread.yield();
        resource.holders().decrementAndGet();
    }
}
