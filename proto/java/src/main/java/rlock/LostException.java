// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;

/** The lock ended before it was released, so others might have worked at the same time. */
public final class LostException extends RlockException {
    private static final long serialVersionUID = 1;

    /**
     * Creates an exception for a mock, with an empty key and the detail {@code expired}.
     *
     * @param message the text of the exception
     */
    public LostException(String message) {
        this(message, "", "expired");
    }

    /**
     * Creates an exception for a mock.
     *
     * @param message the text of the exception
     * @param key the result of {@link #key()}
     * @param why the result of {@link #why()}
     */
    public LostException(String message, String key, String why) {
        super(message, key, "not_held", why);
    }

    LostException(Failure failure, List<String> keys) {
        super(failure, keys);
    }
}
