// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.Collections;
import java.util.Set;
import java.util.WeakHashMap;

/**
 * The threads that might work under a lock, and so keep it when the client is closed. The library
 * cannot see a try block, so these are the living threads that have acquired or used the lease. The
 * session's mutex guards this class.
 */
final class Workers {
    /** How the program releases a lock. */
    enum Scope {
        /** The thread that has acquired the lock releases it, in runJob or with Lock.unlock. */
        THREAD,

        /** Any thread can close the lease, or the program leaves that to Rlock.close. */
        CLIENT,
    }

    private final Thread acquirer = Thread.currentThread();
    private final Scope scope;

    /** The references are weak, because countless threads can use a lease during its life. */
    private final Set<Thread> threads = Collections.newSetFromMap(new WeakHashMap<>(2));

    /** The thread that acquires the lock calls this. */
    Workers(Scope scope) {
        this.scope = scope;
        threads.add(acquirer);
    }

    /** This call does not need the mutex. */
    boolean isAcquirer(Thread thread) {
        return thread == acquirer;
    }

    void add(Thread thread) {
        threads.add(thread);
    }

    /** A thread that closes the client has finished with its leases, unless it owes a release. */
    void removeCloser(Thread closer) {
        if (scope == Scope.CLIENT || !isAcquirer(closer)) {
            threads.remove(closer);
        }
    }

    boolean isAnyAlive() {
        return threads.stream().anyMatch(Thread::isAlive);
    }
}
