// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests what watches and locks do in outages, and that errors say what was in the way.

import assert from "node:assert/strict";
import net from "node:net";
import { StringDecoder } from "node:string_decoder";
import { once } from "node:events";
import { test } from "node:test";
import { Worker } from "node:worker_threads";

import { Client, lock } from "../../../proto/node/rlock.mjs";
import { FakeDaemon, LONG_MS, aborted, ask, waitUntil } from "./stage.mjs";

const unavailable = { error: { code: 4, message: "no Redis", data: { reason: "unavailable" } } };
const holder = (fence) => ({ result: { holder: { fence }, seen: 10 + fence } });

/** A daemon that gives these replies to `watch` or `lock`, and then no more. */
async function replying(t, ...replies) {
  const daemon = await FakeDaemon.open((method) =>
    ["watch", "lock"].includes(method) ? replies.shift() : { result: FakeDaemon.hello },
  );
  t.after(() => daemon.close());
  return daemon;
}

test("a watch outlasts an outage of Redis", async (t) => {
  const daemon = await replying(t, holder(1), unavailable, unavailable, holder(2));
  const holders = daemon.client.watch("k");
  assert.deepEqual((await holders.next()).value, { fence: 1 });
  assert.deepEqual((await holders.next()).value, { fence: 2 });
  assert.equal(daemon.requests.at(-1).params.seen, 11);
});

test("the first request of a watch can fail", async (t) => {
  const daemon = await replying(t, unavailable);
  await assert.rejects(daemon.client.watch("k").next(), { code: "unavailable" });
});

test("close() ends a watch", async (t) => {
  const daemon = await replying(t, holder(1));
  const holders = daemon.client.watch("k");
  await holders.next();
  const end = assert.rejects(holders.next(), { code: "unavailable" });
  await waitUntil(() => daemon.requests.some(({ params }) => params.seen));
  await daemon.client.close();
  await end;
});

test("a watch outlasts a daemon that is away for long", async (t) => {
  const client = new Client(process.env.RLOCK_SOCKET);
  t.after(() => client.close());
  const holders = client.watch("k");
  assert.equal((await holders.next()).value, null);
  const next = holders.next();
  next.catch(() => {}); // it is awaited below
  await ask("kill");
  let nowMs = performance.now();
  const clock = t.mock.method(performance, "now", () => (nowMs += 100_000)).mock;
  await assert.rejects(client.call("ping"), { code: "unavailable" }); // the session is given up
  clock.restore();
  await ask("start");
  const held = await lock("k", { waitMs: LONG_MS });
  assert.equal((await next).value.fence, held.fence);
  await held.release();
});

test("an error names the limit once", async (t) => {
  const data = { reason: "limit", limit: "locks_per_user" };
  const message = "too many (limits.locks_per_user)";
  const { client } = await replying(t, { error: { message, data } });
  await assert.rejects(client.lock("k"), { message: `${message} [key "k"]` });
});

test("a wait that ends because of Redis is not called a timeout", async (t) => {
  const timeOut = (data) => ({ error: { message: "late", data: { reason: "timeout", ...data } } });
  const causes = [{ cause: "unavailable", last_error: "connection refused" }, { cause: "held" }];
  const { client } = await replying(t, ...causes.map(timeOut));
  await assert.rejects(client.lock("k"), { code: "unavailable", message: /connection refused/ });
  await assert.rejects(client.lock("k"), { code: "timeout" });
});

test("a lock that the next daemon does not know is lost", async (t) => {
  const unknown = { error: { message: "no", data: { reason: "not_held", why: "unknown" } } };
  const daemon = await replying(t, { result: FakeDaemon.grant(LONG_MS) }, unknown);
  const held = await daemon.client.lock("k");
  daemon.socket.destroy();
  await aborted(held.signal);
  assert(daemon.requests.at(-1).params.had);
  await assert.rejects(held.release(), { code: "lost", data: { key: "k", why: "no_session" } });
});

test("an unlock that the next daemon does not know succeeds if the lock was valid", async (t) => {
  const unknown = { error: { message: "no", data: { reason: "not_held", why: "unknown" } } };
  const replies = { hello: { result: FakeDaemon.hello }, unlock: unknown, bye: { result: "bye" } };
  const daemon = await FakeDaemon.open((method) => replies[method]);
  t.after(() => daemon.close());
  replies.lock = { result: FakeDaemon.grant(LONG_MS) };
  await daemon.client.withLock("k", () => {});
  replies.lock = { result: FakeDaemon.grant(0) };
  await assert.rejects(daemon.client.withLock("k", () => {}), { code: "lost" });
});

test("without a grace period, locks end with the connection", async (t) => {
  const hello = { ...FakeDaemon.hello, session: { grace_ms: 0 } };
  const results = { hello, lock: FakeDaemon.grant(LONG_MS) };
  const daemon = await FakeDaemon.open((method) => ({ result: results[method] ?? {} }));
  t.after(() => daemon.close());
  const held = await daemon.client.lock("k");
  daemon.socket.destroy();
  await aborted(held.signal);
  assert.equal(held.signal.reason.data.why, "disconnected");
});

test("after a message that is not JSON, the next call begins a new session", async (t) => {
  const daemon = await replying(t, { result: FakeDaemon.grant(LONG_MS) });
  const held = await daemon.client.lock("k");
  const waiting = daemon.client.lock("k");
  daemon.socket.write("220 ready\n");
  await assert.rejects(waiting, { code: "unavailable", message: /cannot understand/ });
  assert(!held.valid());
  await daemon.client.call("ping");
  const [first, second] = daemon.requests.filter(({ method }) => method === "hello");
  assert.notEqual(first.params.name, second.params.name);
});

test("a daemon that is stopping leaves the request to the next one", async (t) => {
  const stopping = { error: { message: "stopping", data: { reason: "shutting_down" } } };
  const daemon = await replying(t, stopping, { result: FakeDaemon.grant(LONG_MS) });
  const asked = daemon.client.lock("k");
  await daemon.read("lock");
  daemon.socket.end();
  assert((await asked).valid());
});

test("an unlock by key is not repeated if it could end another lock", async (t) => {
  const daemon = await FakeDaemon.open(
    (method) => !["lock", "unlock"].includes(method) && { result: FakeDaemon.hello },
  );
  t.after(() => daemon.close());
  daemon.client.lock("k").catch(() => {});
  const cut = daemon.client.call("unlock", { key: "k" });
  await daemon.read("unlock");
  daemon.socket.destroy();
  await assert.rejects(cut, { code: "unavailable" });
  await daemon.client.call("ping");
  assert.equal(daemon.requests.filter(({ method }) => method === "unlock").length, 1);
});

test("a character can be split between two reads", async (t) => {
  const daemon = await replying(t);
  const asked = daemon.client.call("watch", { key: "k" });
  const { id } = await daemon.read("watch");
  const line = Buffer.from(`${JSON.stringify({ id, result: "\u20ac".repeat(100_000) })}\n`);
  daemon.socket.write(line);
  assert.equal(await asked, "\u20ac".repeat(100_000));
});

test("each connection has one hello, with until_exit", async (t) => {
  const results = { hello: FakeDaemon.hello, lock: FakeDaemon.grant(LONG_MS) };
  const daemon = await FakeDaemon.open((method) => ({ result: results[method] ?? {} }));
  t.after(() => daemon.close());
  await daemon.client.lock("k");
  daemon.socket.destroy();
  await waitUntil(() => daemon.requests.some(({ params }) => params.had));
  const hellos = daemon.requests.filter(({ method }) => method === "hello");
  assert.deepEqual(hellos.map(({ params }) => params.until_exit), [true, true]);
});

test("a worker thread does not ask for until_exit", async (t) => {
  const daemon = await FakeDaemon.open(() => ({ result: FakeDaemon.hello }));
  t.after(() => daemon.close());
  const program = `
    const { Client } = require("./proto/node/rlock.cjs");
    new Client(${JSON.stringify(daemon.client.path)}).call("ping");`;
  await once(new Worker(program, { eval: true }), "exit");
  assert.equal((await daemon.read("hello")).params.until_exit, false);
});

const MALFORMED_REPLIES = [
  {},
  { result: null },
  { result: 0 },
  { result: { fence: 7 } },
  { result: { valid_until_ms: "soon" } },
  { error: "no" },
  { error: { data: { limit: "connections" } } },
];

for (const reply of MALFORMED_REPLIES) {
  test(`the reply ${JSON.stringify(reply)} fails the call`, { timeout: LONG_MS }, async (t) => {
    const { client } = await replying(t, reply);
    await assert.rejects(client.withLock("k", assert.fail), { code: "unavailable" });
  });
}

test("a renewal without a validity ends the lock", async (t) => {
  const daemon = await replying(t, { result: FakeDaemon.grant(LONG_MS) });
  const held = await daemon.client.lock("k");
  daemon.notify("renewed", { lock: (await daemon.read("lock")).id });
  await aborted(held.signal);
});

test("an exception in a timer or socket callback fails the call, not the program", async (t) => {
  const breakages = [
    [net.Socket.prototype, "connect"],
    [net.Socket.prototype, "write"],
    [StringDecoder.prototype, "write"],
  ];
  for (const [object, name] of breakages) {
    const daemon = await replying(t, { result: FakeDaemon.grant(LONG_MS) });
    const held = await daemon.client.lock("k");
    const waiting = daemon.client.call("watch", { key: "k" });
    await daemon.read("watch");
    const original = object[name];
    const { mock } = t.mock.method(object, name, function (...args) {
      if (new Error().stack.split("\n", 7).join().includes("/rlock.mjs")) throw new Error("broken");
      return original.apply(this, args);
    });
    daemon.socket.destroy();
    await assert.rejects(waiting, { code: "unavailable", message: /broken/ });
    mock.restore();
    assert(held.signal.aborted);
  }
});
