// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors
/*
 * node-redlock on ioredis, or the module of rlockd, with their defaults: clients in one process,
 * each with a connection of its own, that lock and unlock as fast as they can.
 *
 *     node peer.cjs node-redlock|node one|own|new SOCKET CLIENTS MS
 *
 * Prints grants per second, grants per second to another client than the one before, and the
 * longest wait in ms, as contend.c does.
 */
const [who, keys, path, n, ms] = process.argv.slice(2);
const start = performance.now() + 500, end = start + Number(ms);
let grants = 0, handovers = 0, last = -1, longest = 0, newKeys = 0;

/** Returns a function that locks a key. The lock has a method release() or unlock(). */
async function open() {
  if (who === "node") {
    const { Client } = await import("../../proto/node/rlock.mjs");
    const client = new Client(path);
    return (key) => client.lock(key);
  }
  const redlock = require("redlock");
  const Redlock = redlock.default ?? redlock; // of version 5, or 4
  const Redis = require("ioredis");
  const locks = new Redlock([new Redis(path)], { retryCount: -1 });
  return (key) => locks.acquire([key], 30000);
}

async function work(self) {
  const key = keys === "one" ? "peer" : `peer.${self}`;
  const take = await open();
  for (let asked; (asked = performance.now()) < end;) {
    const lock = await take(keys === "new" ? `order/${process.pid}.${newKeys++}` : key);
    if (asked >= start && performance.now() < end) {
      grants++;
      handovers += last !== self;
      last = self;
      longest = Math.max(longest, performance.now() - asked);
    }
    await (lock.release ?? lock.unlock).call(lock);
  }
}

Promise.all(Array.from({ length: Number(n) }, (_, i) => work(i))).then(() => {
  console.log((grants * 1000 / ms).toFixed(0), (handovers * 1000 / ms).toFixed(0),
    longest.toFixed(2));
  process.exit(0);
});
