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

    /**
     * Creates an exception for a mock, with an empty key and the reason {@code denied}.
     *
     * @param message the text of the exception
     */
    public RlockException(String message) {
        this(message, "", "denied", "");
    }

    /**
     * Creates an exception for a mock.
     *
     * @param message the text of the exception
     * @param key the result of {@link #key()}
     * @param reason the result of {@link #reason()}
     * @param why the result of {@link #why()}
     */
    public RlockException(String message, String key, String reason, String why) {
        super(message);
        this.key = key;
        this.reason = reason;
        this.why = why;
    }

    RlockException(Failure failure, List<String> keys) {
        this(failure.describe() + " " + Failure.formatKeys(keys), keys.get(0), failure.reason(),
                failure.why());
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
