// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.ArrayList;
import java.util.List;

/** A condition of a lease, and the program's actions for it. The session's mutex guards both. */
final class Event {
    private final Session session;
    private final List<Runnable> actions = new ArrayList<>();
    private boolean isSet;

    Event(Session session) {
        this.session = session;
    }

    boolean isSet() {
        return isSet;
    }

    /** Returns true if the event has already happened, so that the caller must start the action. */
    boolean subscribe(Runnable action) {
        actions.add(action);
        return isSet;
    }

    void set() {
        if (!isSet) {
            session.schedule(actions);
            isSet = true;
        }
    }

    void clear() {
        isSet = false;
    }
}
