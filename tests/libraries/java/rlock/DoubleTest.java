// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMillis;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** The methods of TestDaemon, and the locks of proto/cases.txt. test_cases.c runs the jobs. */
class DoubleTest extends Fixture {
    private static final Options PATIENT = DEFAULT.waitFor(ofHours(1));

    private final TestDaemon daemon = new TestDaemon();
    private final Rlock client = daemon.client();
    private final Rlock other = daemon.client();
    private final Map<String, Lease> otherLeases = new HashMap<>();

    @AfterEach
    void closeDaemon() {
        daemon.close();
    }

    @Test
    void passesTheCasesThatNeedNoProcess() throws Exception {
        CaseClient program = new CaseClient(client);
        Task<Map<String, Object>> call = null;
        int outcomes = 0;
        for (String line : readCases()) {
            String[] words = line.split(" +", 2);
            switch (words[0]) {
                case "do" -> call = spawn(() -> program.outcomeOf(JsonParser.parse(words[1])));
                case "sees" -> {
                    Map<String, Object> seen = new HashMap<>(call.get());
                    seen.remove("message");
                    seen.computeIfPresent("fence", (name, fence) -> "*int*");
                    assertEquals(JsonParser.parse(words[1]).members(), seen);
                    outcomes++;
                }
                case "other" -> actAsOther(JsonParser.parse(words[1]));
                case "wait" -> awaitWaiting(call);
                case "#", "sent", "told" -> { } // no program sees the messages
                default -> throw new AssertionError(line);
            }
        }
        assertTrue(outcomes > 20);
    }

    private static List<String> readCases() throws IOException {
        String locks = Files.readString(Path.of("proto/cases.txt")).split("\nfor ")[0];
        return Stream.of(locks.split("\n\n"))
                .filter(text -> !text.contains("\nkill") && !text.contains("\npause"))
                .flatMap(String::lines).toList();
    }

    private void actAsOther(JsonObject request) throws Exception {
        JsonObject params = request.object("params");
        switch (request.text("method")) {
            case "lock" -> {
                Task<Lease> lock = spawn(() -> new CaseClient(other).acquire(params));
                if (!request.has("id")) {
                    otherLeases.put(params.text("key"), lock.get());
                }
            }
            case "unlock" -> otherLeases.get(params.text("key")).close();
            case "force_unlock" -> daemon.lose(params.text("key"));
            default -> throw new AssertionError(request);
        }
    }

    // Effect of TestDaemon.makeBusy(key), Effect of TestDaemon.makeFree(key)
    @Test
    void aBusyKeyEndsOnlyLimitedWaits() throws Exception {
        daemon.makeBusy("k");
        Task<Lease> waiter = awaitWaiting(spawn(() -> client.acquire("k", FOREVER)));
        assertTrue(assertThrows(HeldException.class, () -> client.acquire("k", PATIENT))
                .holder().isPresent());
        assertFalse(client.runJob("k", DAILY, () -> { }));
        daemon.makeFree("k");
        assertTrue(waiter.get().isValid());
        assertThrows(IllegalStateException.class, () -> daemon.makeBusy("k"));
        assertThrows(IllegalArgumentException.class, () -> daemon.makeBusy("a\nb"));
    }

    // Effect of Rlock.isHeld(key)
    @Test
    void isHeldFollowsTheController() throws Exception {
        daemon.makeBusy("busy");
        other.acquire("held", DEFAULT);
        other.acquire("lost", DEFAULT);
        daemon.lose("lost");
        awaitWaiting(spawn(() -> other.acquire(List.of("a", "busy"), FOREVER)));
        assertEquals(List.of(true, true, false, false),
                Stream.of("busy", "held", "lost", "a").map(client::isHeld).toList());
        daemon.makeUnavailable();
        assertTrue(client.isHeld("held"));
        assertThrows(UnavailableException.class, () -> client.isHeld("busy"));
        assertThrows(UnavailableException.class, () -> client.isHeld("free"));
    }

    @Test
    void aLongCooldownEndsAWaitButAHolderDoesNot() throws Exception {
        Lease holder = client.acquire("held", DEFAULT);
        Task<Lease> waiter = awaitWaiting(spawn(() -> client.acquire("held", PATIENT)));
        client.acquire("k", DEFAULT.atLeast(ofDays(1))).close();
        assertThrows(HeldException.class, () -> client.acquire("k", PATIENT));
        holder.close();
        assertTrue(waiter.get().isValid());
    }

    // Effect of TestDaemon.lose(key)
    @Test
    void aLossIsVisibleAtOnce() throws Exception {
        for (int i = 0; i < 200; i++) {
            Lease lease = client.acquire("k", DEFAULT);
            daemon.lose("k");
            if (i % 2 == 0) {
                assertFalse(lease.isValid());
            }
            assertEquals("forced", assertThrows(LostException.class, lease::close).why());
        }
        assertThrows(LostException.class, () -> client.runJob("k", DAILY, () -> daemon.lose("k")));
        assertThrows(IllegalStateException.class, () -> daemon.lose("k"));
    }

    @Test
    void anOutageGrantsNothingUntilItsEnd() throws Exception {
        Lease lease = client.acquire("held", DEFAULT.ttl(ofHours(1)));
        Task<?> hasty = awaitWaiting(spawn(() -> client.acquire("held", FOREVER.failFast())));
        daemon.makeUnavailable();
        Task<Lease> waiter = awaitWaiting(spawn(() -> client.acquire("k", FOREVER)));
        assertThrows(UnavailableException.class, () -> client.acquire("k", PATIENT));
        assertThrows(UnavailableException.class, () -> client.runJob("job", DAILY, () -> { }));
        assertFalse(waiter.future().isDone() || hasty.future().isDone());
        lease.close();
        assertContains("makeUnavailable()", hasty.failure(UnavailableException.class).getMessage());

        daemon.makeAvailable();
        assertTrue(waiter.get().isValid());
        assertTrue(client.runJob("job", DAILY, () -> { }));
    }

    @Test
    void anOutageEndsALockAfterItsTtl() throws Exception {
        Semaphore warned = new Semaphore(0);
        Lease lease = client.acquire("k", DEFAULT.ttl(ofMillis(100))).onAtRisk(warned::release);
        daemon.makeUnavailable();
        await(warned);
        awaitLoss(lease);
        daemon.makeAvailable();
        assertTrue(other.tryAcquire("k", DEFAULT).isPresent());
        assertEquals("expired", assertThrows(LostException.class, lease::close).why());
    }

    @Test
    void aLockOutlastsAShortOutageAndAPause() throws Exception {
        TestBroker broker = new TestBroker();
        try (Rlock rlock = new Rlock(new TestTransport(broker))) {
            Lease lease = rlock.acquire("k", DEFAULT.ttl(ofMillis(100)));
            broker.mutex().run(() -> { // no timer can run during this outage
                broker.setAvailable(false);
                broker.setAvailable(true);
            });
            pass(ofDays(1).toMillis());
            awaitLoss(rlock.acquire("later", DEFAULT.maxHold(ofMillis(300))));
            assertTrue(lease.isValid() && !lease.isAtRisk());
        } finally {
            broker.mutex().run(broker::stop);
        }
    }

    @Test
    void noOtherClientUsesTheDouble() throws Exception {
        client.acquire("k", DEFAULT);
        try (TestDaemon second = new TestDaemon(); Rlock real = new Rlock(directory.resolve("x"))) {
            assertTrue(second.client().tryAcquire("k", DEFAULT).isPresent());
            Task<?> attempt = awaitWaiting(spawn(() -> real.tryAcquire("free", DEFAULT)));
            pass(Link.REPLY_MS);
            assertContains("use TestDaemon",
                    attempt.failure(UnavailableException.class).getMessage());
        }
    }

    @Test
    void closingEndsAllLocksWaitsAndThreads() throws Exception {
        assertTrue(other.runJob("job", DAILY, () -> { }));
        Lease lease = client.acquire("k", DEFAULT);
        Task<Lease> waiter = awaitWaiting(spawn(() -> other.acquire("k", FOREVER)));
        daemon.close();
        assertFalse(lease.isValid());
        waiter.failure(UnavailableException.class);
        assertThrows(IllegalStateException.class, daemon::client);
        awaitEndOfThreads();
    }
}
