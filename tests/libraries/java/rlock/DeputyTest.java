// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** What virtual threads rely on, as far as Java 17 can show it. PinningTest has the rest. */
class DeputyTest extends Fixture {
    @Test
    void aPlatformThreadNeedsNoDeputy() {
        assertSame(Thread.currentThread(), Deputy.get(Thread::currentThread));
    }

    @Test
    void eachCallRunsOnceAlsoAfterTheThreadHasEnded() throws Exception {
        Thread deputy = Deputy.delegate(Thread::currentThread);
        assertNotSame(Thread.currentThread(), deputy);
        deputy.join();

        List<Task<Void>> callers = Stream.generate(() -> spawnAction(() -> {
            AtomicInteger runs = new AtomicInteger();
            for (int i = 1; i <= 500; i++) {
                assertEquals(i, Deputy.delegate(runs::incrementAndGet));
            }
        })).limit(16).toList();
        for (Task<Void> caller : callers) {
            caller.get();
        }
    }

    @Test
    void theCallerGetsAFailureAndKeepsItsInterrupt() {
        Thread.currentThread().interrupt();
        assertThrows(NumberFormatException.class, () -> Deputy.delegate(() -> Long.valueOf("x")));
        assertThrows(StackOverflowError.class, () -> Deputy.delegate(() -> {
            throw new StackOverflowError();
        }));
        assertTrue(Thread.interrupted());
    }
}
