// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;

/** A request has failed. The subclasses are the failures that a program usually handles. */
public class RlockException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** See {@link #reason()}. */
    private final String reason;

    /** See {@link #why()}. */
    private final String why;

    /** See {@link #key()}. */
    private final String key;

    RlockException(Failure failure, List<String> keys) {
        super(failure.describe() + " " + Failure.formatKeys(keys));
        reason = failure.reason();
        why = failure.why();
        key = keys.get(0);
    }

    /**
     * Returns the name of the error in rlock-protocol(7).
     *
     * @return a name such as {@code timeout}, {@code denied} or {@code invalid_params}
     */
    public String reason() {
        return reason;
    }

    /**
     * Returns the detail that some reasons have.
     *
     * @return a name such as {@code max_hold} or {@code forced} for a loss, or the empty string
     */
    public String why() {
        return why;
    }

    /**
     * Returns the key of the lock.
     *
     * @return of several keys, the one that the daemon has named, or else the first
     */
    public String key() {
        return key;
    }
}
