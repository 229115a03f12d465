// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests what only the test double does. test_double_and_daemon.mjs has the rest.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { Client, RlockError, call, lock, tryLock } from "../../../proto/node/rlock.mjs";
import { isHeld, runJob, watch, withLock } from "../../../proto/node/rlock.mjs";
import { enable } from "../../../proto/node/testing.mjs";
import { LONG_MS, fakeTimers } from "./stage.mjs";

const DAY_MS = 86_400_000;

function enableFor(t) {
  const double = enable();
  t.after(() => double.disable());
  return double;
}

test("isHeld() follows the controller", async (t) => {
  const double = enableFor(t);
  double.makeBusy("busy");
  await Promise.all([lock("held"), lock("lost")]);
  double.lose("lost");
  lock(["a", "busy"], { waitMs: Infinity }).catch(() => {});
  const answers = await Promise.all(["busy", "held", "lost", "a"].map((key) => isHeld(key)));
  assert.deepEqual(answers, [true, true, false, false]);
  double.makeUnavailable();
  assert(await isHeld("held"));
  for (const key of ["busy", "free"]) await assert.rejects(isHeld(key), { code: "unavailable" });
});

test("clients and locks from before enable() work, and return to the daemon", async () => {
  const client = new Client();
  const real = await client.lock("k");
  const double = enable();
  const fake = await client.lock("k");
  assert.equal(await new Client("/nowhere").tryLock("k"), null);
  const failed = assert.rejects(lock("k"), { code: "unavailable", message: /was disabled/ });
  await real.refresh();
  double.disable();
  await failed;
  await assert.rejects(fake.release(), { code: "lost" });
  assert.equal(await client.tryLock("k"), null);
  await real.release();
  await client.close();
});

test("enable() starts afresh, and an earlier controller cannot interfere", async (t) => {
  const first = enable();
  const old = await lock("a");
  first.makeBusy("b");
  first.makeUnavailable();
  enableFor(t);
  first.disable();
  assert.throws(() => first.makeBusy("a"), /has been disabled/);
  assert(old.signal.aborted);
  assert((await new Client("/nowhere").lock(["a", "b"])).fence > old.fence);
});

test("what is not imitated, or cannot happen, is an error", async (t) => {
  const double = enableFor(t);
  const isRefusal = (error) => !(error instanceof RlockError) && /not imitate/.test(error.message);
  await assert.rejects(call("lock", { key: "k" }), isRefusal);
  await assert.rejects(watch("k").next(), isRefusal);
  assert.throws(() => double.lose("k"), /nobody holds it/);
  assert.throws(() => double.makeBusy(["k"]), TypeError);
  await withLock("k", () => assert.throws(() => double.makeBusy("k"), /this process holds it/));
});

test("a wait is short if only the test could let it succeed", { timeout: LONG_MS }, async (t) => {
  fakeTimers(t); // so no wait reaches its limit
  const double = enableFor(t);
  double.makeBusy("busy");
  await withLock("resting", { atLeastMs: DAY_MS }, () => {});
  const held = await lock("held");
  const patient = [lock("held"), lock("busy", { waitMs: Infinity })];
  const timesOut = (key) => assert.rejects(lock(key, { waitMs: 10_000 }), { code: "timeout" });
  await Promise.all(["busy", "resting"].map(timesOut));
  await held.release();
  double.makeFree("busy");
  await Promise.all(patient);
  double.makeUnavailable();
  const behindHolder = lock("held");
  await assert.rejects(lock("k"), { code: "unavailable" });
  double.makeAvailable();
  await (await patient[0]).release();
  await behindHolder;
});

test("fencing tokens grow whatever date a test fakes", async (t) => {
  enableFor(t);
  let last = 0;
  for (const nowMs of [0, Date.UTC(9999, 0), undefined]) {
    t.mock.method(Date, "now", () => nowMs);
    const { fence } = await lock(`at ${nowMs}`);
    t.mock.restoreAll();
    assert(Number.isSafeInteger(fence) && fence > last);
    last = fence;
  }
});

test("a job has a cooldown of half its period", async (t) => {
  const pass = fakeTimers(t);
  enableFor(t);
  const tick = () => runJob("k", { oncePerMs: DAY_MS }, () => {});
  assert.equal(await tick(), true);
  pass(DAY_MS / 2 - 1);
  assert.equal(await tick(), false);
  pass(1);
  assert.equal(await tick(), true);
});

test("fake timers end waits and cooldowns, but no lock that is renewed", async (t) => {
  const pass = fakeTimers(t);
  enableFor(t);
  const held = await lock("k", { atLeastMs: 2 * DAY_MS });
  const waits = [{}, { waitMs: DAY_MS }].map((options) => lock("k", options));
  pass(DAY_MS);
  await Promise.all(waits.map((wait) => assert.rejects(wait, { code: "timeout" })));
  assert(held.valid() && !held.isAtRisk);
  await held.release();
  pass(DAY_MS - 1);
  assert.equal(await tryLock("k"), null);
  pass(1);
  assert(await tryLock("k"));
});

test("real time does not shorten a wait under fake timers", async (t) => {
  const pass = fakeTimers(t);
  enableFor(t);
  const held = await lock("k");
  let realMs = performance.now();
  const slowMachine = t.mock.method(performance, "now", () => (realMs += 5));
  const waiting = lock("k", { waitMs: 60_000 });
  slowMachine.mock.restore();
  pass(59_999);
  await held.release();
  assert((await waiting).valid());
});

test("fake timers end a lock at its limits", async (t) => {
  const pass = fakeTimers(t);
  enableFor(t);
  const manual = await lock("a", { autoRefresh: false });
  const limited = await lock("b", { maxHoldMs: 100 * DAY_MS });
  pass(119_999);
  await manual.refresh({ ttlMs: 500 });
  pass(499);
  assert(manual.valid());
  pass(1);
  assert.equal(manual.signal.reason.data.why, "ttl");
  pass(99 * DAY_MS);
  assert(limited.valid());
  pass(DAY_MS);
  assert(!limited.valid());
  assert(await tryLock("b"));
});

test("fake timers put a lock at risk in an outage, which it survives within its ttl", async (t) => {
  const pass = fakeTimers(t);
  const double = enableFor(t);
  const held = await lock("k");
  double.makeUnavailable();
  pass(119_999);
  assert(held.isAtRisk && held.valid());
  double.makeAvailable();
  pass(DAY_MS);
  assert(!held.isAtRisk && held.valid());
});

test("the program stays alive for a loss that comes soon", () => {
  const program = `
    const { lock } = require("./proto/node");
    const double = require("./proto/node/testing.cjs").enable();
    const loss = ({ signal }) => require("events").once(signal, "abort");
    (async () => {
      await loss(await lock("a", { maxHoldMs: 20 }));
      await loss(await lock("b", { autoRefresh: false, ttlMs: 100 }));
      const held = await lock("c", { ttlMs: 100 });
      double.makeUnavailable();
      await loss(held);
      console.log("done");
    })();`;
  const options = { encoding: "utf8", timeout: LONG_MS };
  assert.equal(execFileSync(process.execPath, ["-e", program], options), "done\n");
});

test("the double opens no file or socket, and a lock alone lets the program exit", () => {
  const program = `
    let report = () => {}; // the loader opens files
    for (const [module, name] of [["fs", "openSync"], ["net", "connect"], ["os", "uptime"]]) {
      const original = require(module)[name];
      require(module)[name] = (...args) => (report(name), original(...args));
    }
    const { lock, withLock } = require("./proto/node");
    const { enable } = require("./proto/node/testing.cjs");
    report = console.log;
    enable();
    (async () => {
      await withLock("a", { atLeastMs: 20 }, () => {});
      await withLock("a", { atLeastMs: ${DAY_MS}, waitMs: Infinity }, () => {});
      console.log((await lock("b", { maxHoldMs: ${DAY_MS} })).valid());
    })();`;
  const options = { encoding: "utf8", timeout: LONG_MS };
  assert.equal(execFileSync(process.execPath, ["-e", program], options), "true\n");
});
