// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

/** Lets a test play the other hosts and the faults. Each method takes effect at once. */
export interface Controller {
  /** Lets another program hold the key until makeFree(). Throws if this process holds the key. */
  makeBusy(key: string): void;
  /** Ends the effect of makeBusy() or of `atLeastMs` on the key. */
  makeFree(key: string): void;
  /** Takes the key from its holders, like `rlock force-unlock --now`. Throws if it has none. */
  lose(key: string): void;
  /** Grants no locks, as if Redis were unreachable. A held lock is lost after its ttl. */
  makeUnavailable(): void;
  /** Ends the effect of makeUnavailable(). */
  makeAvailable(): void;
  /** Returns to the real daemon. The double's locks are lost, and its waiting calls fail. */
  disable(): void;
}

/**
 * Makes the functions of "rlock" and all its clients lock within this process, without a daemon.
 * It starts without locks, and disables an earlier double.
 *
 * Its times follow fake timers. The exception is a wait that the double shortens, as for a busy
 * key: that wait fails even if the fake timers stand still. Child processes and worker threads do
 * not share the double, and it does not support watch() and call().
 *
 * It has the daemon's default settings. With `onSuccess`, only a successful run causes skips. In an
 * outage, runJob() fails at once.
 */
export function enable(): Controller;
