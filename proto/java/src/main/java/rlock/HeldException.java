// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;
import java.util.Optional;

/** Others held the key, or it had a cooldown, until the end of the wait. */
public final class HeldException extends RlockException {
    private static final long serialVersionUID = 1;

    private final transient Holder holder;

    HeldException(Failure failure, List<String> keys) {
        super(failure, keys);
        holder = Holder.parse(failure.data()).orElse(null);
    }

    /**
     * Returns who has the key.
     *
     * @return the holder, or nothing if the daemon does not know one
     */
    public Optional<Holder> holder() {
        return Optional.ofNullable(holder);
    }
}
