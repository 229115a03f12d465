// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Warnings, losses, and the end of a client. */
class EventsTest extends Stage {
    @Test
    void aLossIsReportedOnceAndForGood() throws Exception {
        Lease lease = one.client.acquire("it's {0}", DEFAULT.ttl(ofHours(1)));
        two.forceUnlock("it's {0}");
        awaitLoss(lease);
        awaitLoss(lease); // an action that comes late runs, too
        assertFalse(lease.isValid());
        assertThrows(LostException.class, lease::refresh);
        assertTrue(two.isTaken("it's {0}"), "the work has not stopped yet");

        LostException e = spawnAction(lease::close).failure(LostException.class);
        assertEquals("the lock was lost: forced [key \"it's {0}\"]", e.getMessage());
        await(() -> warnings.contains(e.getMessage()));
        lease.close();
        two.awaitState("it's {0}", "free");
    }

    @Test
    void neitherALoggerNorAnActionDelaysALoss() throws Exception {
        Semaphore blocked = new Semaphore(0);
        CompletableFuture<Boolean> gate = new CompletableFuture<>();
        LOGGER.setFilter(entry -> {
            blocked.release();
            return gate.join();
        });
        try {
            for (String key : List.of("a", "b", "c")) {
                Lease lease = one.client.acquire(key, DEFAULT).onLost(gate::join);
                one.forceUnlock(key);
                awaitLoss(lease);
                assertThrows(LostException.class, lease::close);
                await(() -> blocked.availablePermits() > 0);
            }
        } finally {
            gate.complete(false);
        }
    }

    @Test
    void anActionStaysDueUntilItGetsAThread() {
        AtomicInteger runs = new AtomicInteger();
        Actions actions = new Actions();
        actions.addAll(List.of(runs::incrementAndGet, runs::incrementAndGet));
        assertThrows(OutOfMemoryError.class, () -> actions.startAll(action -> {
            throw new OutOfMemoryError("unable to create native thread");
        }));
        actions.startAll(Runnable::run);
        actions.startAll(Runnable::run);
        assertEquals(2, runs.get());
    }

    // Effect of Lease.onAtRisk(action)
    @ParameterizedTest
    @ValueSource(strings = {"redis", "daemon"})
    void aHangingServerCausesAWarningAndALoss(String name) throws Exception {
        Child server = name.equals("redis") ? redis : one.daemon;
        Semaphore warned = new Semaphore(0);
        Lease lease = one.client.acquire("k", DEFAULT.ttl(ofSeconds(4))).onAtRisk(warned::release);
        server.stop();
        await(warned);
        assertTrue(lease.isAtRisk());
        awaitLoss(lease);
        server.signal("CONT");
        assertEquals("expired", assertThrows(LostException.class, lease::close).why());
        two.awaitState("k", "free");
        closeClientsAndAwaitThreads(); // the release is still being delivered in the background
    }

    /** To open a file, the session's thread would have to queue with virtual threads in the JDK. */
    @Test
    void theClocksFileStaysOpenWhileAClientLives() throws Exception {
        one.client.acquire("k", DEFAULT).close();
        await(() -> Clock.nowMs() > 0 && hasUptimeOpen());
        one.client.close();
        two.client.close();
        await(() -> Clock.nowMs() > 0 && !hasUptimeOpen());
    }

    private boolean hasUptimeOpen() throws Exception {
        String descriptors = "/proc/" + ProcessHandle.current().pid() + "/fd";
        return one.start(List.of("ls", "-l", descriptors)).finish().contains("/proc/uptime");
    }

    @Test
    void closingTheClientEndsEverything() throws Exception {
        Lease lease = one.client.acquire("k", DEFAULT.ttl(ofHours(1)));
        Task<Lease> waiter = spawn(() -> one.client.acquire("k", FOREVER.atLeast(ofHours(1))));
        one.awaitWaiters(1);
        one.client.close();

        assertContains("was closed", waiter.failure(UnavailableException.class).getMessage());
        awaitLoss(lease);
        assertEquals("closed", assertThrows(LostException.class, lease::close).why());
        assertThrows(UnavailableException.class, () -> one.isTaken("k"));
        two.awaitState("k", "free");
        closeClientsAndAwaitThreads();
    }

    private void closeClientsAndAwaitThreads() throws Exception {
        one.client.close();
        two.client.close();
        awaitEndOfThreads();
    }
}
