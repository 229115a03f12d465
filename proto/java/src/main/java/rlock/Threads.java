// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.lang.reflect.Method;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The library's threads. They neither keep the JVM alive nor inherit thread-local values. */
final class Threads {
    static final long IDLE_MAX_MS = 1000;

    private static final Method IS_VIRTUAL = findIsVirtual(); // null before Java 21

    private Threads() { }

    static Thread create(String name, Runnable work) {
        Thread thread = new Thread(null, work, name, 0, false);
        thread.setDaemon(true);
        return thread;
    }

    /** Returns a pool that has no threads while it is idle, and drops tasks that find no room. */
    static Executor createPool(String name, int threadsMax, BlockingQueue<Runnable> queue) {
        return new ThreadPoolExecutor(0, threadsMax, IDLE_MAX_MS, TimeUnit.MILLISECONDS, queue,
                work -> create(name, work), new ThreadPoolExecutor.DiscardPolicy());
    }

    static boolean isVirtual(Thread thread) {
        try {
            return IS_VIRTUAL != null && (Boolean) IS_VIRTUAL.invoke(thread);
        } catch (ReflectiveOperationException e) {
            throw new AssertionError(e);
        }
    }

    private static Method findIsVirtual() {
        try {
            return Thread.class.getMethod("isVirtual");
        } catch (NoSuchMethodException e) {
            return null;
        }
    }
}
