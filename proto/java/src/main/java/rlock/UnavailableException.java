// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.List;

/** The daemon or Redis cannot be reached or grants no locks, or the client was closed. */
public final class UnavailableException extends RlockException {
    private static final long serialVersionUID = 1;

    UnavailableException(Failure failure, List<String> keys) {
        super(failure, keys);
    }
}
