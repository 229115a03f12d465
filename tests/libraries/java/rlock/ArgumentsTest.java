// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofNanos;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** The effect of each argument, which tests/lint/arguments.py requires, and invalid values. */
class ArgumentsTest extends Stage {
    // Effect of Rlock.acquire(key, options), Effect of Rlock(socket), Effect of Options.ttl(time),
    // Effect of Options.note(note), Effect of Lease.setNote(note)
    @Test
    void textsAndTtlReachTheDaemon() throws Exception {
        String key = "a \"b\" \\ {0} %s ü 😀";
        Lease lease = one.client.acquire(key, DEFAULT.ttl(ofSeconds(45)).note("x\ny"));
        assertEquals(45_000, one.inspect(key).object("lease").number("ttl_ms"));
        assertEquals(lease.fence(), one.inspect(key).number("fence"));
        assertEquals("x\ny", one.inspect(key).object("holder").text("note"));
        lease.setNote(key);
        assertEquals(key, one.inspect(key).object("holder").text("note"));
    }

    // Effect of Rlock.acquire(keys), Effect of Lease.fence(key)
    @Test
    void acquiresTheMostAndLongestKeys() throws Exception {
        List<String> keys =
                IntStream.range(0, 32).mapToObj(i -> (99 - i) + "\"".repeat(510)).toList();
        try (Lease lease = one.client.acquire(keys, DEFAULT)) {
            for (String key : keys) {
                assertEquals(one.inspect(key).number("fence"), lease.fence(key));
            }
            assertEquals(lease.fence(keys.get(0)), lease.fence());
            assertContains("and 27 more]", lease.toString());
            assertThrows(IllegalArgumentException.class, () -> lease.fence("other"));
        }
        two.client.acquire(keys, DEFAULT).close();
    }

    // Effect of Options.waitFor(time)
    @Test
    void aTimeoutNamesTheHolderAndTheKey() throws Exception {
        one.client.acquire("b", DEFAULT.note("mine"));
        HeldException e = assertThrows(HeldException.class,
                () -> one.client.acquire(List.of("c", "b"), DEFAULT.waitFor(ofNanos(1))));
        Holder holder = e.holder().orElseThrow();
        assertEquals(List.of("timeout", "b", "mine"), List.of(e.reason(), e.key(), holder.note()));
        String who = "pid %d of %s on %s"
                .formatted(ProcessHandle.current().pid(), holder.user(), holder.host());
        assertEquals("timed out waiting for the lock (held by " + who + ") [keys \"b\", \"c\"]",
                e.getMessage());
        assertEquals("held", assertThrows(HeldException.class,
                () -> two.client.acquire("b", DEFAULT.waitFor(ofSeconds(-1)))).reason());
    }

    @Test
    void aRefusalNamesAnotherProgramsKey() throws Exception {
        String cause = "the key is held by another program, without rlockd";
        one.start(List.of("redis-cli", "-s", "redis.sock", "set", "k", "data")).finish();
        for (Duration wait : List.of(Duration.ZERO, ofMillis(100))) {
            Executable call = () -> one.client.acquire(List.of("a", "k"), DEFAULT.waitFor(wait));
            // A wait can end before Redis has answered.
            await(() -> assertThrows(RlockException.class, call) instanceof HeldException e
                    && e.getMessage().contains(cause));
        }
        assertFalse(one.client.runJob("k", DAILY, () -> { }));
        await(() -> warnings.toString().contains("the job was skipped: " + cause));
    }

    // Effect of Rlock.tryAcquire(key, options), Effect of Options.limit(limit),
    // Effect of Options.permits(permits)
    @Test
    void readersAndSemaphoresShareAKey() throws Exception {
        one.client.acquire("book", DEFAULT.shared());
        two.client.acquire("book", DEFAULT.shared());
        assertTrue(two.client.tryAcquire("book", FOREVER).isEmpty());

        one.client.acquire("cards", DEFAULT.limit(3).permits(2));
        assertTrue(two.client.tryAcquire("cards", DEFAULT.limit(3)).isPresent());
        assertTrue(two.client.tryAcquire("cards", DEFAULT.limit(3)).isEmpty());
    }

    // Effect of Options.atLeast(time), Effect of Lease.rest(atLeast)
    @Test
    void aCooldownOutlastsTheRelease() throws Exception {
        one.client.acquire("a", DEFAULT.atLeast(ofHours(1))).close();
        try (Lease lease = one.client.acquire("b", DEFAULT)) {
            lease.rest(ofHours(1));
        }
        one.client.acquire("c", DEFAULT).rest(ofHours(1));
        one.client.close();
        for (String key : List.of("a", "b", "c")) {
            assertEquals("resting", one.inspect(key).text("state"));
            assertTrue(two.isTaken(key));
        }
    }

    // Effect of Options.maxHold(time), Effect of Lease.setMaxHold(time),
    // Effect of Lease.onLost(action)
    @Test
    void aTimeLimitEndsTheLock() throws Exception {
        Lease lease = one.client.acquire("k", DEFAULT.maxHold(ofMillis(1)));
        awaitLoss(lease);
        assertEquals("max_hold", assertThrows(LostException.class, lease::close).why());

        one.client.acquire("k", DEFAULT.maxHold(ofHours(1))).setMaxHold(ofHours(3));
        assertTrue(one.inspect("k").object("holder").number("max_hold_ms") > ofHours(2).toMillis());
    }

    // Effect of Lease.onWanted(action)
    @Test
    void aHolderCanMakeWay() throws Exception {
        Lease lease = one.client.acquire("k", DEFAULT.wanted());
        lease.onWanted(lease::close);
        Lease next = two.client.acquire("k", DEFAULT);
        assertTrue(next.fence() > lease.fence());
        assertThrows(IllegalStateException.class, () -> next.onWanted(next::close));
    }

    @Test
    void invalidArgumentsNameTheirCause() {
        String high = String.valueOf(Character.MIN_HIGH_SURROGATE);
        String low = String.valueOf(Character.MIN_LOW_SURROGATE);
        for (String text : List.of("a" + high, low + "a", low + high, high + high + low)) {
            assertInvalid("lone surrogate", () -> one.client.acquire(text, DEFAULT));
            assertInvalid("lone surrogate", () -> one.client.acquire(List.of("k", text), DEFAULT));
            assertInvalid("lone surrogate", () -> one.client.runJob(text, DAILY, () -> { }));
            assertInvalid("lone surrogate", () -> one.client.obtain(text));
            assertInvalid("lone surrogate", () -> DEFAULT.note(text));
        }
        assertInvalid("512 bytes", () -> one.client.obtain("ü".repeat(257)));
        assertInvalid("empty", () -> one.client.obtain(""));
        assertInvalid("NUL", () -> one.client.obtain("a\0"));
        assertInvalid("not a byte[]", () -> one.client.obtain(new byte[1]));
        assertInvalid("1 to 32 keys", () -> one.client.acquire(List.of(), DEFAULT));
        assertInvalid("256 bytes", () -> DEFAULT.note("x".repeat(257)));
        assertInvalid("ttl()", () -> DEFAULT.ttl(ofSeconds(-1)));
        assertInvalid("maxHold()", () -> DEFAULT.maxHold(ChronoUnit.FOREVER.getDuration()));
        assertInvalid("overdue()", () -> DAILY.overdue(ofMillis(999)));
        for (Duration period : List.of(ofHours(7), ofDays(2), ofMillis(1500), Duration.ZERO)) {
            assertInvalid("oncePer()", () -> JobOptions.oncePer(period));
        }
        assertInvalid("; for a monthly job, use Duration.ofDays(1)",
                () -> JobOptions.oncePer(ofDays(30)));
        RlockException e = assertThrows(RlockException.class, () -> one.isTaken("a\nb"));
        assertEquals("invalid_params", e.reason());
        assertFalse(e.getMessage().contains("\n"));
    }

    @Test
    void aRefusalNamesTheMethodsThatTheCallerHasTyped() {
        Map<String, Options> refused = Map.of(
                "ttl()", DEFAULT.ttl(ofMillis(50)),
                "maxHold()", DEFAULT.maxHold(Duration.ZERO),
                "shared()", DEFAULT.shared().limit(2),
                "atLeast()", DEFAULT.shared().atLeast(ofHours(1)));
        for (String method : refused.keySet()) {
            Executable call = () -> one.client.acquire("k", refused.get(method));
            assertContains(method, assertThrows(RlockException.class, call).getMessage());
        }
    }

    @Test
    void anInvalidCooldownDoesNotPreventTheRelease() throws Exception {
        try (Lease lease = one.client.acquire("k", DEFAULT)) {
            assertInvalid("7 days", () -> lease.rest(ofDays(8)));
        }
        for (Options kind : List.of(DEFAULT.shared(), DEFAULT.limit(2))) {
            try (Lease lease = one.client.acquire("k", kind)) {
                assertThrows(IllegalStateException.class, () -> lease.rest(ofHours(1)));
            }
        }
        two.awaitState("k", "free");
    }

    private static void assertInvalid(String cause, Executable call) {
        assertContains(cause, assertThrows(IllegalArgumentException.class, call).getMessage());
    }
}
