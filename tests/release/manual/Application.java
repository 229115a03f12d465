// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package application;

import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * The program around the examples of proto/java/README.md, which the tests put in a subclass.
 *
 * <p>A line of input names an example. Its work prints "working", and continues until the next
 * line, which is "return" or "throw". Then the program prints "returned", or the exception's class.
 */
abstract class Application {
    private final BlockingQueue<String> input = new LinkedBlockingQueue<>();

    /** Runs the example that the first word names. */
    abstract void run(String[] words) throws Exception;

    void serve() {
        readInputBeside(this::runCommands);
    }

    /** Runs the task in another thread, because an interrupt does not end a read. */
    void readInputBeside(Runnable task) {
        Thread worker = new Thread(task);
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

    /** Like a query of a database, this work ignores the interrupt of a shutdown. */
    void workUninterruptibly(String details) {
        try {
            CompletableFuture.runAsync(() -> work(details)).join();
        } finally {
            Thread.interrupted();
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
}
