// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

/**
 * The state of the test double: keys, and the claims that hold them or wait for them.
 *
 * @typedef {Record<string, any>} Json An object of the protocol.
 * @typedef {{ onMessage: (message: Json) => void, onEnd: () => void }} Peer A client's session.
 */

"use strict";

// Fake timers do not replace these. An ES module that esbuild has bundled has no require().
const { clearInterval, setInterval } = process.getBuiltinModule("node:timers");
const { performance } = process.getBuiltinModule("node:perf_hooks");

const TIMER_MAX_MS = 2 ** 31 - 1;
const AWAITED_MAX_MS = 10_000; // how long a test might wait in real time for the loss of a lock

let lastFence = 0;

/** Real fencing tokens are microseconds since 1970, too. A faked Date does not affect them. */
function nextFence() {
  const nowMs = performance.timeOrigin + performance.now();
  lastFence = Math.max(lastFence + 1, Math.floor(nowMs * 1000));
  return lastFence;
}

/** Named timers that can wait for longer than setTimeout(). */
class Timers {
  /** @type {Map<string, () => void>} */
  #cancellers = new Map();

  /** @param {string} name @param {number} delayMs @param {() => void} fire */
  set(name, delayMs, fire, keepsAlive = false) {
    const laterMs = delayMs - TIMER_MAX_MS;
    const next = laterMs > 0 ? () => this.set(name, laterMs, fire) : fire;
    this.cancel(name);
    const timer = setTimeout(next, Math.min(delayMs, TIMER_MAX_MS));
    if (!keepsAlive) timer.unref?.(); // jsdom's timers are numbers
    // A test can switch between real and fake timers in the meantime.
    this.#cancellers.set(name, clearTimeout.bind(undefined, timer));
  }

  /** @param {string} name */
  cancel(name) {
    this.#cancellers.get(name)?.();
  }

  clear() {
    for (const cancel of this.#cancellers.values()) cancel();
    this.#cancellers.clear();
  }
}

/** A `lock` request, from its arrival until its unlock. */
class Claim {
  /**
   *     waiting --> held --> lost
   *
   * @type {"waiting" | "held" | "lost"}
   */
  state = "waiting";
  /** @type {string | undefined} */
  why; // the reason of the loss
  /** @type {Record<string, number>} */
  fences = {};
  sinceMs = Date.now(); // the time of the arrival, and later of the grant
  timers = new Timers();
  /** @type {NodeJS.Timeout | undefined} */
  #interval;

  /** @param {Peer} peer @param {number} id @param {Json} params @param {Key[]} keys */
  constructor(peer, id, params, keys) {
    this.peer = peer;
    this.id = id;
    this.params = params;
    this.keys = keys;
    this.kind = params.limit ? "counted" : params.mode ?? "exclusive";
    this.permits = params.permits ?? 1;
  }

  /** The key for which a waiting claim is queued. It holds the keys before that one. */
  nextKey() {
    return this.keys.find((key) => !key.holders.has(this));
  }

  /**
   * Repeats a check in real time, which also keeps the program from exiting.
   * @param {number} intervalMs @param {() => void} check
   */
  startChecking(intervalMs, check) {
    this.#interval = setInterval(check, intervalMs);
  }

  /**
   * Schedules a step towards the loss. If it comes soon, the program does not exit before it.
   * @param {string} name @param {number} delayMs @param {() => void} fire
   */
  setLossTimer(name, delayMs, fire) {
    this.timers.set(name, delayMs, fire, delayMs <= AWAITED_MAX_MS);
  }

  stopTimers() {
    this.timers.clear();
    clearInterval(this.#interval);
  }
}

class Key {
  /** @type {Set<Claim>} */
  holders = new Set();
  /** @type {Set<Claim>} */
  queue = new Set();
  blockedUntilMs = 0; // by Date.now(); Infinity after makeBusy(), and 0 if the key is not blocked
  timers = new Timers();

  /** @param {string} name */
  constructor(name) {
    this.name = name;
  }

  /**
   * Whether the holders leave room for the claim.
   * @param {Claim} claim
   */
  hasRoomFor(claim) {
    const holders = [...this.holders];
    if (holders.length === 0) return true;
    if (claim.kind === "exclusive" || claim.kind !== holders[0].kind) return false;
    const usedPermits = holders.reduce((sum, holder) => sum + holder.permits, 0);
    return claim.kind === "shared" || usedPermits + claim.permits <= claim.params.limit;
  }
}

module.exports = { Claim, Key, nextFence };
