// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock;

import java.util.function.Supplier;

/**
 * Runs actions one at a time, and only in platform threads; {@link Deputy} has the reason. The
 * library's own threads can also synchronize on the mutex directly, which needs no memory.
 */
final class Mutex {
    void run(Runnable action) {
        get(() -> {
            action.run();
            return null;
        });
    }

    <T> T get(Supplier<T> action) {
        return Deputy.get(() -> {
            synchronized (this) {
                return action.get();
            }
        });
    }
}
