// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;

/** The program's actions that are due, but have no thread yet. */
final class Actions {
    /** The pool has no limit, so that an action that blocks never delays the notice of a loss. */
    static final Executor POOL =
            Threads.createPool("rlock-action", Integer.MAX_VALUE, new SynchronousQueue<>());

    /** The session whose close the current thread's action announces, or null. */
    private static final ThreadLocal<Session> CLOSING = new ThreadLocal<>();

    private final Queue<Runnable> due = new ConcurrentLinkedQueue<>();

    /** Wraps an action. Other exceptions reach the program's handler for uncaught exceptions. */
    static Runnable ignoringLoss(Runnable action) {
        return () -> {
            try {
                action.run();
            } catch (LostException expected) {
                // The action has closed a lost lease.
            }
        };
    }

    /** Wraps an action that tells the work about the close of its client. */
    static Runnable announcingClose(Session session, Runnable action) {
        return () -> {
            CLOSING.set(session);
            try {
                action.run();
            } finally {
                CLOSING.remove();
            }
        };
    }

    static boolean isAnnouncingClose(Session session) {
        // A first look at a ThreadLocal needs memory, which a release must be able to do without.
        return session.isClosed() && CLOSING.get() == session;
    }

    void addAll(List<Runnable> actions) {
        due.addAll(actions);
    }

    /** Only one thread calls this. An action stays due if the JVM cannot start a thread for it. */
    void startAll(Executor executor) {
        while (!due.isEmpty()) {
            executor.execute(due.element());
            due.remove();
        }
    }
}
