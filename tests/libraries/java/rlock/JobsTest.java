// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.io.IOException;
import java.nio.file.Files;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** Scheduled jobs, beyond proto/cases.txt. */
class JobsTest extends Stage {
    private int runs;

    private void work() {
        runs++;
    }

    // Effect of Rlock.runJob(key, options, work), Effect of JobOptions.oncePer(period),
    // Effect of JobOptions.overdue(time)
    @Test
    void theScheduleReachesTheDaemon() throws Exception {
        assertTrue(one.client.runJob("job", DAILY.overdue(ofHours(26)), this::work));
        assertEquals(ofHours(26).toMillis(), two.awaitJob("job", "ok").number("overdue_ms"));
        assertTrue(one.inspect("job").number("at_least_ms") > ofHours(10).toMillis());
    }

    // Effect of JobOptions.ttl(time), Effect of JobOptions.note(note),
    // Effect of JobOptions.maxHold(time)
    @Test
    void hasTheOptionsOfALock() throws Exception {
        JobOptions options = DAILY.onSuccess().ttl(ofSeconds(45)).note("n");
        assertTrue(one.client.runJob("a", options, () -> {
            assertEquals(45_000, one.inspect("a").object("lease").number("ttl_ms"));
            assertEquals("n", one.inspect("a").object("holder").text("note"));
        }));
        assertThrows(LostException.class,
                () -> one.client.runJob("b", options.maxHold(ofMillis(1)), Fixture::awaitLoss));
        two.awaitState("b", "free");
    }

    @Test
    void everyFailureIsRecordedAndReachesTheCaller() throws Exception {
        two.client.acquire("taken", DEFAULT);
        Rlock.Job<Exception> interrupted = () -> {
            throw new InterruptedException();
        };
        Map<Class<? extends Throwable>, Rlock.Job<Exception>> failures = Map.of(
                IOException.class, () -> Files.readString(directory.resolve("missing")),
                AssertionError.class, () -> assertTrue(false),
                HeldException.class, () -> one.client.acquire("taken", DEFAULT.waitFor(ofDays(0))),
                InterruptedException.class, interrupted);
        for (var failure : failures.entrySet()) {
            String key = failure.getKey().getName();
            assertThrows(failure.getKey(), () -> one.client.runJob(key, DAILY, failure.getValue()));
            assertEquals(1, two.awaitJob(key, "failed").object("last_run").number("exit_status"));
            assertFalse(two.client.runJob(key, DAILY, this::work));
        }
    }

    @Test
    void anInterruptedRunIsRepeatedWithOnSuccess() throws Exception {
        JobOptions options = DAILY.onSuccess();
        assertTrue(one.client.runJob("job", options, Thread.currentThread()::interrupt));
        assertTrue(Thread.interrupted());
        two.awaitJob("job", "failed");
        two.awaitState("job", "free");
        assertTrue(two.client.runJob("job", options, this::work));
        assertFalse(one.client.runJob("job", options, this::work));
    }

    @Test
    void anInterruptBeforeTheRunLeavesThePeriodUnused() {
        assertFalse(one.isTaken("connected"));
        Thread.currentThread().interrupt();
        assertEquals("cancelled", assertThrows(RlockException.class,
                () -> one.client.runJob("job", DAILY, this::work)).reason());
        assertTrue(Thread.interrupted());
        assertTrue(one.client.runJob("job", DAILY, this::work));
        assertEquals(1, runs);
    }

    @Test
    void aLossReachesTheCallerEvenIfTheWorkHasClosedTheLease() {
        JobOptions brief = DAILY.maxHold(ofMillis(1));
        assertThrows(LostException.class, () -> one.client.runJob("job", brief, lease -> {
            awaitLoss(lease);
            assertThrows(LostException.class, lease::close);
        }));
    }

    /** A ScheduledExecutorService swallows the exception, and ends the schedule. */
    @Test
    void aJobThatCannotStartIsLoggedButASkipIsNot() throws Exception {
        assertTrue(one.client.runJob("job", DAILY, this::work));
        assertFalse(two.client.runJob("job", DAILY, this::work));
        Thread.currentThread().interrupt();
        expectLoggedFailure("interrupted", DAILY);
        expectLoggedFailure("refused", DAILY.ttl(ofMillis(1)));
        expectLoggedFailure("too long".repeat(100), DAILY);
        redis.kill();
        expectLoggedFailure("outage", JobOptions.oncePer(ofSeconds(1)));
    }

    private void expectLoggedFailure(String key, JobOptions options) throws Exception {
        RuntimeException e = assertThrows(RuntimeException.class,
                () -> one.client.runJob(key, options, this::work));
        Thread.interrupted();
        await(() -> !warnings.isEmpty());
        assertEquals("the job could not start: " + e.getMessage(), warnings.remove());
    }
}
