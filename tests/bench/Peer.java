// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

import java.nio.file.Path;
import java.util.concurrent.FutureTask;
import rlock.Options;
import rlock.Rlock;

/**
 * One client in Java that locks and unlocks as fast as it can. It prints grants per second.
 *
 * <p>usage: Peer own|new SOCKET MS [virtual]
 */
final class Peer {
    /** The JVM has compiled the library after this many locks. */
    private static final int WARM_UP_LOCKS = 60_000;

    /** The warm-up ends with the keys of the load, for as long as in peer.go. */
    private static final int WARM_UP_MS = 200;

    private static long newKeys;

    private Peer() { }

    public static void main(String[] args) throws Exception {
        FutureTask<Long> task = new FutureTask<>(() -> measure(args));
        if (args.length > 3) {
            Thread.class.getMethod("startVirtualThread", Runnable.class).invoke(null, task);
        } else {
            task.run();
        }
        System.out.println(task.get());
    }

    private static long measure(String[] args) throws InterruptedException {
        boolean isNew = args[0].equals("new");
        long ms = Long.parseLong(args[2]);
        try (Rlock rlock = new Rlock(Path.of(args[1]))) {
            for (int i = 0; i < WARM_UP_LOCKS; i++) {
                cycle(rlock, isNew && i % 100 == 0); // a new key waits for Redis
            }
            count(rlock, isNew, WARM_UP_MS);
            return count(rlock, isNew, ms) * 1000 / ms;
        }
    }

    private static long count(Rlock rlock, boolean isNew, long ms) throws InterruptedException {
        long grants = 0;
        for (long end = System.nanoTime() + ms * 1_000_000; System.nanoTime() < end; grants++) {
            cycle(rlock, isNew);
        }
        return grants;
    }

    private static void cycle(Rlock rlock, boolean isNew) throws InterruptedException {
        rlock.acquire(isNew ? "order/" + ++newKeys : "peer.java", Options.DEFAULT).close();
    }
}
