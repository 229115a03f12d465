// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests that each argument of the module reaches the daemon, or is obeyed.
// tests/lint/arguments.py reads OPTIONS and the lines that begin with "Effect of".

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { afterEach, test } from "node:test";

import * as rlock from "../../../proto/node/rlock.mjs";
import { DAILY, LONG_MS, isQuiet, waitUntil } from "./stage.mjs";

const DAEMON = process.env.RLOCK_SOCKET;

// Options of a lock, and what they add to the request.
const OPTIONS = [
  [{}, {}],
  [{ ttlMs: 20500 }, { ttl_ms: 20500 }],
  [{ shared: true }, { mode: "shared" }],
  [{ limit: 3 }, { limit: 3 }],
  [{ permits: 2, limit: 3 }, { permits: 2, limit: 3 }],
  [{ atLeastMs: 2 }, { at_least_ms: 2 }],
  [{ maxHoldMs: 600500 }, { max_hold_ms: 600500 }],
  [{ maxHoldMs: Infinity }, { max_hold_ms: null }],
  [{ note: "busy" }, { note: "busy" }],
  [{ autoRefresh: false }, { auto_refresh: false }],
  [{ failFast: true }, { fail_fast: true }],
  [{ wanted: true }, { wanted: true }],
];

// Each acquires a lock and releases it.
const WAYS = {
  lock: async (api, keys, options) => (await api.lock(keys, options)).release(),
  tryLock: async (api, keys, options) => (await api.tryLock(keys, options)).release(),
  withLock: (api, keys, options) => api.withLock(keys, options, () => {}),
};

/** A socket that passes everything on to the daemon, and records each request before that. */
async function openTap() {
  const directory = await mkdtemp(`${tmpdir()}/rlock-`);
  const requests = [];
  const sockets = [];
  const server = createServer((client) => {
    const daemon = connect(DAEMON);
    sockets.push(client, daemon);
    daemon.on("error", () => client.destroy()).pipe(client);
    createInterface({ input: client })
      .on("error", () => daemon.destroy())
      .on("line", (line) => {
        requests.push(JSON.parse(line));
        daemon.write(`${line}\n`);
      });
  });
  await once(server.listen(`${directory}/socket`), "listening");
  return {
    path: `${directory}/socket`,
    idOf: (method) => requests.find((each) => each.method === method).id,
    sent: (method) => requests.filter((each) => each.method === method).map((each) => each.params),
    async close() {
      server.close();
      sockets.forEach((socket) => socket.destroy());
      await rm(directory, { recursive: true });
    },
  };
}

// Effect of Client.constructor(path)
/** Runs the test with the methods of a Client, and with the functions of the module. */
function testBoth(name, body) {
  test(`${name}: a Client`, { timeout: LONG_MS }, async () => {
    const tap = await openTap();
    const client = new rlock.Client(tap.path);
    try {
      await body(client, tap);
    } finally {
      await client.close();
      await tap.close();
    }
  });
  test(`${name}: the module`, { timeout: LONG_MS }, async () => {
    const tap = await openTap();
    process.env.RLOCK_SOCKET = tap.path;
    try {
      await body(rlock, tap);
    } finally {
      process.env.RLOCK_SOCKET = DAEMON;
      await tap.close();
    }
  });
}

afterEach(() => waitUntil(isQuiet));

let nKeys = 0;
const newKey = () => `k${nKeys++}`;

// Effect of Client.lock(keys, options)
// Effect of Client.tryLock(keys, options)
// Effect of Client.withLock(keys, options)
testBoth("keys and options", async (api, tap) => {
  for (const [name, use] of Object.entries(WAYS)) {
    const plain = name === "tryLock" ? { wait_ms: 0 } : {};
    for (const [options, params] of OPTIONS) {
      const key = newKey();
      await use(api, key, options);
      assert.deepEqual(tap.sent("lock").at(-1), { key, ...plain, ...params }, name);
    }
    const keys = [newKey(), newKey()];
    await use(api, keys, {});
    assert.deepEqual(tap.sent("lock").at(-1), { keys, ...plain }, name);
  }
});

// Effect of LockOptions(waitMs)
testBoth("the time to wait", async (api, tap) => {
  for (const use of [WAYS.lock, WAYS.withLock]) {
    const sentFor = async (waitMs) => {
      await use(api, newKey(), { waitMs });
      return tap.sent("lock").at(-1).wait_ms;
    };
    assert.equal(await sentFor(0), 0);
    assert.equal(await sentFor(Infinity), null);
    const sentMs = await sentFor(10 * LONG_MS); // less what has passed
    assert(sentMs > 9 * LONG_MS && sentMs <= 10 * LONG_MS + 1, `${sentMs}`);
  }
});

// Effect of LockOptions(signal)
testBoth("the signal of a lock", async (api, tap) => {
  const reason = new Error("enough");
  for (const use of Object.values(WAYS)) {
    await assert.rejects(use(api, "k", { signal: AbortSignal.abort(reason) }), reason);
  }
  assert.deepEqual(tap.sent("lock"), []);
  for (const use of Object.values(WAYS)) {
    const abort = new AbortController();
    const used = use(api, newKey(), { signal: abort.signal });
    abort.abort(reason);
    await assert.rejects(used, reason);
  }
});

// Effect of Client.withLock(work)
testBoth("the work", async (api) => {
  assert.equal(await api.withLock("k", (held) => held.valid()), true);
  assert.equal(await api.withLock("k", {}, (held) => held.valid()), true);
});

// Effect of Client.runJob(key, options, work)
// Effect of JobOptions(oncePerMs, overdueMs, onSuccess, ttlMs, maxHoldMs, note, signal)
testBoth("a job", async (api, tap) => {
  const job = { once_per_ms: DAILY.oncePerMs };
  const rows = [
    [{}, {}],
    [{ oncePerMs: 604_800_000 }, { job: { once_per_ms: 604_800_000 } }],
    [{ overdueMs: 7500 }, { job: { ...job, overdue_ms: 7500 } }],
    [{ onSuccess: true }, { job: { ...job, on_success: true } }],
    [{ ttlMs: 20500 }, { ttl_ms: 20500 }],
    [{ maxHoldMs: 600500 }, { max_hold_ms: 600500 }],
    [{ note: "busy" }, { note: "busy" }],
  ];
  for (const [options, params] of rows) {
    const key = newKey();
    const beganMs = performance.now();
    assert(await api.runJob(key, { ...DAILY, ...options }, (held) => assert(held.valid())));
    const { wait_ms: waitMs, ...sent } = tap.sent("lock").at(-1);
    delete sent.job.tick; // see test_jobs.mjs
    assert.deepEqual(sent, { key, job, ...params });
    assert(waitMs >= 180_000 - (performance.now() - beganMs) && waitMs <= 180_001, `${waitMs}`);
  }
  const signal = AbortSignal.abort(new Error("enough"));
  await assert.rejects(api.runJob(newKey(), { ...DAILY, signal }, () => {}), signal.reason);
  assert.equal(tap.sent("lock").length, rows.length);
});

// Effect of Lock.refresh(options, ttlMs, note)
// Effect of Lock.rest(atLeastMs)
testBoth("refresh and rest", async (api, tap) => {
  const held = await api.lock([newKey(), newKey()]);
  const lock = tap.idOf("lock");
  const changes = [
    [undefined, {}],
    [{ ttlMs: 40500 }, { ttl_ms: 40500 }],
    [{ note: "" }, { note: "" }],
  ];
  for (const [options, params] of changes) {
    await held.refresh(options);
    assert.deepEqual(tap.sent("refresh").at(-1), { lock, ...params });
  }
  held.rest(2);
  await held.release();
  assert.deepEqual(tap.sent("unlock")[0], { lock, at_least_ms: 2 });
});

// Effect of Client.watch(key, options, signal)
testBoth("watch", async (api, tap) => {
  const reason = new Error("enough");
  const abort = new AbortController();
  const holders = api.watch("leader", { signal: abort.signal });
  assert.equal((await holders.next()).value, null);
  const next = holders.next();
  await waitUntil(() => tap.sent("watch").length === 2);
  abort.abort(reason);
  await assert.rejects(next, reason);
  await assert.rejects(api.watch("leader", { signal: abort.signal }).next(), reason);
  assert.deepEqual(tap.sent("watch").map((params) => params.key), ["leader", "leader"]);
});

// Effect of Client.isHeld(key, options, signal)
testBoth("isHeld", async (api, tap) => {
  const ask = () => Promise.all([api.isHeld("running"), api.isHeld("idle")]);
  assert.deepEqual(await api.withLock("running", ask), [true, false]);
  const reason = new Error("enough");
  await assert.rejects(api.isHeld("idle", { signal: AbortSignal.abort(reason) }), reason);
  assert.deepEqual([tap.sent("watch").length, tap.sent("lock").length], [2, 1]);
});

// Effect of RlockError.constructor(message, code, data)
test("a program can make an error of its own", () => {
  const { message, code, data } = new rlock.RlockError("taken", "held", { key: "k" });
  assert.deepEqual([message, code, data], ["taken", "held", { key: "k" }]);
});

// Effect of Client.call(method, params)
testBoth("call", async (api, tap) => {
  assert.equal((await api.call("inspect", { key: "a", limit: 1 })).key, "a");
  assert.deepEqual(tap.sent("inspect"), [{ key: "a", limit: 1 }]);
});
