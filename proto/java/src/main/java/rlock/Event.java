// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;

/** A condition of a lease, and the program's actions for it. The session's mutex guards both. */
final class Event {
    /** The pool has no limit, so that an action that blocks never delays the notice of a loss. */
    private static final Executor POOL =
            Threads.createPool("rlock-action", Integer.MAX_VALUE, new SynchronousQueue<>());

    private final List<Runnable> actions = new ArrayList<>();
    private boolean isSet;

    boolean isSet() {
        return isSet;
    }

    void subscribe(Runnable action) {
        Runnable guarded = () -> run(action);
        actions.add(guarded);
        if (isSet) {
            POOL.execute(guarded);
        }
    }

    void set() {
        if (!isSet) {
            isSet = true;
            for (Runnable action : actions) {
                POOL.execute(action);
            }
        }
    }

    void clear() {
        isSet = false;
    }

    /** Other exceptions reach the program's handler for uncaught exceptions. */
    private static void run(Runnable action) {
        try {
            action.run();
        } catch (LostException expected) {
            // The action has closed a lost lease, and the loss is in the log.
        }
    }
}
