// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.ThrowingConsumer;

/** What TestDaemon imitates: each test runs with a real daemon, and then with the double. */
class DoubleAndDaemonTest extends Stage {
    private static final Options ONCE = DEFAULT.waitFor(ZERO);

    private final TestDaemon daemon = new TestDaemon();
    private final Rlock fake = daemon.client();

    @AfterEach
    void closeDaemon() {
        daemon.close();
    }

    private void testBoth(ThrowingConsumer<Rlock> test) throws Throwable {
        test.accept(one.client);
        test.accept(fake);
    }

    /** The double runs in real time, so its default ttl is too long to wait for. */
    @Test
    void theDefaultsAreTheSame() throws Exception {
        JsonObject defaults = one.call("hello", Map.of()).object("defaults");
        TestTerms terms = new TestTerms(JsonObject.EMPTY);
        assertEquals(defaults.number("ttl_ms"), terms.ttlMs());
        assertEquals(defaults.number("wait_ms"), terms.waitMs());
    }

    @Test
    void refusalsAreTheSame() {
        for (Options options : List.of(DEFAULT.ttl(ofMillis(99)), DEFAULT.maxHold(ZERO),
                DEFAULT.limit(0), DEFAULT.limit(1_000_001), DEFAULT.limit(2).permits(0),
                DEFAULT.limit(2).permits(3), DEFAULT.permits(1), DEFAULT.limit(2).shared(),
                DEFAULT.shared().atLeast(ofHours(1)), DEFAULT.limit(1).atLeast(ofHours(1)))) {
            assertEquals(refusalOf(one.client, options, "k"), refusalOf(fake, options, "k"));
        }
        for (String text : List.of("a\nb", "a\177", "a\205", "rlockd:x", "k,rlockd:x")) {
            String[] keys = text.split(",");
            assertEquals(refusalOf(one.client, DEFAULT, keys), refusalOf(fake, DEFAULT, keys));
        }
    }

    private static String refusalOf(Rlock client, Options options, String... keys) {
        RlockException e =
                assertThrows(RlockException.class, () -> client.acquire(List.of(keys), options));
        return e.reason() + ": " + e;
    }

    @Test
    void randomAttemptsHaveTheSameOutcomes() throws Exception {
        Host patient = new Host(this, "patient", "[redis]\ntimeout = 9s");
        assertEquals(attemptAtRandom(patient.client), attemptAtRandom(fake));
        patient.end();
    }

    private static List<String> attemptAtRandom(Rlock client) throws InterruptedException {
        List<Options> kinds = List.of(ONCE, ONCE.shared(), ONCE.limit(3), ONCE.limit(3).permits(2));
        List<List<String>> keys = List.of(List.of("a"), List.of("b"), List.of("b", "a"));
        Random random = new Random(1);
        List<Lease> leases = new ArrayList<>();
        List<String> outcomes = new ArrayList<>();
        for (int i = 0; i < 500; i++) {
            if (random.nextInt(6) < leases.size()) {
                leases.remove(random.nextInt(leases.size())).close();
            }
            try {
                leases.add(client.acquire(keys.get(random.nextInt(keys.size())),
                        kinds.get(random.nextInt(kinds.size()))));
                outcomes.add("granted");
            } catch (HeldException e) {
                outcomes.add(e.key());
            }
        }
        return outcomes;
    }

    @Test
    void waitersAreServedInOrderAndCanWithdraw() throws Throwable {
        testBoth(client -> {
            Lease reader = client.acquire("k", DEFAULT.shared());
            Task<Lease> quitter = queue(client, FOREVER.atLeast(ofHours(1)));
            Task<Lease> writer = queue(client, FOREVER);
            Task<Lease> lateReader = queue(client, FOREVER.shared());
            quitter.thread().interrupt();
            quitter.failure(InterruptedException.class);
            assertTrue(client.tryAcquire("k", DEFAULT.shared()).isEmpty());
            reader.close();
            assertTrue(writer.get().fence() > reader.fence());
            assertFalse(lateReader.future().isDone());
            writer.get().close();
            assertTrue(lateReader.get().fence() > writer.get().fence());
        });
    }

    private static Task<Lease> queue(Rlock client, Options options) throws Exception {
        return awaitWaiting(spawn(() -> client.acquire("k", options)));
    }

    @Test
    void aTimeoutNamesTheHolder() throws Throwable {
        testBoth(client -> {
            client.acquire("k", DEFAULT.note("first")).setNote("second");
            HeldException e = assertThrows(HeldException.class,
                    () -> client.acquire("k", DEFAULT.waitFor(ofMillis(10))));
            assertEquals("timeout", e.reason());
            assertEquals("second", e.holder().orElseThrow().note());
        });
    }

    @Test
    void aCooldownLastsForItsTime() throws Throwable {
        testBoth(client -> {
            long startMs = Clock.nowMs();
            client.acquire("k", DEFAULT.atLeast(ofMillis(300))).close();
            try (Lease lease = client.acquire("k", FOREVER)) {
                assertTrue(Clock.nowMs() - startMs >= 300 - Clock.ERROR_MS);
                lease.rest(ofHours(1));
            }
            assertTrue(client.tryAcquire("k", DEFAULT).isEmpty());
        });
    }

    @Test
    void afterMaxHoldTheKeyIsFreeAtTheReleaseOrAfterTheTtl() throws Throwable {
        testBoth(client -> {
            Options brief = FOREVER.maxHold(ofMillis(1));
            Lease lease = client.acquire("k", brief.ttl(ofHours(1)));
            awaitLoss(lease);
            assertTrue(client.tryAcquire("k", DEFAULT).isEmpty());
            assertEquals("max_hold", assertThrows(LostException.class, lease::close).why());
            client.acquire("k", FOREVER).close();

            client.acquire("forgotten", brief.ttl(ofSeconds(1)));
            client.acquire("forgotten", FOREVER).close();
        });
    }

    @Test
    void theLossOfOneKeyLeavesTheOtherLocked() throws Throwable {
        testBoth(client -> {
            Lease lease = client.acquire(List.of("a", "b"), DEFAULT.ttl(ofHours(1)));
            if (client == fake) {
                daemon.lose("b");
            } else {
                one.call("force_unlock", Map.of("key", "b", "now", true));
            }
            client.acquire("b", FOREVER);
            assertTrue(client.tryAcquire("a", DEFAULT).isEmpty());
            assertEquals("b", assertThrows(LostException.class, lease::close).key());
            client.acquire("a", FOREVER);
        });
    }

    @Test
    void inAnOutageAHolderStillCounts() throws Throwable {
        testBoth(client -> {
            Lease lease = client.acquire("held", DEFAULT.ttl(ofHours(1)));
            if (client == fake) {
                daemon.makeUnavailable();
            } else {
                redis.kill();
                await(() -> one.stat("redis_up") == 0);
            }
            assertTrue(client.tryAcquire("held", DEFAULT).isEmpty());
            for (Options options : List.of(ONCE, ONCE.waitFor(ofMillis(1)), FOREVER.failFast())) {
                assertThrows(UnavailableException.class, () -> client.acquire("k", options));
            }
            assertThrows(UnavailableException.class, lease::refresh);
            assertTrue(lease.isValid());
            lease.close();
        });
    }
}
