// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The contract of java.util.concurrent.locks.Lock. */
class LockTest extends Stage {
    private KeyLock lock;

    @BeforeEach
    void obtainLock() {
        lock = one.client.obtain("k");
    }

    @Test
    void idStandsForItsText() {
        for (Object id : List.of(UUID.randomUUID(), 7, Long.MAX_VALUE)) {
            one.client.obtain(id).lock();
            assertFalse(two.client.obtain(id.toString()).tryLock());
            one.client.obtain(id.toString()).unlock();
        }
    }

    // Effect of Rlock.obtain(key)
    @Test
    void isReentrantForItsThreadAlone() throws Exception {
        lock.lock();
        one.client.obtain("k").lockInterruptibly();
        assertTrue(lock.tryLock());
        assertTrue(lock.tryLock(0, TimeUnit.SECONDS));
        for (int depth = 4; depth > 0; depth--) {
            assertTrue(one.client.obtain("k").isHeldByCurrentThread());
            assertFalse(spawn(lock::isHeldByCurrentThread).get());
            assertFalse(two.client.obtain("k").isHeldByCurrentThread());
            assertFalse(spawn(lock::tryLock).get());
            assertFalse(two.client.obtain("k").tryLock());
            spawnAction(lock::unlock).failure(IllegalMonitorStateException.class);
            assertThrows(IllegalMonitorStateException.class, one.client.obtain("other")::unlock);
            lock.unlock();
        }
        assertFalse(lock.isHeldByCurrentThread());
        assertThrows(IllegalMonitorStateException.class, lock::unlock);
        assertTrue(spawn(lock::tryLock).get());
        assertThrows(UnsupportedOperationException.class, lock::newCondition);
    }

    @Test
    void theLocksOfOneKeyAndClientAreEqual() {
        assertEquals(lock, one.client.obtain("k"));
        assertEquals(lock.hashCode(), one.client.obtain("k").hashCode());
        assertEquals(one.client.obtain(7), one.client.obtain("7"));
        assertNotEquals(lock, one.client.obtain("other"));
        assertNotEquals(lock, two.client.obtain("k"));
    }

    @Test
    void aTimedAttemptWaitsForItsTime() throws Exception {
        Lease rival = one.client.acquire("k", DEFAULT);
        assertFalse(lock.tryLock(Long.MIN_VALUE, TimeUnit.DAYS));
        for (int i = 0; i < 20; i++) {
            long startNanos = System.nanoTime();
            assertFalse(lock.tryLock(10, TimeUnit.MILLISECONDS));
            assertTrue(System.nanoTime() - startNanos >= ofMillis(10).toNanos());
        }
        Task<Boolean> waiter = spawn(() -> lock.tryLock(Long.MAX_VALUE, TimeUnit.DAYS));
        one.awaitWaiters(1);
        await(() -> waiter.thread().getState() == Thread.State.WAITING); // not TIMED_WAITING
        rival.close();
        assertTrue(waiter.get());
    }

    @Test
    void lockOutlastsTheDaemonsLimitsOnWaiting() throws Exception {
        Host hasty = new Host(this, "hasty", "[lock]\nwait = 1ms\nretry_max = 0");
        Lease rival = one.client.acquire("k", DEFAULT);
        Task<?> waiter = spawnAction(hasty.client.obtain("k")::lock);
        hasty.awaitWaiters(1);
        assertFalse(hasty.client.obtain("k").tryLock(500, TimeUnit.MILLISECONDS));
        rival.close();
        waiter.get();
        hasty.end();
    }

    @Test
    void lockKeepsItsPlaceAndItsInterrupt() throws Exception {
        Lease rival = one.client.acquire("k", DEFAULT);
        Task<Boolean> first = spawn(() -> {
            lock.lock();
            return Thread.interrupted();
        });
        one.awaitWaiters(1);
        spawnAction(lock::lock);
        one.awaitWaiters(2);
        first.thread().interrupt();
        await(() -> !first.thread().isInterrupted());
        rival.close();
        assertTrue(first.get());
    }

    @Test
    void anInterruptWithdrawsAnInterruptibleWait() throws Exception {
        Lease rival = two.client.acquire("k", DEFAULT);
        List<Executable> calls = List.of(lock::lockInterruptibly,
                () -> lock.tryLock(1, TimeUnit.HOURS), () -> one.client.acquire("k", FOREVER));
        for (Executable call : calls) {
            Task<Boolean> waiter = spawn(() -> {
                assertThrows(InterruptedException.class, call);
                return Thread.interrupted();
            });
            one.awaitWaiters(1);
            waiter.thread().interrupt();
            assertFalse(waiter.get());
            one.awaitWaiters(0);
        }
        rival.close();

        lock.lock(); // a pending interrupt also refuses a re-entry
        for (Executable call : calls) {
            Thread.currentThread().interrupt();
            assertThrows(InterruptedException.class, call);
            assertFalse(Thread.interrupted());
        }
    }

    @Test
    void interruptsLeaveTheConnectionOpen() throws Exception {
        Lease bystander = one.client.acquire("other", DEFAULT);
        List<Thread> sessions = Thread.getAllStackTraces().keySet().stream()
                .filter(thread -> thread.getName().equals("rlock-session")).toList();
        sessions.forEach(Thread::interrupt);
        // With a pending interrupt, a selector would not wait, and the thread would spin.
        await(() -> sessions.stream().filter(Thread::isAlive).noneMatch(Thread::isInterrupted));
        Thread.currentThread().interrupt();
        lock.lock();
        lock.unlock();
        assertTrue(lock.tryLock());
        lock.unlock();
        bystander.refresh();
        assertTrue(Thread.interrupted());
        assertTrue(two.isTaken("other"));
        two.awaitState("k", "free");
    }

    /** This is how Spring's leader election detects a loss, and then stands again. */
    @Test
    void reentryChecksTheLease() throws Exception {
        lock.lock();
        lock.lock();
        one.call("force_unlock", Map.of("key", "k", "now", true));
        Lease successor = one.client.acquire("k", DEFAULT);

        assertThrows(LostException.class, lock::lock);
        assertThrows(LostException.class, lock::lockInterruptibly);
        assertThrows(LostException.class, lock::tryLock);
        assertThrows(LostException.class, () -> lock.tryLock(1, TimeUnit.SECONDS));
        lock.unlock();
        assertTrue(lock.isHeldByCurrentThread(), "a guarded unlock must report the loss");
        assertEquals("forced", assertThrows(LostException.class, lock::unlock).why());
        assertFalse(lock.isHeldByCurrentThread());

        assertFalse(lock.tryLock());
        successor.close();
        assertTrue(lock.tryLock());
    }

    @Test
    void anOutageIsNotMistakenForAHolder() throws Exception {
        lock.lock();
        redis.kill();
        await(() -> one.stat("redis_up") == 0);
        lock.unlock();
        Lock other = one.client.obtain("other");
        assertThrows(UnavailableException.class, other::tryLock);
        assertThrows(UnavailableException.class, () -> other.tryLock(1, TimeUnit.MILLISECONDS));
        assertThrows(UnavailableException.class, () -> one.client.acquire("x", FOREVER.failFast()));
    }
}
