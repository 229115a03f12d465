// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the module with many tasks, many clients, and many restarts of the daemon.

import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import { setImmediate, setTimeout } from "node:timers/promises";

import { Client, call, lock, tryLock, withLock } from "../../../proto/node/rlock.mjs";
import { Alone, LONG_MS, isQuiet, makeDice, range, restart, waitUntil } from "./stage.mjs";

const countConnections = async () => (await call("stats")).connections;

afterEach(() => waitUntil(isQuiet));

test("10,000 tasks wait for one key over one connection, and are served in order", async () => {
  const first = await lock("k");
  const connections = await countConnections();
  const served = [];
  const serve = (n) => withLock("k", { waitMs: Infinity }, () => served.push(n));
  const tasks = range(10_000).map(serve);
  await waitUntil(async () => (await call("stats")).claims_waiting === tasks.length);
  assert((await countConnections()) <= connections);
  await withLock("other", (held) => assert(held.valid()));
  assert.deepEqual(served, []);
  await first.release();
  await Promise.all(tasks);
  assert.deepEqual(served, range(tasks.length));
});

test("one program can be 300 readers, or hold 300 permits", async () => {
  for (const options of [{ shared: true }, { limit: 1000 }]) {
    const locks = [];
    for (const _ of range(300)) locks.push(await tryLock("k", options));
    assert(!locks.includes(null));
    await Promise.all(locks.map((held) => held.release()));
  }
});

test("clients that are never closed do not use up connections", async () => {
  const connections = await countConnections();
  const [first, raw] = [new Client(), new Client()];
  await first.call("ping");
  await raw.call("lock", { key: "raw" });
  const held = await new Client().lock("held");
  for (const n of range(100)) await new Client().withLock(`k${n}`, () => {});
  await waitUntil(async () => (await countConnections()) <= connections + 16 + 2);
  await held.release();
  await raw.call("unlock", { key: "raw" });
  await first.withLock("k", () => {});
});

test("tasks are cancelled at random through 100 restarts", async (t) => {
  const warnings = t.mock.method(process, "emitWarning").mock;
  const dice = makeDice(38);
  const places = range(3).map((n) => ({ key: `k${n}`, alone: new Alone(), fence: 0 }));
  const visit = (held, place) =>
    place.alone.visit(async () => {
      assert(held.fences[place.key] > place.fence);
      place.fence = held.fences[place.key];
      await (dice(2) ? setImmediate() : setTimeout(dice(3)));
    });
  let isOver = false;

  async function runTask(client) {
    while (!isOver) {
      const wanted = dice(5) ? [places[dice(3)]] : places;
      const keys = wanted.map(({ key }) => key);
      // Some requests have no timeout, so that a slow machine makes progress, too.
      const signal = dice(20) ? AbortSignal.timeout(dice(40)) : undefined;
      const options = { waitMs: LONG_MS, signal };
      const work = (held) => Promise.all(wanted.map((place) => visit(held, place)));
      await client.withLock(keys, options, work).catch((error) => {
        if (error.name !== "TimeoutError") throw error;
      });
    }
  }

  const clients = range(3).map(() => new Client());
  const tasks = Promise.all(range(30).map((n) => runTask(clients[n % 3])));
  const countVisits = () => places.reduce((sum, { alone }) => sum + alone.nVisits, 0);
  tasks.catch(() => (isOver = true));
  try {
    for (let n = 0; n < 100 && !isOver; n++) {
      const visits = countVisits();
      await waitUntil(() => isOver || countVisits() > visits);
      await restart(n % 10 === 0 ? "end" : "kill");
    }
  } finally {
    isOver = true;
    await tasks;
  }
  await waitUntil(isQuiet); // while the sessions still exist
  await Promise.all(clients.map((client) => client.close()));
  assert.equal(warnings.callCount(), 0);
});
