// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package application;

import java.time.Duration;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.Lock;
import rlock.Rlock;

/**
 * The program around the examples of proto/java/README.md, which test_java.py puts in a subclass.
 *
 * <p>A line of input names an example. Its work prints "working", and continues until the next
 * line, which is "return" or "throw". Then the program prints "returned", or the exception's class.
 */
abstract class Application {
    final Rlock rlock = rlock();

    private final BlockingQueue<String> input = new LinkedBlockingQueue<>();

    // --- types with the shape of Spring's and ShedLock's ---

    @interface Bean { }

    @interface Scheduled {
        String cron();
    }

    interface LockRegistry<L extends Lock> {
        L obtain(Object key);
    }

    interface LockProvider {
        Optional<SimpleLock> lock(LockConfiguration configuration);
    }

    interface SimpleLock {
        void unlock();
    }

    record LockConfiguration(
            String getName, Duration getLockAtMostFor, Duration getLockAtLeastFor) { }

    // --- the examples ---

    abstract void runOrder() throws Exception;

    abstract void runTry();

    abstract void runLock();

    abstract void runLoss() throws Exception;

    abstract void backUp();

    abstract Rlock rlock();

    abstract LockRegistry<Lock> lockRegistry(Rlock client);

    abstract LockProvider lockProvider(Rlock client);

    // --- the calls of the test ---

    /** Runs the examples in another thread, because an interrupt does not end a read. */
    void serve() {
        Thread worker = new Thread(this::runCommands);
        worker.setDaemon(true);
        worker.start();
        new Scanner(System.in).useDelimiter("\n").forEachRemaining(input::add);
    }

    void work(String details) {
        System.out.println("working " + details);
        if (nextLine().equals("throw")) {
            throw new ArithmeticException();
        }
    }

    private String nextLine() {
        try {
            return input.take();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new CancellationException();
        }
    }

    private void runCommands() {
        while (true) {
            try {
                run(nextLine().split(" "));
                System.out.println("returned");
            } catch (Exception | Error e) {
                System.out.println(e.getClass().getSimpleName());
            }
        }
    }

    private void run(String[] words) throws Exception {
        switch (words[0]) {
            case "order" -> runOrder();
            case "try" -> runTry();
            case "lock" -> runLock();
            case "loss" -> runLoss();
            case "job" -> backUp();
            case "spring" -> runWithRegistry();
            case "shedlock" -> runWithProvider(Duration.parse(words[1]), Duration.parse(words[2]));
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    private void runWithRegistry() throws InterruptedException {
        LockRegistry<Lock> registry = lockRegistry(rlock);
        registry.obtain("invoice").lockInterruptibly();
        try {
            work("invoice");
        } finally {
            registry.obtain("invoice").unlock();
        }
    }

    private void runWithProvider(Duration atMost, Duration atLeast) {
        lockProvider(rlock).lock(new LockConfiguration("task", atMost, atLeast)).ifPresent(lock -> {
            try {
                work("task");
            } finally {
                lock.unlock();
            }
        });
    }
}
