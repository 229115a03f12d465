// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests busy programs, and every way to end a lock, while the daemon restarts. Time is virtual.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import cluster from "node:cluster";
import { afterEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";

import { Client } from "../../../proto/node/rlock.mjs";
import { DAILY, FakeDaemon, lastRunOf, range, redis, waitUntil } from "./stage.mjs";
import {
  askSync,
  blockEventLoop,
  nowMs,
  openClient,
  passHere,
  runUntil,
  stopClocks,
} from "./virtual_time.mjs";

const MINUTE_MS = 60_000;
const TTL_MS = 2 * MINUTE_MS; // the daemon's default
const HOLDER = fileURLToPath(new URL("busy_holder.mjs", import.meta.url));

function restartSync(how = "kill") {
  askSync(how);
  askSync("start");
}

async function callOnce(method, params) {
  const client = new Client();
  return client.call(method, params).finally(() => client.close());
}

const stateOf = async (key) => (await callOnce("inspect", { key })).state;

/** Returns a function that tells whether the promise has settled. */
function observe(promise) {
  let isSettled = false;
  promise.catch(() => {}).then(() => (isSettled = true));
  return () => isSettled;
}

/** Advances the clock only as far as the module needs to reconnect. */
async function finish(promise) {
  await runUntil(observe(promise));
  return promise;
}

/** Lets time pass for a program that is not busy, while no daemon runs. */
async function idle(ms) {
  for (const _ of range(ms / 25)) {
    await setImmediate();
    passHere(25);
  }
}

/** A daemon that grants each lock, and gives `replies` to other requests and to checks. */
async function openFake(t) {
  const replies = { bye: { result: "bye" }, unlock: { result: {} } };
  const daemon = await FakeDaemon.open((method) => {
    if (method === "hello") return { result: { ...FakeDaemon.hello, instance: daemon.instance } };
    if (method !== "lock" || daemon.requests.at(-1).params.had) return replies[method];
    return { result: { ttl_ms: TTL_MS, valid_until_ms: nowMs + TTL_MS } };
  });
  t.after(() => finish(daemon.close()));
  return Object.assign(daemon, { replies, instance: "first" });
}

const refusal = (reason, why) => ({ error: { message: "no", data: { reason, why } } });

stopClocks();
afterEach(() => waitUntil(async () => (await callOnce("stats")).leases_held === 0));

// --- a program that is busy ----------------------------------------------------------------------

test("a job that blocks for three minutes keeps its lock through restarts", async (t) => {
  const work = () => {
    for (const how of ["end", "kill"]) {
      restartSync(how);
      blockEventLoop(3 * MINUTE_MS);
    }
  };
  await finish(openClient(t).withLock("k", work));
});

test("a worker of a cluster keeps its lock through a restart, until it is killed", async (t) => {
  cluster.setupPrimary({ exec: HOLDER, silent: true });
  const worker = cluster.fork();
  t.after(() => worker.process.kill("SIGKILL"));
  await waitUntil(async () => (await stateOf("k")) === "held");
  restartSync();
  blockEventLoop(3 * MINUTE_MS);
  assert.equal(await stateOf("k"), "held");
  worker.process.kill("SIGKILL");
  await waitUntil(async () => (await stateOf("k")) === "free");
});

test("the lock of a worker thread that ends during a restart is released", async () => {
  const worker = new Worker(HOLDER);
  await waitUntil(async () => (await stateOf("k")) === "held");
  askSync("kill");
  await worker.terminate();
  askSync("start");
  blockEventLoop(TTL_MS + 2000);
  assert.notEqual(await stateOf("k"), "held");
});

for (const blockMs of [400, 1000, 5000]) {
  test(`a job that blocks each turn for ${blockMs} ms keeps its lock in a restart`, async (t) => {
    const held = await openClient(t).lock("k");
    restartSync();
    blockEventLoop(TTL_MS + 2000);
    for (const _ of range(8)) {
      await setImmediate();
      blockEventLoop(blockMs);
    }
    assert.equal(held.signal.reason, undefined);
    await finish(held.release());
  });
}

test("a job that begins to block during an outage keeps its lock", async (t) => {
  for (const turns of range(3)) {
    const held = await openClient(t).lock("k");
    askSync("kill");
    await idle(100);
    for (const _ of range(turns)) await setImmediate();
    askSync("start");
    blockEventLoop(TTL_MS + 2000);
    await runUntil(() => held.valid() || held.signal.aborted);
    await finish(held.release());
  }
});

test("a call that finds the connection dead goes to the next daemon", async (t) => {
  const client = openClient(t);
  await client.call("lock", { key: "k" });
  restartSync();
  await finish(client.call("unlock", { key: "k" }));
});

// --- the end of a lock ---------------------------------------------------------------------------

const ENDINGS = {
  "release()": (held) => held.release(),
  asyncDispose: (held) => held[Symbol.asyncDispose](),
  "close()": (held, client) => client.close(),
  "a second close()": (held, client) => (client.close(), client.close()),
  "release() and close()": (held, client) => (held.release(), client.close()),
};

for (const [name, end] of Object.entries(ENDINGS)) {
  test(`${name} returns when the next daemon has the unlock and its rest`, async (t) => {
    for (const hasNoticed of [false, true]) {
      const client = openClient(t);
      const key = `${name} ${hasNoticed}`.replaceAll(" ", "-");
      const held = await client.lock(key);
      held.rest(10 * MINUTE_MS);
      askSync("kill");
      if (hasNoticed) await idle(100);
      const ending = end(held, client);
      const hasReturned = observe(ending);
      await idle(1000);
      const wasEarly = hasReturned();
      askSync("start");
      await finish(ending);
      assert(!wasEarly);
      assert.equal(await stateOf(key), "resting");
    }
  });
}

const GIVING_UP = {
  "a released lock": async (client) => {
    const held = await client.lock("k");
    return () => held.release();
  },
  "a lost lock": async (client) => void (await client.lock("k")),
  "a lost lock with several keys": async (client) => void (await client.lock(["j", "k"])),
  "the lock of a closed client": async (client) => {
    await client.lock("k");
    return () => client.close();
  },
  "a raw lock": async (client) => {
    await client.call("lock", { key: "k" });
    return () => client.call("unlock", { key: "k" }).catch(() => {});
  },
  "an aborted request whose grant was not read": async (client) => {
    const patience = new AbortController();
    await client.call("ping");
    client.lock("k", { signal: patience.signal }).catch(() => {});
    askSync("pass 1");
    askSync("kill");
    patience.abort();
    askSync("start");
    return undefined;
  },
};

// The daemon's clock does not jump, so the lease outlasts the outage as one with a long ttl does.
for (const [name, prepare] of Object.entries(GIVING_UP)) {
  test(`${name} is unlocked after a long outage, without another call`, async (t) => {
    const giveUp = await prepare(openClient(t));
    askSync("kill");
    await idle(100);
    giveUp?.();
    await idle(2 * TTL_MS + 2000); // a lock is lost after one ttl, and unlocked after two
    askSync("start");
    passHere(500);
    await waitUntil(async () => (await stateOf("k")) !== "held");
  });
}

test("the releases of one outage share their wait", async (t) => {
  const client = openClient(t);
  const locks = [await client.lock("a"), await client.lock("b")];
  askSync("kill");
  await idle(100);
  for (const waitMs of [5000, 1000]) {
    const isSettled = observe(locks.pop().release());
    await idle(waitMs - 100);
    assert.ok(!isSettled());
    await idle(200);
    assert.ok(isSettled());
  }
  askSync("start");
  await finish(client.call("ping"));
});

test("close() does not wait for a missing daemon if the client has no lock", async (t) => {
  const client = openClient(t);
  await client.call("ping");
  askSync("kill");
  await client.close();
  askSync("start");
});

test("a program that exits without its rest says so, and any other is silent", async () => {
  const here = (name) => JSON.stringify(new URL(name, import.meta.url));
  const run = async (restMs) => {
    const program = `
      import { setImmediate } from "node:timers/promises";
      import { rmSync } from "node:fs";
      import { FakeDaemon } from ${here("stage.mjs")};
      import { passHere, stopClocks } from ${here("virtual_time.mjs")};
      stopClocks();
      const result = { ...FakeDaemon.hello, ttl_ms: 30000, valid_until_ms: 31000 };
      const daemon = await FakeDaemon.open(() => ({ result }));
      const held = await daemon.client.lock("k");
      held.rest(${restMs});
      daemon.vanish();
      rmSync(daemon.directory, { recursive: true });
      let isOver = false;
      held.release().then(() => (isOver = true));
      while (!isOver) await setImmediate(passHere(25));`;
    const argv = ["--input-type=module", "-e", program];
    return (await promisify(execFile)(process.execPath, argv)).stderr;
  };
  assert.match(await run(5000), /^RlockWarning: .* rest\(5000\) to 'k': no rlockd at .*\n$/);
  assert.equal(await run(undefined), "");
});

test("a rest that fails after release() has returned causes a warning", async (t) => {
  const warnings = t.mock.method(process, "emitWarning", () => {}).mock;
  const held = await openClient(t).lock("late");
  held.rest(MINUTE_MS);
  askSync("kill");
  const release = held.release();
  await idle(10_000);
  await release;
  await redis("DEL", "late");
  askSync("start");
  passHere(500);
  await runUntil(() => warnings.callCount() > 0);
  assert.match(warnings.calls[0].arguments[0], /has not applied rest\(60000\) to 'late'/);
});

test("release() reports a rest that exceeds a limit", async (t) => {
  const daemon = await openFake(t);
  daemon.replies.unlock = refusal("limit");
  await assert.rejects(daemon.client.withLock("k", (held) => held.rest(1)), { code: "limit" });
});

// --- what a release reports ----------------------------------------------------------------------

// The first daemon sends `unread` and ends. The program is busy for `busyMs`, and releases the
// lock. The next daemon replies with `why` after `awayMs`. `lost` is what release() must report.
const VERDICTS = [
  { name: "the next daemon has dropped a valid lock", lost: "no_session" },
  { name: "the validity has passed", busyMs: TTL_MS, hasJournal: false, lost: "expired" },
  { name: "a daemon without a journal leaves the lease alone", hasJournal: false },
  { name: "nobody applies the rest", hasJournal: false, restMs: 1, lost: "no_session" },
  { name: "the lock is forgotten after the release", busyMs: TTL_MS - 1000, awayMs: 2000 },
  { name: "the lock expires after the release", why: "expired" },
  { name: "the lock expires before its rest", why: "expired", restMs: 1, lost: "expired" },
  { name: "a renewal is unread", unread: "renewed", busyMs: TTL_MS, hasJournal: false },
  { name: "a loss is unread", unread: "lost", hasJournal: false, lost: "forced" },
];

for (const verdict of VERDICTS) {
  const { unread, busyMs = 0, awayMs = 0, why = "unknown", hasJournal = true, lost } = verdict;
  test(`a release after a restart: ${verdict.name}`, async (t) => {
    const daemon = await openFake(t);
    const held = await daemon.client.lock("k");
    const news = { lock: daemon.requests.at(-1).id, valid_until_ms: 4e15, reason: "forced" };
    if (unread) daemon.notify(unread, news);
    daemon.socket.destroy();
    if (!hasJournal) daemon.instance = "second";
    delete daemon.replies.unlock;
    passHere(busyMs);
    held.rest(verdict.restMs);
    const release = held.release();
    release.catch(() => {});
    const { id } = await finish(daemon.read("unlock"));
    passHere(awayMs);
    daemon.say({ id, ...refusal("not_held", why) });
    const loss = { code: "lost", data: { key: "k", why: lost } };
    await (lost ? assert.rejects(release, loss) : release);
  });
}

test("an unlock that an earlier daemon might have carried out succeeds", async (t) => {
  const daemon = await openFake(t);
  delete daemon.replies.unlock;
  const release = daemon.client.withLock("k", () => {});
  await daemon.read("unlock");
  daemon.replies.unlock = refusal("not_held", "unknown");
  daemon.socket.destroy();
  await finish(release);
});

// --- long outages, and scheduled jobs ------------------------------------------------------------

for (const awayMs of [0, 50_000, 2 * MINUTE_MS]) {
  test(`a job waits three minutes for a daemon that has been away for ${awayMs} ms`, async (t) => {
    const client = openClient(t);
    await client.call("ping");
    askSync("kill");
    await idle(awayMs);
    const early = client.runJob(`early after ${awayMs}`, DAILY, () => {});
    const plain = client.lock("k", { waitMs: Infinity });
    const [hasEarlyEnded, hasPlainEnded] = [early, plain].map(observe);
    await idle(5000);
    const late = client.runJob(`late after ${awayMs}`, DAILY, () => {});
    observe(late);
    await idle(57_000);
    const endsAt62 = [hasPlainEnded(), hasEarlyEnded()];
    await idle(117_000);
    const endsAt179 = hasEarlyEnded();
    await idle(3000);
    const endsAt182 = hasEarlyEnded();
    askSync("start");
    assert.deepEqual([endsAt62, endsAt179, endsAt182], [[true, false], false, true]);
    await assert.rejects(early, { code: "unavailable", message: /^no rlockd at/ });
    assert.equal(await finish(late), true);
  });
}

test("a job of a new client waits for half its period, but for at least 5 s", async (t) => {
  const client = openClient(t);
  askSync("kill");
  const jobs = [{ oncePerMs: 1000 }, DAILY].map((rules) => client.runJob("new", rules, () => {}));
  const observers = jobs.map(observe);
  const haveEnded = () => observers.map((hasEnded) => hasEnded());
  await idle(4000);
  const endsAt4 = haveEnded();
  await idle(3000);
  const endsAt7 = haveEnded();
  askSync("start");
  assert.deepEqual([...endsAt4, ...endsAt7], [false, false, true, false]);
  await assert.rejects(jobs[0], { code: "unavailable" });
  assert.equal(await finish(jobs[1]), true);
});

test("a job keeps its lock without a daemon for longer than calls wait for one", async (t) => {
  const job = openClient(t).runJob("long", DAILY, async (held) => {
    askSync("kill");
    await idle(MINUTE_MS + 5000);
    const wasSafe = held.valid() && !held.isAtRisk;
    askSync("start");
    passHere(500);
    await finish(held.refresh());
    assert(wasSafe);
  });
  assert.equal(await job, true);
  assert.equal((await lastRunOf("long", callOnce)).exit_status, 0);
});

test("without a daemon, a lock lasts exactly as long as its validity", async (t) => {
  const client = openClient(t);
  const short = await client.lock("j", { ttlMs: 1.5 * MINUTE_MS });
  const long = await client.lock("k", { ttlMs: 10 * MINUTE_MS, wanted: true });
  askSync("kill");
  await idle(2 * MINUTE_MS);
  askSync("start");
  assert.deepEqual([short.signal.reason.data.why, long.valid()], ["expired", true]);
  // The client reconnects without another call.
  passHere(500);
  const next = openClient(t).lock("k");
  await runUntil(() => long.wanted.aborted);
  await long.release();
  await (await next).release();
  await assert.rejects(short.release(), { code: "lost" });
});

test("a job that ends while the daemon is away delivers its result before bye", async (t) => {
  const client = openClient(t);
  const options = { ...DAILY, onSuccess: true };
  let hasRun = false;
  const job = client.runJob("away", options, () => {
    askSync("kill");
    hasRun = true;
  });
  await waitUntil(() => hasRun);
  await idle(6000);
  assert.equal(await job, true);
  const closed = client.close();
  askSync("start");
  passHere(500);
  await finish(closed);
  assert.equal((await lastRunOf("away", callOnce)).exit_status, 0);
  assert.equal(await openClient(t).runJob("away", options, () => {}), false);
});

test("the work of a closed client keeps its lock through a restart and a ttl", async (t) => {
  const client = openClient(t);
  const running = client.withLock("drained", async (held) => {
    await client.close();
    restartSync();
    await finish(held.refresh());
    blockEventLoop(TTL_MS + 2000);
    assert.equal(await stateOf("drained"), "held");
    await runUntil(() => held.valid());
    held.rest(10 * MINUTE_MS);
    restartSync();
  });
  await finish(running);
  assert.equal(await stateOf("drained"), "resting");
});

test("a result that is refused after runJob() has returned causes a warning", async (t) => {
  const warnings = t.mock.method(process, "emitWarning", () => {}).mock;
  const daemon = await openFake(t);
  delete daemon.replies.unlock;
  const job = daemon.client.runJob("k", DAILY, () => {});
  const { id } = await daemon.read("unlock");
  await idle(6000);
  assert.equal(await job, true);
  daemon.say({ id, ...refusal("not_held", "expired") });
  await waitUntil(() => warnings.callCount() > 0);
  assert.match(warnings.calls[0].arguments[0], /has not confirmed the result of the job 'k'/);
});

test("an unanswered refresh() with a shorter ttl shortens the validity", async (t) => {
  const daemon = await openFake(t);
  const held = await daemon.client.lock("k");
  held.refresh({ ttlMs: MINUTE_MS }).catch(() => {});
  passHere(MINUTE_MS);
  assert(!held.valid());
});
