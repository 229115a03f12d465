// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.concurrent.locks.Lock;

/**
 * The reentrant lock that {@link Rlock#obtain} returns. The locks of one client for one key are
 * equal.
 */
public interface KeyLock extends Lock {
    /**
     * Checks whether this thread has to call {@code unlock}. The result stays true for a lost lock,
     * so that {@code unlock} is called and reports the loss.
     *
     * @return true from this thread's first {@code lock} until its last {@code unlock}
     */
    boolean isHeldByCurrentThread();
}
