// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the module for Node.js: locks, losses, cancelling, and restarts of the daemon.

import assert from "node:assert/strict";
import { once } from "node:events";
import { afterEach, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Worker } from "node:worker_threads";

import {
  Client,
  RlockError,
  call,
  lock,
  tryLock,
  watch,
  withLock,
} from "../../../proto/node/rlock.mjs";
import {
  Alone,
  FakeDaemon,
  LONG_MS,
  ask,
  isQuiet,
  makeDice,
  range,
  redis,
  restart,
  somebodyWaits,
  waitUntil,
} from "./stage.mjs";

const waitMs = LONG_MS;

afterEach(() => waitUntil(isQuiet));

test("a lock around a function", async () => {
  let held;
  const result = await withLock("k", { waitMs }, async (l) => {
    held = l;
    assert(l.valid());
    assert(!l.signal.aborted);
    assert.equal(await redis("EXISTS", "k"), ":1");
    return 7;
  });
  assert.equal(result, 7);
  assert(!held.valid());
  await waitUntil(async () => (await redis("EXISTS", "k")) === ":0");
  await withLock("k", (l) => assert(l.fence > held.fence));
  await assert.rejects(
    withLock("k", () => assert.fail("of the work")),
    /of the work/,
  );
});

test("who holds it", async () => {
  const abort = new AbortController();
  const holders = watch("k", { signal: abort.signal });
  assert.equal((await holders.next()).value, null);
  const held = await lock("k");
  assert.equal((await holders.next()).value.fence, held.fence);
  await held.refresh({ note: "http://a" });
  assert.equal((await holders.next()).value.note, "http://a");
  await held.release();
  assert.equal((await holders.next()).value, null);
  const end = holders.next();
  abort.abort();
  await assert.rejects(end, { name: "AbortError" });
});

test("others begin to wait", async () => {
  const held = await lock("k", { wanted: true });
  assert(!held.wanted.aborted);
  const next = lock("k", { waitMs });
  await once(held.wanted, "abort");
  assert(held.valid());
  await held.release();
  await (await next).release();
});

test("a lock by hand", async () => {
  const l = await lock("k", { ttlMs: 20_000, note: "reprint", maxHoldMs: Infinity });
  assert.equal((await call("inspect", { key: "k" })).holder.note, "reprint");
  await l.refresh({ ttlMs: 40_000 });
  assert.equal((await call("inspect", { key: "k" })).lease.ttl_ms, 40_000);
  assert(l.valid());
  assert.equal(await tryLock("k"), null);
  for (const waitMs of [20, 0.001]) { // which is over when the daemon hears of it
    await assert.rejects(lock("k", { waitMs }), { code: "timeout" });
  }
  await l[Symbol.asyncDispose]();
  await l.release(); // which is done already
});

test("a refusal names the holder", async () => {
  const l = await lock("k", { note: "nightly" });
  for (const waitMs of [0, 20]) {
    const error = await lock("k", { waitMs }).catch((caught) => caught);
    const { pid, user, host, note } = error.data.holder;
    assert.deepEqual([pid, note], [process.pid, "nightly"]);
    assert(error.message.includes(` (pid ${pid} of ${user} on ${host}); `));
    assert(error.message.endsWith(' [key "k"]'));
  }
  await l.release();
});

test("refused requests", async () => {
  const l = await lock("k");
  await assert.rejects(lock("j", { ttlMs: 10 }), { code: "invalid_params" });
  await assert.rejects(lock("j", { ttl: 10 }), TypeError);
  await assert.rejects(lock(7n), TypeError);
  await assert.rejects(lock("long".repeat(20_000)), { name: "RlockError" });
  await l.refresh();
  assert(l.valid());
  await l.release();
});

test("a text that no request can have fails that call alone", async () => {
  const others = [lock("k"), lock("j")];
  const fileName = Buffer.from("caf\xe9.txt", "latin1").toString("latin1");
  for (const text of ["a\0b", "half an emoji: \ud83d"]) {
    const calls = [
      lock(text),
      lock(["l", text]),
      lock("l", { note: text }),
      call("inspect", { key: text }),
      call("unlock", { keys: ["l", text] }),
      call("inspect", { [text]: 1 }),
      call(text),
    ];
    for (const each of calls) {
      await assert.rejects(each, TypeError);
      await assert.rejects(each, { name: "TypeError", code: "invalid_params" });
    }
  }
  await withLock(["\u{1f600}", fileName, "\\u0000"], (l) => assert(l.valid()));
  for (const l of await Promise.all(others)) await l.release();
});

test("a signal ends isHeld() without a daemon, and its key must be a string", async () => {
  const client = new Client("/nowhere");
  const controller = new AbortController();
  const answer = client.isHeld("k", { signal: controller.signal });
  controller.abort();
  await assert.rejects(answer, { name: "AbortError" });
  await assert.rejects(client.isHeld(["k"]), { name: "TypeError", message: /key/ });
  await client.close();
});

test("an argument that is no such thing is named", async () => {
  const cases = [
    [["k", { waitMs: "1000" }], /waitMs must be a number/],
    [["k", { ttlMs: "20000" }], /ttlMs must be a number/],
    [["k", { waitMs: Number(undefined) }], /waitMs must be a number/],
    [["k", { ttlMs: [1] }], /ttlMs must be a number/],
    [["k", { shared: "false" }], /shared/],
    [["k", 10], /no options: 10/],
    [[[]], /key/],
    [[undefined], /key/],
    [[["k", 7]], /key/],
  ];
  for (const [args, message] of cases) {
    await assert.rejects(lock(...args), { name: "TypeError", message });
  }
  assert.throws(() => new Client(5), /path/); // it would be a port
  await assert.rejects(call("list", { limit: NaN }), /limit/);
  await assert.rejects(call("list", { prefix: Array(20_000).fill(0) }), { name: "RlockError" });
  await withLock("k", { atLeastMs: 0.5, waitMs: null }, async (l) => {
    await assert.rejects(l.refresh({ ttlMs: NaN }), TypeError);
  });
});

test("work that begins after the call is refused", async () => {
  const works = [async function* () {}, function* () {}, undefined, { waitMs: 1 }];
  for (const work of works) await assert.rejects(withLock("k", work), TypeError);
});

test("a new client is served in the order of its calls", async () => {
  for (const i of range(20)) {
    const client = new Client();
    const served = [];
    await Promise.all(
      range(20).map((n) => client.withLock(`k${i}`, { waitMs }, () => served.push(n))),
    );
    assert.deepEqual(served, range(20));
    await client.close();
  }
});

test("many locks with one signal", async () => {
  const warnings = [];
  const note = (warning) => warnings.push(warning.name);
  process.on("warning", note);
  const patience = new AbortController();
  const { signal } = patience;
  const l = await lock("k");
  const refused = { name: "AbortError" };
  const waiting = range(30).map(() => assert.rejects(lock("k", { signal }), refused));
  await waitUntil(somebodyWaits);
  patience.abort();
  await Promise.all(waiting);
  await l.release();
  await setTimeout(1);
  process.off("warning", note);
  assert.deepEqual(warnings, []);
});

test("a lock that is lost stops its holder", async () => {
  const work = async (l) => {
    await call("force_unlock", { key: "k" });
    await assert.rejects(setTimeout(LONG_MS, null, { signal: l.signal }), { name: "AbortError" });
    assert(!l.valid());
    assert.equal(l.signal.reason.data.why, "forced");
    assert(l.atRisk.aborted);
  };
  await assert.rejects(withLock("k", work), { code: "lost" });
});

test("the release of a short lock without autoRefresh reports a loss", async () => {
  for (const [command, why, ...value] of [["DEL", "deleted"], ["SET", "taken", "foreign"]]) {
    const held = await lock(`k/${why}`, { autoRefresh: false });
    await redis(command, `k/${why}`, ...value);
    await assert.rejects(held.release(), { code: "lost", data: { key: `k/${why}`, why } });
  }
});

test("an aborted request leaves nothing behind", async () => {
  const l = await lock("k");
  const patience = new AbortController();
  const waiting = lock("k", { signal: patience.signal });
  await waitUntil(somebodyWaits);
  patience.abort();
  await assert.rejects(waiting, { name: "AbortError" });
  await assert.rejects(lock("k", { signal: patience.signal }), { name: "AbortError" });
  await assert.rejects(lock("k", { signal: AbortSignal.timeout(5) }), { name: "TimeoutError" });
  await l.release();
});

test("a thousand requests at once, of which most time out", async () => {
  const dice = makeDice(1);
  const places = range(3).map(() => new Alone());
  const ends = await Promise.allSettled(
    range(1000).map((i) => {
      const signal = i % 3 === 0 ? undefined : AbortSignal.timeout(dice(300));
      return withLock(`k${(i % 7) % 3}`, { waitMs, signal }, () =>
        places[(i % 7) % 3].visit(() => setTimeout(dice(2))),
      );
    }),
  );
  const faults = ends.filter((end) => end.status === "rejected").map((end) => end.reason.name);
  assert.deepEqual(new Set([...faults, "TimeoutError"]), new Set(["TimeoutError"]));
  assert(places.reduce((n, place) => n + place.nVisits, 0) >= 333);
});

test("the daemon is killed while one holds the lock and another waits", async () => {
  const l = await lock("k");
  const waiting = lock("k", { waitMs });
  await waitUntil(somebodyWaits);
  for (const how of ["kill", "end", "end", "kill"]) {
    await restart(how);
    await l.refresh();
    assert(l.valid());
  }
  await l.release();
  const next = await waiting;
  assert(next.fence > l.fence);
  await next.release();
});

test("a lock that was taken with call() is waited for", async (t) => {
  const client = new Client();
  t.after(() => client.close());
  await client.call("lock", { key: "k" });
  assert.equal(await client.tryLock("k"), null);
  const waiting = client.lock("k", { waitMs });
  await waitUntil(somebodyWaits);
  await client.call("unlock", { key: "k" });
  await (await waiting).release();
});

test("locks that were taken with call() survive a restart", async () => {
  await call("lock", { keys: ["a", "b"] });
  const { fence } = await call("try_lock", { key: "k" });
  await assert.rejects(call("unlock", { key: "k", fence: fence + 1 }), { code: "not_held" });
  await assert.rejects(call("unlock", { key: "k", at_least_ms: -1 }), { code: "invalid_params" });
  await restart();
  await call("ping"); // the session is resumed
  await call("unlock", { keys: ["a", "b"] });
  await call("unlock", { key: "k", fence });
});

test("an unlock with call() that gets no reply is carried out after the restart", async () => {
  await call("lock", { key: "k" });
  await ask("pause");
  const cut = assert.rejects(call("unlock", { key: "k" }), { code: "unavailable" });
  await restart();
  await cut;
  await waitUntil(async () => (await redis("EXISTS", "k")) === ":0");
});

test("locks are given up while the daemon is away", async () => {
  const l = await lock("k");
  const patience = new AbortController();
  const waiting = lock("k", { signal: patience.signal });
  await waitUntil(somebodyWaits);
  await ask("kill");
  const release = l.release();
  patience.abort();
  await assert.rejects(waiting);
  await ask("start");
  await release;
  await waitUntil(isQuiet);
  await waitUntil(async () => (await redis("EXISTS", "k")) === ":0");
});

test("a request that is given up between two connections is unlocked", async (t) => {
  const patience = new AbortController();
  const giveUpLock = (client) => client.lock(["a", "b"], { signal: patience.signal });
  const giveUpCall = (client) => client.call("lock", { keys: ["a", "b"] });
  for (const ask of [giveUpLock, giveUpCall]) {
    const daemon = await FakeDaemon.open(async (method) => {
      if (method === "lock") return undefined;
      if (daemon.requests.length > 1) {
        patience.abort();
        await assert.rejects(asked);
      }
      return { result: FakeDaemon.hello };
    });
    t.after(() => daemon.close());
    const asked = ask(daemon.client);
    asked.catch(() => {});
    const { id } = await daemon.read("lock");
    daemon.socket.destroy();
    assert.deepEqual((await daemon.read("unlock")).params, { lock: id });
    const [hello, , helloAgain, unlock] = daemon.requests;
    assert.deepEqual([helloAgain, unlock.method], [hello, "unlock"]);
  }
});

test("a notification is not taken for a grant whose reply was lost", async (t) => {
  const daemon = await FakeDaemon.open((name) => name !== "lock" && { result: FakeDaemon.hello });
  t.after(() => daemon.close());
  const asked = daemon.client.lock("k");
  const { id } = await daemon.read("lock");
  daemon.notify("renewed", { lock: id, valid_until_ms: 4e15 });
  daemon.say({ id, result: { ...FakeDaemon.grant(LONG_MS), fences: { k: 7 } } });
  assert.equal((await asked).fence, 7);
});

test("the daemon is away for too long", async () => {
  const l = await lock("k", { ttlMs: 300 });
  await ask("kill");
  if (!l.signal.aborted) await once(l.signal, "abort");
  await assert.rejects(l.release(), { code: "lost", data: { key: "k", why: "expired" } });
  await ask("start");
});

test("the daemon is killed again and again under many", async () => {
  const dice = makeDice(2);
  const places = range(3).map(() => new Alone());
  let isOver = false;
  const work = async (i) => {
    while (!isOver) {
      const signal = AbortSignal.timeout(dice(50));
      const visit = (l) => places[i % 3].visit(() => assert(l.valid()));
      await withLock(`k${i % 3}`, { waitMs, signal }, visit).catch((error) => {
        if (error.name !== "TimeoutError") throw error;
      });
    }
  };
  const workers = range(30).map(work);
  for (const _ of range(15)) await restart();
  isOver = true;
  await Promise.all(workers);
});

test("several hold one key", async () => {
  const hold = (options) => lock("k", { waitMs, ...options });
  const readers = await Promise.all(range(3).map(() => hold({ shared: true })));
  assert.equal(await tryLock("k"), null);
  for (const l of readers) await l.release();
  const permits = await Promise.all(range(2).map(() => hold({ limit: 2 })));
  await assert.rejects(lock("k", { limit: 2, waitMs: 0 }), { code: "held" });
  for (const l of permits) await l.release();
  const three = await hold({ limit: 4, permits: 3 });
  await assert.rejects(lock("k", { limit: 4, permits: 2, waitMs: 0 }), { code: "held" });
  await three.release();
});

test("one holds several keys", async () => {
  const l = await lock(["b", "a"]);
  assert.deepEqual(Object.keys(l.fences).sort(), ["a", "b"]);
  assert.equal(l.fence, l.fences.b);
  assert.equal(await tryLock(["b", "c"]), null);
  await restart();
  assert(l.valid());
  await l.release();
  for (const work of [{ atLeastMs: LONG_MS }, {}]) {
    await withLock("k", work, (held) => work.atLeastMs || held.rest(LONG_MS));
    assert.equal(await tryLock("k"), null);
    assert.equal(await redis("DEL", "k"), ":1");
  }
});

test("a rest that begins while the daemon is away", async () => {
  const l = await lock("k");
  l.rest(LONG_MS);
  await ask("kill");
  await l.release();
  await ask("start");
  await waitUntil(async () => (await call("inspect", { key: "k" })).state !== "held");
  assert.equal(await redis("DEL", "k"), ":1");
});

test("a client of its own", async () => {
  const client = new Client();
  const l = await client.lock("k");
  await client.close();
  assert.equal(l.signal.reason.data.why, "closed");
  await assert.rejects(l.release(), { code: "lost" });
  await assert.rejects(l.refresh(), { code: "not_held" });
  await client.withLock("k", () => {});
  await client.close();
});

test("a worker ends with its lock, and the process goes on", async () => {
  const module = new URL("../../../proto/node/rlock.mjs", import.meta.url);
  const work = `import("${module}").then(async ({ lock }) => {
    await lock("k");
    require("node:worker_threads").parentPort.postMessage("held");
  });`;
  const worker = new Worker(work, { eval: true });
  await once(worker, "message");
  await worker.terminate();
  await withLock("k", { waitMs }, () => {});
});

test("a final refusal of hello fails the call at once, with the daemon's message", async (t) => {
  for (const reason of ["invalid_params", "invalid_request"]) {
    const error = { message: "no session", data: { reason } };
    const daemon = await FakeDaemon.open(() => ({ error }));
    t.after(() => daemon.close());
    const message = /refuses the connection: no session \[key "k"\]$/;
    await assert.rejects(daemon.client.lock("k"), { code: "unavailable", message });
    assert.equal(daemon.requests.length, 1, "it has waited for another daemon");
  }
});

test("a final refusal of hello fails a job, and leaves a held lock", async (t) => {
  const greeting = { result: FakeDaemon.hello };
  const replies = { hello: greeting, lock: { result: FakeDaemon.grant(60 * LONG_MS) } };
  const daemon = await FakeDaemon.open((method) => replies[method] ?? { result: {} });
  t.after(() => daemon.close());
  const held = await daemon.client.lock("k");
  replies.hello = { error: { message: "no", data: { reason: "invalid_request" } } };
  daemon.socket.destroy();
  const job = daemon.client.runJob("job", { oncePerMs: 1000 }, assert.fail);
  await assert.rejects(job, /refuses the connection: no/);
  replies.hello = greeting;
  await waitUntil(() => daemon.requests.some(({ params }) => params.had));
  assert(held.valid());
});

test("tryLock hides no error but that somebody has the lock", async () => {
  const reasons = ["timeout", "unavailable", "denied", "limit", "invalid_params"];
  const daemon = await FakeDaemon.open((method) =>
    method === "hello"
      ? { result: FakeDaemon.hello }
      : { error: { code: 1, message: "no", data: { reason: reasons[0] } } },
  );
  for (; reasons.length; reasons.shift()) {
    await assert.rejects(daemon.client.tryLock("k"), { code: reasons[0] });
  }
  reasons.push("held");
  assert.equal(await daemon.client.tryLock("k"), null);
  await daemon.close();
});

test("a signal that outlives its locks does not keep them in memory", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  const { signal } = new AbortController();
  const useOnce = async () => {
    const l = await lock("k", { signal });
    await l.release();
    return new WeakRef(l.signal);
  };
  await useOnce(); // the first one may stay
  const trace = await useOnce();
  await waitUntil(() => {
    collect();
    return trace.deref() === undefined;
  });
  assert(!signal.aborted);
});

test("a lock whose rest is refused is released", async () => {
  for (const atLeastMs of [8 * 86_400_000, -1]) {
    await assert.rejects(withLock("k", (l) => l.rest(atLeastMs)), { code: "invalid_params" });
    assert.notEqual((await call("inspect", { key: "k" })).state, "held");
  }
});

test("a ttl that is refused does not end the lock", async () => {
  await withLock("k", async (l) => {
    for (const ttlMs of [Infinity, 0, -1]) {
      await assert.rejects(l.refresh({ ttlMs }), { code: "invalid_params" });
      assert(l.valid());
    }
  });
});

test("a client that is closed between two connections ends its session", async (t) => {
  const grant = { key: "k", fence: 7, valid_until_ms: 4e15 };
  const results = { hello: FakeDaemon.hello, lock: grant, bye: "bye" };
  const daemon = await FakeDaemon.open((method) => results[method] && { result: results[method] });
  t.after(() => daemon.close());
  await daemon.client.lock("k");
  const cut = daemon.client.call("doctor");
  await daemon.read("doctor");
  daemon.socket.destroy();
  await assert.rejects(cut, { code: "unavailable" });
  await daemon.client.close();
  await daemon.read("bye");
});

test("an aborted watch is withdrawn", async (t) => {
  const daemon = await FakeDaemon.open((name) => name !== "watch" && { result: FakeDaemon.hello });
  t.after(() => daemon.close());
  const patience = new AbortController();
  const next = daemon.client.watch("k", { signal: patience.signal }).next();
  const { id } = await daemon.read("watch");
  patience.abort();
  await assert.rejects(next, { name: "AbortError" });
  assert.deepEqual((await daemon.read("unlock")).params, { lock: id });
});

test("a wait can be longer than the longest timer", async (t) => {
  const client = new Client();
  t.after(() => client.close());
  const l = await lock("k");
  const timers = t.mock.method(globalThis, "setTimeout").mock;
  const waiting = client.lock("k", { waitMs: 60 * 86_400_000 });
  await waitUntil(somebodyWaits);
  assert(timers.callCount() > 0);
  for (const { arguments: [, ms] } of timers.calls) assert(ms < 2 ** 31);
  timers.restore();
  await l.release();
  await (await waiting).release();
});

test("all locks share one timer, and make their signals on first use", async (t) => {
  await call("ping");
  const timers = t.mock.method(globalThis, "setTimeout").mock;
  const { AbortController: Original } = globalThis;
  let controllers = 0;
  globalThis.AbortController = class extends Original {
    number = ++controllers;
  };
  t.after(() => (globalThis.AbortController = Original));
  const locks = await Promise.all(range(100).map((n) => lock(`k${n}`)));
  assert(timers.callCount() < 10);
  assert.equal(controllers, 0);
  await call("force_unlock", { key: "k0" });
  await waitUntil(() => !locks[0].valid());
  assert.equal(locks[0].signal.reason.data.why, "forced");
  assert.equal(locks[0].signal, locks[0].signal);
  await Promise.allSettled(locks.map((l) => l.release()));
});

test("an invalid argument is a TypeError, and no RlockError", async () => {
  for (const args of [[[]], [7], ["k", { ttlMs: "20000" }], ["a\0b"], ["k", { ttl: 1 }]]) {
    const error = await lock(...args).catch((caught) => caught);
    assert(error instanceof TypeError && !(error instanceof RlockError));
    assert.deepEqual([error.name, error.code], ["TypeError", "invalid_params"]);
  }
});

test("a refused caller cannot release the lock of another caller of its client", async () => {
  const held = await lock("k");
  for (const options of [{ waitMs: 0 }, { waitMs: 1 }, { signal: AbortSignal.timeout(1) }]) {
    await assert.rejects(withLock("k", options, assert.fail));
  }
  await held.refresh();
  await held.release();
});

test("a lock stays when the program drops it and its client", async () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  const acquire = async (client) => [new WeakRef(client), new WeakRef(await client.lock("k"))];
  const [client, held] = await acquire(new Client());
  await waitUntil(() => {
    collect();
    return client.deref() === undefined;
  });
  assert.equal(await tryLock("k"), null);
  await held.deref().release();
});
