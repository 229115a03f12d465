// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.Test;

/** A client that is closed while work runs under its locks. */
class ClosingTest extends Stage {
    private static final Options LONG_LEASE = DEFAULT.ttl(ofHours(1));

    /** Closes the client as a framework does, from a thread that holds no lock. */
    private static void closeElsewhere(Rlock client) throws Exception {
        spawnAction(client::close).get();
    }

    private void assertHeld(String key) throws Exception {
        assertEquals("held", one.inspect(key).text("state"));
        assertTrue(two.isTaken(key));
    }

    @Test
    void aLeaseStaysInUseUntilItIsClosed() throws Exception {
        try (Lease lease = one.client.acquire("k", LONG_LEASE)) {
            closeElsewhere(one.client);
            one.client.close(); // only the first call counts
            assertHeld("k");
            assertThrows(UnavailableException.class, () -> one.isTaken("other"));
            assertThrows(UnavailableException.class, () -> one.client.isHeld("k"));

            one.daemon.kill();
            one.startDaemon();
            lease.refresh();
            assertTrue(lease.isValid());
            assertHeld("k");
            lease.rest(ofHours(1));
        }
        assertEquals("resting", one.inspect("k").text("state"));
        two.client.close();
        awaitEndOfThreads();
    }

    @Test
    void aJobKeepsItsLockWhoeverClosesTheClient() throws Exception {
        for (String closer : List.of("job", "other")) {
            Rlock client = new Rlock(one.socket);
            assertTrue(client.runJob(closer, DAILY, () -> {
                if (closer.equals("job")) {
                    client.close();
                } else {
                    closeElsewhere(client);
                }
                assertHeld(closer);
            }));
            two.awaitJob(closer, "ok");
        }
    }

    @Test
    void aJobThatStopsBecauseOfTheCloseHasFailed() throws Exception {
        Rlock client = new Rlock(one.socket);
        assertThrows(UnavailableException.class, () -> client.runJob("stopped", DAILY, lease -> {
            client.close();
            assertTrue(lease.isAtRisk());
        }));
        two.awaitJob("stopped", "failed");
    }

    @Test
    void aReentrantLockStaysUntilItsLastUnlockWhoeverClosesTheClient() throws Exception {
        for (String closer : List.of("holder", "other")) {
            Rlock client = new Rlock(one.socket);
            Lock lock = client.obtain(closer);
            lock.lock();
            if (closer.equals("holder")) {
                client.close();
            } else {
                closeElsewhere(client);
            }
            client.obtain(closer).lock();
            lock.unlock();
            assertHeld(closer);
            lock.unlock();
            two.awaitState(closer, "free");
            assertThrows(UnavailableException.class, lock::lock);
        }
    }

    @Test
    void aLeaseStaysWithAThreadThatHasTakenItOver() throws Exception {
        Lease own = one.client.acquire("own", LONG_LEASE);
        Lease inherited = callInFormerThread(() -> one.client.acquire("inherited", LONG_LEASE));
        Semaphore gate = new Semaphore(0);
        Task<?> worker = spawn(() -> {
            try (own; inherited) {
                assertTrue(own.fence() > 0 && inherited.isValid());
                gate.acquire();
            }
            return null;
        });
        await(gate::hasQueuedThreads);
        callInFormerThread(own::isValid);
        one.client.close();
        assertHeld("own");
        assertHeld("inherited");
        gate.release();
        worker.get();
        two.awaitState("own", "free");
        two.awaitState("inherited", "free");
    }

    @Test
    void aLockThatIsNeverReleasedEndsWithItsThread() throws Exception {
        callInFormerThread(() -> one.client.acquire("orphan", LONG_LEASE));
        Semaphore gate = new Semaphore(0);
        Task<Lease> worker = spawn(() -> {
            one.client.obtain("lock").lock();
            Lease lease = one.client.acquire("lease", LONG_LEASE);
            gate.acquire();
            return lease;
        });
        await(gate::hasQueuedThreads);
        one.client.close();
        two.awaitState("orphan", "free");
        assertHeld("lock");
        assertHeld("lease");

        gate.release();
        two.awaitState("lock", "free");
        two.awaitState("lease", "free");
        assertEquals("closed", assertThrows(LostException.class, worker.get()::close).why());
        two.client.close();
        awaitEndOfThreads();
    }

    @Test
    void theWorkIsWarnedButNoActionFreesTheKey() throws Exception {
        Lease lease = one.client.acquire("k", LONG_LEASE);
        Semaphore warned = new Semaphore(0);
        Runnable action = () -> {
            lease.close();
            warned.release();
        };
        lease.onLost(lease::close).onAtRisk(action);
        closeElsewhere(one.client);
        await(warned);
        lease.onAtRisk(action); // an action that comes late runs, too
        await(warned);
        lease.refresh();
        assertTrue(lease.isAtRisk() && lease.isValid());
        assertFalse(Thread.interrupted());
        assertHeld("k");
        lease.close();
        two.awaitState("k", "free");
    }

    @Test
    void aLossAfterTheCloseIsReported() throws Exception {
        Lease forced = one.client.acquire("forced", LONG_LEASE);
        Lease limited = one.client.acquire("limited", LONG_LEASE);
        limited.onLost(limited::close); // as in the provider for ShedLock
        closeElsewhere(one.client);

        two.forceUnlock("forced");
        awaitLoss(forced);
        assertEquals("forced", assertThrows(LostException.class, forced::close).why());

        assertHeld("limited");
        try {
            limited.setMaxHold(ofMillis(1));
        } catch (LostException expected) {
            // The time can end before the call returns.
        }
        two.awaitState("limited", "free");
    }

    @Test
    void aLostLeaseKeepsItsOtherKeysWhileItsWorkStops() throws Exception {
        Lease lease = one.client.acquire(List.of("lost", "kept"), LONG_LEASE);
        one.call("force_unlock", Map.of("key", "lost", "now", true));
        awaitLoss(lease);
        closeElsewhere(one.client);
        assertHeld("kept");
        assertEquals("forced", assertThrows(LostException.class, lease::close).why());
        two.awaitState("kept", "free");
    }

    @Test
    void aClientOfTheDoubleKeepsItsLocksUntilTheDoubleEnds() throws Exception {
        TestDaemon daemon = new TestDaemon();
        Rlock client = daemon.client();
        Rlock replica = daemon.client();
        Lease forgotten = client.acquire("forgotten", DEFAULT);
        try (Lease lease = client.acquire("k", DEFAULT)) {
            closeElsewhere(client);
            assertTrue(lease.isValid() && replica.tryAcquire("k", DEFAULT).isEmpty());
        }
        assertTrue(replica.tryAcquire("k", DEFAULT).isPresent());
        spawnAction(daemon::close).get();
        assertFalse(forgotten.isValid());
    }
}
