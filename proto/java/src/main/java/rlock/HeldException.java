// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;
import java.util.Optional;

/** Others held the key, or it had a cooldown, until the end of the wait. */
public final class HeldException extends RlockException {
    private static final long serialVersionUID = 1;

    private final transient Holder holder;
    private final transient boolean isForeign;

    /**
     * Creates an exception for a mock, with an empty key and no holder.
     *
     * @param message the text of the exception
     */
    public HeldException(String message) {
        this(message, "", null);
    }

    /**
     * Creates an exception for a mock.
     *
     * @param message the text of the exception
     * @param key the result of {@link #key()}
     * @param holder the result of {@link #holder()}, or null if the holder is unknown
     */
    public HeldException(String message, String key, Holder holder) {
        super(message, key, "held", "");
        this.holder = holder;
        isForeign = false;
    }

    HeldException(Failure failure, List<String> keys) {
        super(failure, keys);
        holder = Holder.parse(failure.data()).orElse(null);
        isForeign = failure.isForeign();
    }

    /**
     * Returns who has the key.
     *
     * @return the holder, or nothing if the daemon does not know one
     */
    public Optional<Holder> holder() {
        return Optional.ofNullable(holder);
    }

    boolean isForeign() {
        return isForeign;
    }
}
