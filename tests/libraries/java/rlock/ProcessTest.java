// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static rlock.Options.DEFAULT;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A JVM that is stopped, killed, suspended, out of memory, or shutting down. */
class ProcessTest extends Stage {
    private Child hold(Duration ttl) throws IOException {
        Child jvm = one.start(java("Holding"));
        assertEquals("locked", jvm.ask(ttl.toString()));
        return jvm;
    }

    private void awaitRenewals(int count) throws Exception {
        long before = one.stat("renewals");
        await(() -> one.stat("renewals") >= before + count);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aJvmThatIsStoppedForLongerThanTheTtlKeepsItsLock(boolean restarts) throws Exception {
        Child jvm = hold(ofSeconds(restarts ? 9 : 4));
        jvm.stop();
        if (restarts) {
            one.daemon.kill();
            one.startDaemon();
        }
        awaitRenewals(5);
        assertTrue(two.isTaken("k"));
        jvm.type("check");
        jvm.signal("CONT");
        assertEquals("valid", jvm.readLine());
        assertEquals("valid", jvm.ask("refresh"));
    }

    @Test
    void aKilledJvmFreesItsLockWithoutTheTtl() throws Exception {
        Child jvm = hold(ofDays(1));
        assertTrue(two.isTaken("k"));
        jvm.kill();
        two.client.acquire("k", DEFAULT).close();
    }

    @Test
    void aShutdownHookWorksUnderItsLock() throws Exception {
        Lease gate = two.client.acquire("gate", DEFAULT);
        Child jvm = hold(ofDays(1));
        assertEquals("valid", jvm.ask("hook"));
        jvm.type("return");
        one.awaitWaiters(1);
        assertTrue(two.isTaken("k"));
        gate.close();
        assertEquals("still locked", jvm.readLine());
        assertEquals(0, jvm.process().waitFor());
        two.awaitState("k", "free");
    }

    @Test
    void aLockOutlastsAFullHeap() throws Exception {
        Child jvm = hold(ofSeconds(4));
        assertEquals("", jvm.ask("fill"));
        awaitRenewals(2);
        assertEquals("valid", jvm.ask(""));
        assertEquals("valid", jvm.ask("refresh"));
    }

    @Test
    void aLossInAFullHeapIsReportedAfterIt() throws Exception {
        Child jvm = hold(ofDays(1));
        assertEquals("valid", jvm.ask("watch"));
        assertEquals("", jvm.ask("fill"));
        one.forceUnlock("k");
        one.client.acquire("pace", DEFAULT.ttl(ofSeconds(4)));
        awaitRenewals(1);
        assertEquals(Set.of("lost", "invalid"), Set.of(jvm.ask(""), jvm.readLine()));
    }

    @Test
    void aReleaseInAFullHeapIsDeliveredAfterIt() throws Exception {
        Child jvm = hold(ofSeconds(4));
        assertEquals("", jvm.ask("fill and close"));
        jvm.ask("");
        two.awaitState("k", "free");
        assertEquals("invalid", jvm.ask("check"), "the JVM must still be alive");
    }

    /** In a sleep, /proc/uptime advances, but System.nanoTime() does not. */
    @ParameterizedTest
    @ValueSource(strings = {"check", "watch"})
    void aSleepOfTheMachineCounts(String way) throws Exception {
        Path uptime = Files.writeString(directory.resolve("uptime"), "10.00 0.00\n");
        List<String> command = new ArrayList<>(List.of("unshare", "-rm", "sh", "-c",
                "mount --bind uptime /proc/uptime && echo mounted && exec \"$@\"", "sh"));
        command.addAll(java("Holding"));
        Child jvm = one.start(command);
        need("a user namespace", "mounted".equals(jvm.readLine()));
        assertEquals("locked", jvm.ask("PT1H"));
        assertEquals("valid", jvm.ask(way));

        one.daemon.stop();
        Files.writeString(uptime, "7210.00 0.00\n");
        if (way.equals("check")) {
            long awakeAtMs = Clock.nowMs() + 50; // a real machine needs longer to wake up
            await(() -> Clock.nowMs() > awakeAtMs);
            assertEquals("invalid", jvm.ask("check"));
        } else {
            assertEquals("lost", jvm.readLine());
        }
    }
}
