// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.concurrent.locks.Lock;

/**
 * Makes javac add a method {@code Lock obtain(Object)} to {@link Rlock}. The JVM links a call by
 * its return type, too, and classes that were compiled against 0.8.0 call that method.
 */
interface LockSource {
    Lock obtain(Object key);
}
