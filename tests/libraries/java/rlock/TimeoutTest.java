// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

/**
 * The client's timeout. The library's clock can only be advanced, so the tests observe the deadline
 * of a long timeout.
 */
class TimeoutTest extends Stage {
    private static final Duration TIMEOUT = ofMinutes(10);
    private static final Options LONG_LEASE = DEFAULT.ttl(ofHours(1));

    /** Advances the clock, and waits until the client has handled what is due. */
    private static void passFor(Rlock client, Duration time) throws Exception {
        pass(time.toMillis());
        int[] checks = {0};
        sessionOf(client).await(() -> ++checks[0] > 1);
    }

    // Effect of Rlock(socket, timeout)
    @Test
    void requestsFailAtTheTimeoutAndLeaveNoLock() throws Exception {
        try (Rlock client = new Rlock(one.socket, TIMEOUT)) {
            Lease lease = client.acquire("kept", LONG_LEASE);
            one.daemon.stop();
            List<Task<?>> calls = List.of(
                    awaitWaiting(spawn(() -> client.tryAcquire("k", DEFAULT.atLeast(ofDays(1))))),
                    awaitWaiting(spawn(() -> client.isHeld("k"))),
                    awaitWaiting(spawnAction(lease::refresh)));
            Task<?> waiter =
                    awaitWaiting(spawn(() -> client.acquire("w", DEFAULT.waitFor(TIMEOUT))));
            passFor(client, TIMEOUT.dividedBy(2));
            assertFalse(calls.stream().anyMatch(call -> call.future().isDone()));
            passFor(client, TIMEOUT.dividedBy(2));
            calls.forEach(call -> call.failure(UnavailableException.class));
            assertFalse(waiter.future().isDone());
            passFor(client, TIMEOUT);
            waiter.failure(UnavailableException.class);

            one.daemon.signal("CONT");
            client.acquire(List.of("k", "w"), DEFAULT).close();
            lease.close();
        }
    }

    @Test
    void aClientThatWasNeverConnectedIgnoresTheWait() throws Exception {
        try (Rlock client = new Rlock(directory.resolve("missing"), TIMEOUT)) {
            Task<?> waiter = awaitWaiting(spawn(() -> client.acquire("k", FOREVER)));
            Task<?> job = awaitWaiting(spawn(() -> client.runJob("k", DAILY, () -> { })));
            passFor(client, TIMEOUT.dividedBy(2));
            job.failure(UnavailableException.class);
            assertFalse(waiter.future().isDone());
            passFor(client, TIMEOUT.dividedBy(2));
            waiter.failure(UnavailableException.class);
        }
    }

    @Test
    void aShortTimeoutDoesNotApplyToAJobOrItsResult() throws Exception {
        try (Rlock client = new Rlock(one.socket, ofMillis(1))) {
            one.daemon.stop();
            Task<Boolean> job = awaitWaiting(spawn(() -> client.runJob("job", DAILY, () -> { })));
            assertThrows(UnavailableException.class, () -> client.acquire("k", FOREVER));
            one.daemon.signal("CONT");
            assertTrue(job.get());
            assertEquals(List.of(), List.copyOf(warnings));
            two.awaitJob("job", "ok");
        }
    }

    @Test
    void closingEndsAQuestion() throws Exception {
        Rlock client = new Rlock(directory.resolve("missing"), TIMEOUT);
        Task<?> question = awaitWaiting(spawn(() -> client.isHeld("k")));
        client.close();
        assertContains("closed", question.failure(UnavailableException.class).getMessage());
    }

    // Effect of Rlock(timeout)
    @Test
    void aTimeoutMustBePositive() {
        for (Duration timeout : List.of(ZERO, ofMillis(-1), ofDays(2))) {
            assertThrows(IllegalArgumentException.class, () -> new Rlock(timeout));
            assertThrows(IllegalArgumentException.class, () -> new Rlock(Path.of("s"), timeout));
        }
    }
}
