// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;

/**
 * The daemon or Redis cannot be reached or grants no locks, the daemon refuses the connection, this
 * user cannot open its socket, or the client was closed.
 */
public final class UnavailableException extends RlockException {
    private static final long serialVersionUID = 1;

    /**
     * Creates an exception for a mock, with an empty key.
     *
     * @param message the text of the exception
     */
    public UnavailableException(String message) {
        this(message, "");
    }

    /**
     * Creates an exception for a mock.
     *
     * @param message the text of the exception
     * @param key the result of {@link #key()}
     */
    public UnavailableException(String message, String key) {
        super(message, key, "unavailable", "");
    }

    UnavailableException(Failure failure, List<String> keys) {
        super(failure, keys);
    }
}
