// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Runs the same tests against the test double and the real daemon, so that they cannot drift apart.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { renameSync } from "node:fs";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { inspect } from "node:util";

import {
  Client,
  RlockError,
  call,
  lock,
  runJob,
  tryLock,
  withLock,
} from "../../../proto/node/rlock.mjs";
import { enable } from "../../../proto/node/testing.mjs";
import {
  DAILY,
  LONG_MS,
  aborted,
  failureOf,
  fakeTimers,
  isQuiet,
  makeDice,
  range,
  redis,
  waitUntil,
} from "./stage.mjs";

const REDIS_SOCKET = process.env.REDIS_SOCKET;

/** Keeps the daemon from connecting to Redis, or lets it connect again. */
function moveRedisSocket(path) {
  renameSync(process.env.REDIS_SOCKET, path);
  process.env.REDIS_SOCKET = path;
}

const reachesRedis = () => call("inspect", { key: "unused" }).then(Boolean, () => false);

const otherProgram = new Client();
const busyKeys = new Set();

// The controller, by real means.
const daemon = {
  async makeBusy(key) {
    await otherProgram.call("lock", { key });
    busyKeys.add(key);
  },
  async makeFree(key) {
    await otherProgram.close();
    // A busy key might already have its next holder, so only a cooldown is deleted.
    if (!busyKeys.delete(key)) {
      await redis("DEL", key);
    }
  },
  async lose(key) {
    const { holders } = await call("inspect", { key, limit: 10 });
    await otherProgram.call("force_unlock", { key, now: true });
    for (const { fence } of holders) {
      await waitUntil(() => call("refresh", { key, fence }).then(() => false, Boolean));
    }
  },
  async makeUnavailable() {
    moveRedisSocket(`${REDIS_SOCKET}~`);
    await redis("CLIENT", "KILL", "TYPE", "normal");
    await waitUntil(async () => !(await reachesRedis()));
  },
  async makeAvailable() {
    moveRedisSocket(REDIS_SOCKET);
    await waitUntil(reachesRedis);
  },
};

let keyCount = 0;

/** The body gets the controller, and three unused keys in the order of their bytes. */
function testBoth(name, body) {
  const newKeys = () => ["a", "b", "c"].map((letter) => `${letter}${keyCount++}`);
  test(`${name}: the double`, { timeout: LONG_MS }, async (t) => {
    const double = enable();
    t.after(() => double.disable());
    await body(double, ...newKeys());
  });
  test(`${name}: the daemon`, { timeout: LONG_MS }, async () => {
    await body(daemon, ...newKeys());
    await waitUntil(isQuiet);
  });
}

async function isFree(key, options) {
  const held = await tryLock(key, options);
  await held?.release();
  return held !== null;
}

test("the double has the daemon's default ttl and wait", async (t) => {
  const { defaults } = await call("hello");
  const double = enable();
  t.after(() => double.disable());
  const pass = fakeTimers(t);
  const endsAfter = async (ms, hasEnded) => {
    await setImmediate(pass(ms - 1));
    assert(!hasEnded());
    await setImmediate(pass(1));
    assert(hasEnded());
  };

  const held = await lock("k");
  let failure;
  lock("k").catch((error) => (failure = error));
  await endsAfter(defaults.wait_ms, () => failure?.code === "timeout");
  double.makeUnavailable();
  await endsAfter(defaults.ttl_ms, () => held.signal.aborted);
});

testBoth("an exclusive lock excludes all clients", async (_, key) => {
  const other = new Client();
  const held = await lock(key, { note: "mine" });
  assert(held.valid() && !held.isAtRisk && !held.signal.aborted);
  assert.deepEqual(held.fences, { [key]: held.fence });
  assert.equal(await other.tryLock(key), null);
  assert(!(await isFree(key, { shared: true })) && !(await isFree(key, { limit: 2 })));
  await held.refresh({ note: "still mine", ttlMs: 20_000 });
  for (const [waitMs, code] of [[0, "held"], [5, "timeout"]]) {
    const error = await other.lock(key, { waitMs }).catch((error) => error);
    assert(error instanceof RlockError);
    const { fence, note, pid } = error.data.holder;
    assert.deepEqual([error.code, error.data.key], [code, key]);
    assert.deepEqual([fence, note, pid], [held.fence, "still mine", process.pid]);
  }
  await held.release();
  await held.release();
  assert(!held.valid() && !held.signal.aborted);
  await assert.rejects(held.refresh(), { code: "not_held" });
  assert(await other.withLock(key, (next) => next.fence > held.fence));
  await other.close();
});

testBoth("each failure names its key and its caller", async (controller, busy, key) => {
  await controller.makeBusy(busy);
  const lose = () => controller.lose(key);
  const throwAtLoss = async ({ signal }) => {
    await lose();
    await aborted(signal);
    signal.throwIfAborted();
  };
  const after = (prepare, method) => async () => {
    const held = await lock(key);
    await prepare(held);
    try {
      await held[method]();
    } finally {
      await held.release().catch(() => {});
    }
  };
  const cases = [
    [busy, "held", () => lock(busy, { waitMs: 0 })],
    [busy, "timeout", () => lock(busy, { waitMs: 5 })],
    [busy, "timeout", () => withLock(busy, { waitMs: 5 }, assert.fail)],
    [key, "invalid_params", () => tryLock(key, { ttlMs: 1 })],
    [key, "invalid_params", after((held) => held.rest(1e12), "release")],
    [key, "not_held", after((held) => held.release(), "refresh")],
    [key, "not_held", after(lose, "refresh")],
    [key, "lost", after(lose, "release")],
    [key, "lost", after(lose, Symbol.asyncDispose)],
    [key, "lost", () => withLock(key, lose)],
    [key, "lost", () => withLock(key, throwAtLoss)],
  ];
  for (const [name, code, action] of cases) {
    const error = await failureOf(action);
    assert.deepEqual([error.code, error.data.key], [code, name]);
    assert.match(error.message, new RegExp(`^[^[]+ \\[key "${name}"\\]$`));
  }
  await controller.makeFree(busy);
});

testBoth("the loss of one of several keys names that key in its data", async (controller, a, b) => {
  const held = await lock([a, b]);
  await controller.lose(b);
  await aborted(held.signal);
  const { reason } = held.signal;
  assert.equal(reason.message, `the lock was lost: forced [keys "${a}", "${b}"]`);
  assert.equal(reason.data.key, b);
  assert.equal(await failureOf(() => held.release()), reason);
});

testBoth("a lock prints its keys and its state", async (controller, a, b) => {
  const assertPrints = (held, text) => {
    assert.deepEqual([String(held), inspect(held), inspect([held], { breakLength: Infinity })], [
      text,
      text,
      `[ ${text} ]`,
    ]);
  };
  const one = await lock(a);
  assertPrints(one, `Lock(key "${a}", held, fencing token ${one.fence})`);
  assert.doesNotThrow(() => inspect(new Proxy(one, {})) + Object.getPrototypeOf(one));
  const released = one.release();
  assertPrints(one, `Lock(key "${a}", releasing)`);
  await released;
  assertPrints(one, `Lock(key "${a}", released)`);
  const two = await lock([b, a]);
  assertPrints(two, `Lock(keys "${b}", "${a}", held, fencing token ${two.fence})`);
  await controller.lose(a);
  await aborted(two.signal);
  assertPrints(two, `Lock(keys "${b}", "${a}", lost: forced)`);
  await assert.rejects(two.release());
  assertPrints(two, `Lock(keys "${b}", "${a}", lost: forced)`);
});

const NESTED = /; this process itself holds the key, which a nested lock would explain/;

testBoth("the failure of a nested lock names that cause", async (_, a, b) => {
  const other = new Client();
  const cases = [
    [a, {}, "timeout", () => withLock(a, { waitMs: 5 }, assert.fail)],
    [a, { maxHoldMs: LONG_MS }, "held", () => lock(a, { waitMs: 0 })],
    [a, { shared: true }, "timeout", () => lock(a, { waitMs: 5 })],
    [a, { limit: 1 }, "timeout", () => lock(a, { limit: 1, waitMs: 5 })],
    [[a, b], {}, "timeout", () => other.lock(b, { waitMs: 5 })],
    [b, {}, "timeout", () => lock([a, b], { waitMs: 5 })],
  ];
  for (const [keys, options, code, inner] of cases) {
    await assert.rejects(withLock(keys, options, inner), { code, message: NESTED });
  }
  await other.close();
});

testBoth("a nested lock is not suspected where it explains nothing", async (controller, a, b) => {
  const assertUnsuspected = (promise) =>
    assert.rejects(promise, ({ code, message }) => code === "held" && !NESTED.test(message));
  // The holder was granted after the call had begun.
  const [first, second] = [lock(a), lock(a, { waitMs: 0 })];
  await assertUnsuspected(second);
  await (await first).release();
  // The process has released the key, has lost it, or holds only another key.
  const lost = await lock(b);
  await controller.lose(b);
  await aborted(lost.signal);
  await controller.makeBusy(b);
  await assertUnsuspected(lock(b, { waitMs: 0 }));
  await assert.rejects(lost.release());
  await controller.makeBusy(a);
  await withLock("another", () => assertUnsuspected(lock(a, { waitMs: 0 })));
  await controller.makeFree(a);
  await controller.makeFree(b);
});

testBoth("waiting calls are served in order, with growing fencing tokens", async (_, key) => {
  const grants = [];
  const visit = (i) => withLock(key, ({ fence }) => grants.push({ i, fence }));
  await Promise.all(range(10).map(visit));
  assert.deepEqual(grants.map(({ i }) => i), range(10));
  assert(grants.slice(1).every(({ fence }, i) => fence > grants[i].fence));
});

testBoth("shared locks wait behind an exclusive one, until that gives up", async (_, key) => {
  const readers = [await lock(key, { shared: true }), await lock(key, { shared: true })];
  const abort = new AbortController();
  const writer = lock(key, { signal: abort.signal });
  assert(!(await isFree(key, { shared: true })));
  await assert.rejects(lock(key, { shared: true, waitMs: 5 }), { code: "timeout" });
  const late = lock(key, { shared: true });
  abort.abort();
  await assert.rejects(writer, { name: "AbortError" });
  for (const reader of [await late, ...readers]) await reader.release();
  assert(await isFree(key));
});

testBoth("a semaphore counts permits, and a large request is not overtaken", async (_, key) => {
  const two = await lock(key, { limit: 3, permits: 2 });
  assert(await isFree(key, { limit: 3 }));
  assert(!(await isFree(key, { limit: 2 })) && !(await isFree(key, { shared: true })));
  const large = lock(key, { limit: 3, permits: 2 });
  await assert.rejects(lock(key, { limit: 3, waitMs: 5 }), { code: "timeout" });
  await two.release();
  await (await large).release();
});

testBoth("several keys are acquired in order, all or none", async (_, a, b, c) => {
  const blocker = await lock(b);
  await assert.rejects(lock([c, b, a], { waitMs: 0 }), (error) => error.data.key === b);
  assert(await isFree(a));
  const all = lock([c, b, a]);
  assert(!(await isFree(a)) && (await isFree(c)));
  await blocker.release();
  const held = await all;
  assert.deepEqual(Object.keys(held.fences).sort(), [a, b, c]);
  assert.equal(held.fence, held.fences[c]);
  await held.release();
  await Promise.all(range(6).map((i) => withLock(i % 2 ? [a, b] : [b, a], () => {})));
});

testBoth("a lock that is granted while its signal aborts is released", async (_, key) => {
  const abort = new AbortController();
  const asked = lock(key, { signal: abort.signal });
  abort.abort();
  await assert.rejects(asked, { name: "AbortError" });
  await withLock(key, () => {});
});

testBoth("a cooldown keeps a key locked", async (service, a, b, c) => {
  await withLock(a, { atLeastMs: LONG_MS }, (held) => held.rest(1));
  await withLock(b, (held) => held.rest(LONG_MS));
  for (const key of [a, b]) {
    await assert.rejects(lock(key, { waitMs: 5 }), { code: "timeout" });
    await service.makeFree(key);
    await withLock(key, () => {});
  }
  const beganMs = Date.now();
  await withLock(c, { atLeastMs: 50 }, () => {});
  await withLock(c, () => assert(Date.now() - beganMs >= 45));
});

testBoth("rest() does nothing to a shared lock, and a refused time releases", async (_, key) => {
  await withLock(key, { shared: true }, (held) => held.rest(LONG_MS));
  assert(await isFree(key));
  await assert.rejects(withLock(key, (held) => held.rest(1e12)), { code: "invalid_params" });
  await withLock(key, () => {});
});

testBoth("a busy key is refused until it is free", async (service, key) => {
  await service.makeBusy(key);
  assert(!(await isFree(key)) && !(await isFree(key, { shared: true })));
  for (const [waitMs, code, cause] of [[0, "held"], [5, "timeout", "held"]]) {
    const error = await lock(key, { waitMs }).catch((error) => error);
    assert.deepEqual([error.code, error.data.key, error.data.cause], [code, key, cause]);
    assert(["host", "user", "pid", "held_ms"].every((name) => name in error.data.holder));
  }
  const waiting = lock(key, { waitMs: Infinity });
  await service.makeFree(key);
  await (await waiting).release();
});

testBoth("a lost lock reports it, and the next holder has a larger token", async (service, key) => {
  const lost = { name: "RlockError", code: "lost", data: { key, why: "forced" } };
  const held = await lock(key, { atLeastMs: LONG_MS });
  const { signal, atRisk } = held;
  const waiting = lock(key);
  await service.lose(key);
  assert(signal.aborted && atRisk.aborted && held.isAtRisk && !held.valid());
  assert.throws(() => signal.throwIfAborted(), lost);
  await assert.rejects(held.refresh(), { code: "not_held", data: { key, why: "forced" } });
  const next = await waiting;
  assert(next.fence > held.fence);
  await assert.rejects(held.release(), lost);
  assert(next.valid());
  await next.release();
  await assert.rejects(withLock(key, () => service.lose(key)), lost);
});

testBoth("all holders of a shared key lose it", async (service, key) => {
  const readers = [await lock(key, { shared: true }), await lock(key, { shared: true })];
  await service.lose(key);
  for (const reader of readers) await assert.rejects(reader.release(), { code: "lost" });
});

testBoth("after the loss of one key, the others stay until the release", async (service, a, b) => {
  const held = await lock([a, b]);
  await service.lose(a);
  assert(held.signal.aborted && !(await isFree(b)));
  await assert.rejects(held.release(), { code: "lost" });
  await withLock([a, b], () => {});
});

testBoth("a lock ends at maxHoldMs, or without a refresh", async (_, key) => {
  const limited = await lock(key, { maxHoldMs: 5 });
  await aborted(limited.signal);
  assert(!(await isFree(key)));
  await assert.rejects(limited.release(), { code: "lost", data: { key, why: "max_hold" } });
  const manual = await lock(key, { autoRefresh: false, ttlMs: 300 });
  await withLock(key, () => aborted(manual.signal));
  await assert.rejects(manual.release(), { code: "lost" });
});

testBoth("a holder learns that others wait, but not that they try", async (_, key) => {
  const held = await lock(key, { wanted: true });
  assert(!(await isFree(key)) && !held.wanted.aborted);
  const second = lock(key, { wanted: true });
  const third = lock(key);
  await aborted(held.wanted);
  await held.release();
  await aborted((await second).wanted);
  await (await second).release();
  await (await third).release();
});

testBoth("close() ends a client's locks and waits, and applies rest()", async (service, a, b) => {
  const client = new Client();
  const held = await client.lock(a);
  (await client.lock(b)).rest(LONG_MS);
  const failed = assert.rejects(client.lock(a, { atLeastMs: LONG_MS }), { code: "unavailable" });
  await client.close();
  await failed;
  await assert.rejects(held.release(), { code: "lost", data: { key: a, why: "closed" } });
  assert(!(await isFree(b)));
  await service.makeFree(b);
  await client.withLock(a, () => {});
  await client.close();
});

// Each of these runs `work` under the lock of a key.
const BLOCKS = {
  "withLock()": (client, key, work) => client.withLock(key, work),
  "runJob()": (client, key, work) => client.runJob(key, { ...DAILY, onSuccess: true }, work),
  "a disposal": async (client, key, work) => {
    const stack = new globalThis.AsyncDisposableStack();
    const held = stack.use(await client.lock(key));
    await work(held).finally(() => stack.disposeAsync());
  },
};

for (const [name, run] of Object.entries(BLOCKS)) {
  testBoth(`close() leaves the lock of ${name} to its work`, async (_, key, bare) => {
    const client = new Client();
    await client.lock(bare);
    const running = run(client, key, async (held) => {
      const waits = [key, bare].map((each) => client.lock(each, { atLeastMs: LONG_MS }));
      const failed = waits.map((wait) => assert.rejects(wait, { code: "unavailable" }));
      const refreshed = held.refresh();
      await client.close();
      await Promise.all([...failed, refreshed, client.close()]);
      assert(!(await isFree(key)) && (await isFree(bare)));
      await held.refresh();
      assert(held.valid() && held.atRisk.aborted);
      held.signal.throwIfAborted();
    });
    await assert.rejects(running, { code: "lost", message: /closed/ });
    assert(await isFree(key));
  });
}

testBoth("each work of a closed client ends its own lock", async (service, a, b) => {
  const client = new Client();
  const result = await client.withLock(a, async (outer) => {
    await client.withLock(b, async (inner) => {
      await client.close();
      inner.rest(LONG_MS);
    });
    assert(outer.valid() && !(await isFree(a)));
    return "done";
  });
  assert.equal(result, "done");
  assert((await isFree(a)) && !(await isFree(b)));
  await service.makeFree(b);
});

testBoth("a loss after close() is reported", async (service, a, b) => {
  const client = new Client();
  const running = client.withLock([a, b], async () => {
    await client.close();
    await service.lose(a);
    assert(!(await isFree(b)));
  });
  await assert.rejects(running, { code: "lost", data: { key: a, why: "forced" } });
});

testBoth("a generator is refused, and its lock is released", async (_, key) => {
  for (const generate of [function* () {}, async function* () {}]) {
    const works = [generate, generate.bind(null), () => generate(), async () => generate()];
    for (const work of works) {
      const refusal = { name: "TypeError", message: /generator.*after the release/ };
      await assert.rejects(withLock(key, work), refusal);
      await assert.rejects(runJob(key, { ...DAILY, onSuccess: true }, work), refusal);
      assert(await isFree(key));
    }
  }
  const report = { [Symbol.toStringTag]: "ReportGenerator" };
  assert.equal(await withLock(key, () => report), report);
});

/** Keeps this process from reading the daemon's grant. The double grants a free key at once. */
function blockUntilHeld(service, key) {
  if (service !== daemon) return;
  const program = `
    import { isHeld } from "./proto/node/rlock.mjs";
    while (!(await isHeld("${key}")));`;
  execFileSync(process.execPath, ["--input-type=module", "-e", program], { timeout: LONG_MS });
}

const COOLDOWNS = {
  "lock()": (client, key, signal) => client.lock(key, { atLeastMs: LONG_MS, signal }),
  "runJob()": (client, key, signal) => client.runJob(key, { ...DAILY, signal }, assert.fail),
};

for (const [name, request] of Object.entries(COOLDOWNS)) {
  testBoth(`a grant that ${name} has not returned leaves no cooldown`, async (service, a, b) => {
    const [client, abort] = [new Client(), new AbortController()];
    await client.isHeld(a);
    const aborting = assert.rejects(request(client, a, abort.signal), { name: "AbortError" });
    const closing = assert.rejects(request(client, b), { code: "unavailable" });
    for (const key of [a, b]) blockUntilHeld(service, key);
    abort.abort();
    await Promise.all([client.close(), aborting, closing]);
    for (const key of [a, b]) await withLock(key, { waitMs: LONG_MS / 4 }, () => {});
  });
}

testBoth("in an outage, new locks fail or wait, and held ones stay", async (service, a, b, c) => {
  const [kept, released] = [await lock(a), await lock(c)];
  await service.makeUnavailable();
  const unavailable = (error) => error.code === "unavailable" && Boolean(error.data.last_error);
  await assert.rejects(tryLock(b), unavailable);
  await assert.rejects(lock(b, { waitMs: 5 }), unavailable);
  await assert.rejects(lock(b, { failFast: true, waitMs: Infinity }), unavailable);
  await assert.rejects(lock(a, { failFast: true, waitMs: 5 }), { code: "timeout" });
  await assert.rejects(kept.refresh(), unavailable);
  assert(kept.valid() && !(await isFree(a)));
  await released.release();
  const waiting = lock(b, { waitMs: Infinity });
  await service.makeAvailable();
  await (await waiting).release();
  await kept.release();
});

testBoth("a lock is lost in an outage that lasts for its ttl", async (service, key) => {
  const held = await lock(key, { ttlMs: 300 });
  await service.makeUnavailable();
  await aborted(held.signal);
  await service.makeAvailable();
  await assert.rejects(held.release(), { code: "lost", data: { key, why: "expired" } });
  await withLock(key, () => {});
});

test("the mock timers of node:test do not affect a real lock", async (t) => {
  const client = new Client();
  t.after(() => client.close());
  t.mock.timers.enable();
  await client.withLock("timers", (held) => assert(held.valid()));
});

// --- the two are compared directly ---------------------------------------------------------------

async function compare(observe) {
  const real = await observe();
  const double = enable();
  try {
    assert.deepEqual(await observe(), real);
  } finally {
    double.disable();
  }
}

const outcomeOf = (promise) => promise.then(() => "ok", ({ code, message }) => [code, message]);

test("both accept the same arguments, and refuse the others in the same words", async () => {
  const bounds = { ttlMs: 864e5, waitMs: 31536e7, maxHoldMs: 31536e7, limit: 1e6 };
  const options = [
    ...Object.entries(bounds).flatMap(([name, max]) =>
      [0, max, max + 1, Infinity, null].map((value) => ({ [name]: value })),
    ),
    ...[-1, 0, 6048e5 + 1, Infinity].map((atLeastMs) => ({ atLeastMs })),
    ...[0, 1.5, 2, 3, "2"].map((permits) => ({ permits, limit: 2 })),
    ...["", "\n", "é".repeat(128), "é".repeat(129), 5, null].map((note) => ({ note })),
    ...[{ ttlMs: 99 }, { permits: 1 }, { failFast: 1 }, { autoRefresh: null }, { wait: 1 }],
    ...[{ limit: 2 }, { atLeastMs: 0 }, { atLeastMs: 1 }].map((o) => ({ ...o, shared: true })),
    { limit: 1, atLeastMs: 1 },
  ];
  const keys = ["", "a\n", "\x7f", "\x85", "rlockd:a", "__proto__", "é".repeat(256), 5, []];
  keys.push("é".repeat(257), ["a", "a"], ["a", ""], ...[32, 33].map((n) => range(n).map(String)));
  const changes = [{ ttlMs: 99 }, { ttlMs: Infinity }, { note: 5 }, { note: "" }];
  const uses = [
    ...options.map((each) => ["k", each, () => {}]),
    ...keys.map((each) => [each, {}, () => {}]),
    ...changes.map((each) => ["k", {}, (held) => held.refresh(each)]),
  ];
  await compare(async () => {
    const outcomes = [];
    for (const use of uses) outcomes.push([use, await outcomeOf(withLock(...use))]);
    return outcomes;
  });
});

test("both grant the same of many random tries", async () => {
  const kinds = [{}, { shared: true }, { limit: 2 }, { limit: 3 }, { limit: 3, permits: 2 }];
  const keys = ["x", "y", ["y", "x"]];
  await compare(async () => {
    const dice = makeDice(1);
    const [locks, outcomes] = [[], []];
    for (const _ of range(300)) {
      const held = await tryLock(keys[dice(3)], kinds[dice(5)]);
      outcomes.push(held !== null);
      if (held) locks.push(held);
      if (locks.length > 0 && dice(3) === 0) await locks.splice(dice(locks.length), 1)[0].release();
    }
    for (const held of locks) await held.release();
    return outcomes;
  });
});

// --- scheduled jobs ------------------------------------------------------------------------------

const mustNotRun = () => assert.fail("the job has run");

testBoth("a job is skipped during and after its run, and for a busy key", async (locks, a, b) => {
  const expectSkip = async (key) => assert.equal(await runJob(key, DAILY, mustNotRun), false);
  assert.equal(await runJob(a, DAILY, () => expectSkip(a)), true);
  await expectSkip(a);
  await locks.makeBusy(b);
  await expectSkip(b);
  await locks.makeFree(b);
});

testBoth("a failed job is repeated only with onSuccess", async (_, a, b) => {
  const failure = new Error("the work has failed");
  for (const [key, onSuccess] of [[a, false], [b, true]]) {
    const options = { ...DAILY, onSuccess };
    await assert.rejects(runJob(key, options, () => Promise.reject(failure)), failure);
    assert.equal(await runJob(key, options, () => {}), onSuccess);
    assert.equal(await runJob(key, options, mustNotRun), false);
  }
});

testBoth("a job reports the loss of its lock", async (locks, key) => {
  await assert.rejects(runJob(key, DAILY, () => locks.lose(key)), { code: "lost" });
});

testBoth("an outage fails a job that has not begun, but none that has run", async (locks, a, b) => {
  const options = { ...DAILY, onSuccess: true };
  try {
    assert.equal(await runJob(a, options, () => locks.makeUnavailable()), true);
    await assert.rejects(runJob(b, { oncePerMs: 1000 }, mustNotRun), { code: "unavailable" });
  } finally {
    await locks.makeAvailable();
  }
  assert.equal(await runJob(a, options, mustNotRun), false);
});
