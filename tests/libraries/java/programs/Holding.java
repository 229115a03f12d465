// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

import static java.nio.charset.StandardCharsets.UTF_8;
import static rlock.Options.DEFAULT;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import rlock.Lease;
import rlock.Rlock;

/** Holds the key "k" with the ttl in its first line of input, and then obeys further lines. */
final class Holding {
    private static final BufferedReader INPUT =
            new BufferedReader(new InputStreamReader(System.in, UTF_8));

    private static Object[] ballast;

    private Holding() { }

    public static void main(String[] args) throws Exception {
        Rlock rlock = new Rlock();
        Lease lease = rlock.acquire("k", DEFAULT.ttl(Duration.parse(INPUT.readLine())));
        System.out.println("locked");
        for (String line = INPUT.readLine(); !line.equals("return"); line = INPUT.readLine()) {
            switch (line) {
                case "refresh" -> lease.refresh();
                case "watch" -> lease.onLost(() -> System.out.println("lost"));
                case "hook" -> addHook(rlock, lease);
                case "fill" -> whileHeapIsFull(() -> { });
                case "fill and close" -> whileHeapIsFull(lease::close);
                default -> { }
            }
            System.out.println(lease.isValid() ? "valid" : "invalid");
        }
    }

    private static void addHook(Rlock rlock, Lease lease) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            rlock.obtain("gate").lock();
            lease.refresh();
            System.out.println("still locked");
        }));
    }

    /** Prints an empty line when no memory is left, and frees it after the next empty line. */
    private static void whileHeapIsFull(Runnable action) throws IOException {
        // Linking needs memory, and so can a read into a small buffer.
        byte[] buffer = new byte[1 << 16];
        System.in.available();
        ((Runnable) System.out::flush).run();
        for (int size = 1 << 16; size > 0; size /= 2) {
            try {
                while (true) {
                    Object[] more = new Object[size];
                    more[0] = ballast;
                    ballast = more;
                }
            } catch (OutOfMemoryError expected) {
                // Smaller arrays fill the gaps.
            }
        }
        try {
            action.run();
        } catch (OutOfMemoryError expected) {
            // A server fails one request, and continues.
        }
        System.out.write('\n');
        System.in.read(buffer);
        ballast = null;
    }
}
