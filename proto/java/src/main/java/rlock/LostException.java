// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;

/** The lock ended before it was released, so others might have worked at the same time. */
public final class LostException extends RlockException {
    private static final long serialVersionUID = 1;

    LostException(Failure failure, List<String> keys) {
        super(failure, keys);
    }
}
