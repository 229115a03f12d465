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
