// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofHours;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A daemon that restarts, hangs or is missing. */
class RestartTest extends Stage {
    private static final Options LONG_LEASE = DEFAULT.ttl(ofHours(1));

    @ParameterizedTest
    @ValueSource(strings = {"TERM", "KILL"})
    void locksAndWaitersSurvive(String signal) throws Exception {
        Lease lease = one.client.acquire("k", DEFAULT);
        Task<Lease> first = spawn(() -> one.client.acquire("k", FOREVER));
        one.awaitWaiters(1);
        one.daemon.signal(signal);
        one.daemon.finish();
        Task<Lease> second = spawn(() -> one.client.acquire("k", FOREVER));
        assertTrue(lease.isValid());
        one.startDaemon();
        one.awaitWaiters(2);

        lease.refresh();
        assertEquals(lease.fence(), one.inspect("k").number("fence"));
        lease.close();
        first.get().close();
        second.get().close();
    }

    @Test
    void releasesAreDeliveredInTheBackground() throws Exception {
        Rlock other = new Rlock(one.socket);
        callInFormerThread(() -> { // the close would spare the lease of a living thread
            other.acquire("rested", LONG_LEASE).rest(ofHours(1));
            return null;
        });
        Lease lease = one.client.acquire("k", LONG_LEASE);
        List<Task<?>> releases = new ArrayList<>();
        List<Task<Lease>> waiters = new ArrayList<>();
        assertTrue(one.client.runJob("job", DAILY, () -> {
            one.daemon.kill();
            waiters.add(spawn(() -> one.client.acquire("k", FOREVER)));
            await(() -> waiters.get(0).thread().getState() == Thread.State.WAITING);
            releases.addAll(List.of(spawnAction(lease::close), spawnAction(other::close)));
        }));
        for (Task<?> release : releases) {
            release.get();
        }
        assertContains("count as unfinished [key \"job\"]", warnings.toString());
        assertContains("free too early [key \"rested\"]", warnings.toString());

        one.startDaemon();
        waiters.get(0).get().close();
        one.awaitState("rested", "resting");
        two.awaitJob("job", "ok");
    }

    @Test
    void noCallerWaitsForeverForAHangingOrMissingDaemon() throws Exception {
        Lease lease = one.client.acquire("held", LONG_LEASE);
        one.daemon.stop();
        try (Rlock stray = new Rlock(directory.resolve("missing"))) {
            Task<?> missing = spawnAction(stray.obtain("k")::lock);
            Task<?> attempt = spawn(() -> one.client.tryAcquire("k", LONG_LEASE));
            for (Task<?> call : List.of(attempt, spawnAction(lease::refresh))) {
                assertContains("does not respond",
                        call.failure(UnavailableException.class).getMessage());
            }
            String message = missing.failure(UnavailableException.class).getMessage();
            assertContains("no rlockd at " + directory.resolve("missing"), message);
            assertContains("start rlockd", message);
        }
        one.daemon.signal("CONT");
        lease.close();
        one.client.acquire("k", DEFAULT).close(); // the abandoned attempt holds nothing
    }

    @Test
    void aLockThatEndedMeanwhileIsNotGrantedAnew() throws Exception {
        Lease lease = one.client.acquire("k", DEFAULT);
        one.daemon.kill();
        two.call("force_unlock", Map.of("key", "k", "now", true));
        one.startDaemon();
        assertThrows(LostException.class, lease::refresh);
        assertFalse(lease.isValid());
    }

    @Test
    void withoutSessionsABreakIsALoss() throws Exception {
        Host host = new Host(this, "three", "[session]\ngrace_max = 0");
        Lease lease = host.client.acquire("k", LONG_LEASE);
        host.daemon.kill();
        awaitLoss(lease);
        host.startDaemon();
        assertEquals("disconnected", assertThrows(LostException.class, lease::close).why());
        host.end();
    }
}
