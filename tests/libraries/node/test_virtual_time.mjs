// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests what happens after a ttl has passed. The module's clocks and timers stand still until a
// test advances them, and the daemon's clock jumps ahead.

import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { call } from "../../../proto/node/rlock.mjs";
import { FakeDaemon, aborted, isQuiet, range, waitUntil } from "./stage.mjs";
import {
  askSync,
  blockEventLoop,
  nowMs,
  openClient,
  passHere,
  runUntil,
  stopClocks,
} from "./virtual_time.mjs";

const ttlMs = 60_000;

stopClocks();
afterEach(() => waitUntil(isQuiet));

test("a lock outlives an event loop that is blocked for its ttl", async (t) => {
  await openClient(t).withLock("k", { ttlMs }, async (held) => {
    blockEventLoop(2 * ttlMs);
    assert(!held.valid());
    await held.refresh();
    assert(held.valid());
  });
});

test("locks outlive a blocked event loop whose socket is full", async (t) => {
  const client = openClient(t);
  // With such keys, the first round of renewals fills the socket.
  const keys = range(600).map((n) => `${n}`.padEnd(500, "."));
  const locks = await Promise.all(keys.map((key) => client.lock(key, { ttlMs })));
  blockEventLoop(2 * ttlMs);
  assert(!locks.some((held) => held.valid()));
  await runUntil(() => locks.every((held) => held.valid() || held.signal.aborted));
  assert.equal(locks.filter((held) => held.signal.aborted).length, 0);
  await Promise.all(locks.map((held) => held.release()));
});

test("after each pause the daemon is asked, until it stays silent", async (t) => {
  const daemon = await FakeDaemon.open((method) => {
    if (method !== "lock") return { result: FakeDaemon.hello };
    return !daemon.hangs && { result: { ttl_ms: ttlMs, valid_until_ms: nowMs + ttlMs } };
  });
  t.after(() => daemon.close());
  const held = await daemon.client.lock("k");
  for (const _ of range(2)) {
    passHere(2 * ttlMs);
    await waitUntil(() => held.valid() || held.signal.aborted);
    assert(!held.signal.aborted);
  }
  assert(daemon.requests.at(-1).params.had);
  daemon.hangs = true;
  for (const _ of range(2)) {
    assert(!held.signal.aborted);
    passHere(2 * ttlMs);
    await setImmediate();
  }
  assert.equal(held.signal.reason?.data.why, "expired");
});

test("a holder is warned of a daemon that hangs, until it is back", async (t) => {
  const held = await openClient(t).lock("k", { ttlMs: 5 * ttlMs });
  const warning = held.atRisk;
  askSync("pause");
  for (const ms of [3.5 * ttlMs, 1000]) { // the daemon gets a second after a late timer
    passHere(ms);
    await setImmediate();
  }
  const wasInTime = warning.aborted && held.isAtRisk && held.valid();
  askSync("continue");
  assert(wasInTime);
  askSync(`pass ${2 * ttlMs}`); // until the renewal
  await waitUntil(() => !held.isAtRisk);
  assert(!held.atRisk.aborted);
  await held.release();
});

test("the other keys of an expired lock are released", async (t) => {
  const stateOf = async (key) => (await call("inspect", { key })).state;
  const held = await openClient(t).lock(["a", "b"], { ttlMs });
  await call("force_unlock", { key: "a" });
  await aborted(held.signal);
  blockEventLoop(2 * ttlMs);
  assert.deepEqual([await stateOf("a"), await stateOf("b")], ["free", "held"]);
  await assert.rejects(held.release(), { code: "lost" });
  assert.notEqual(await stateOf("b"), "held");
});

test("a lock is safe again, and valid for as long as the daemon says", async (t) => {
  const grant = { ttl_ms: ttlMs, valid_until_ms: nowMs + ttlMs };
  const results = { hello: FakeDaemon.hello, lock: grant, unlock: {}, bye: {} };
  const daemon = await FakeDaemon.open((method) => results[method] && { result: results[method] });
  t.after(() => daemon.close());
  const l = await daemon.client.lock(["a", "b"]);
  const { id } = await daemon.read("lock");
  delete results.lock;
  for (const method of ["renewed", "safe"]) {
    daemon.notify("at_risk", { lock: id });
    await waitUntil(() => l.isAtRisk);
    assert(l.atRisk.aborted);
    daemon.notify(method, { lock: id, valid_until_ms: 4e15 });
    await waitUntil(() => !l.isAtRisk);
    assert(l.valid());
  }
  daemon.notify("at_risk", { lock: id });
  daemon.notify("renewed", { lock: id, valid_until_ms: 1 }); // of "b", while "a" is still at risk
  await waitUntil(() => !l.valid());
  assert(l.isAtRisk);
  await l.release();
});
