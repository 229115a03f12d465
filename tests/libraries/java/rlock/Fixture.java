// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import static java.time.Duration.ofDays;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static rlock.Options.DEFAULT;

import java.lang.reflect.Field;
import java.nio.file.Path;
import java.util.Queue;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.logging.Logger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** What all tests share: a directory, the library's warnings, and ways to wait. */
@ExtendWith(PartCondition.class)
@Timeout(value = 4 * Fixture.LONG_SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
abstract class Fixture {
    /** A time that a good run never needs. */
    static final long LONG_SECONDS = 60;

    static final Logger LOGGER = Logger.getLogger("rlock");
    static final Options FOREVER = DEFAULT.waitForever();
    static final JobOptions DAILY = JobOptions.oncePer(ofDays(1));

    final Queue<String> warnings = new ConcurrentLinkedQueue<>();

    @TempDir
    Path directory;

    /** A call in a thread of its own. */
    record Task<T>(Thread thread, FutureTask<T> future) {
        T get() throws Exception {
            return future.get(2 * LONG_SECONDS, TimeUnit.SECONDS);
        }

        <E extends Throwable> E failure(Class<E> type) {
            Throwable cause = assertThrows(ExecutionException.class, this::get).getCause();
            return assertInstanceOf(type, cause);
        }
    }

    @BeforeEach
    void captureWarnings() {
        LOGGER.setUseParentHandlers(false);
        LOGGER.setFilter(entry -> warnings.add(entry.getMessage()));
    }

    static <T> Task<T> spawn(Callable<T> call) {
        FutureTask<T> future = new FutureTask<>(call);
        Thread thread = Threads.create("task", future);
        thread.start();
        return new Task<>(thread, future);
    }

    static Task<Void> spawnAction(Runnable action) {
        return spawn(() -> {
            action.run();
            return null;
        });
    }

    /** Returns the result of a thread that has ended. */
    static <T> T callInFormerThread(Callable<T> call) throws Exception {
        Task<T> task = spawn(call);
        task.thread().join();
        return task.get();
    }

    /** The threads are virtual from Java 21 on. */
    static ThreadFactory chooseThreadFactory() throws ReflectiveOperationException {
        if (Runtime.version().feature() < 21) {
            return work -> Threads.create("worker", work);
        }
        Object builder = Thread.class.getMethod("ofVirtual").invoke(null);
        return (ThreadFactory) Class.forName("java.lang.Thread$Builder")
                .getMethod("factory").invoke(builder);
    }

    /** Advances the library's clock, as a sleep of the machine does. */
    static void pass(long ms) throws ReflectiveOperationException {
        Field lead = Clock.class.getDeclaredField("LEAD_MS");
        lead.setAccessible(true);
        ((AtomicLong) lead.get(null)).addAndGet(ms);
    }

    static Session sessionOf(Rlock client) throws ReflectiveOperationException {
        Field field = Rlock.class.getDeclaredField("session");
        field.setAccessible(true);
        return (Session) field.get(client);
    }

    static void await(Callable<Boolean> condition) throws Exception {
        long endNanos = System.nanoTime() + TimeUnit.SECONDS.toNanos(LONG_SECONDS);
        while (!condition.call()) {
            assertTrue(System.nanoTime() < endNanos, "the condition never became true");
            Thread.sleep(10);
        }
    }

    static void await(Semaphore event) throws InterruptedException {
        assertTrue(event.tryAcquire(LONG_SECONDS, TimeUnit.SECONDS), "the event never came");
    }

    /** Waits until the task's request is open, if nothing else can make its thread wait. */
    static <T> Task<T> awaitWaiting(Task<T> task) throws Exception {
        await(() -> task.thread().getState() == Thread.State.WAITING);
        return task;
    }

    static void awaitLoss(Lease lease) throws InterruptedException {
        Semaphore lost = new Semaphore(0);
        lease.onLost(lost::release);
        await(lost);
    }

    static void awaitEndOfThreads() throws Exception {
        await(() -> Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().startsWith("rlock-")));
    }

    static void assertContains(String part, String text) {
        assertTrue(text.contains(part), () -> text + " lacks " + part);
    }

    /** tests/libraries/test_java.c reads from the message what is missing. */
    static void need(String what, boolean isPresent) {
        assumeTrue(isPresent, "needs <" + what + ">");
    }
}
