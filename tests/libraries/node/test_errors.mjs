// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests what a log shows about a failure without a daemon, or with a daemon that misbehaves. The
// failures that the test double imitates are in test_double_and_daemon.mjs.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync } from "node:fs";
import { test } from "node:test";

import { Client, RlockError, call, runJob, watch, withLock } from "../../../proto/node/rlock.mjs";
import { DAILY, FakeDaemon, LONG_MS, aborted, failureOf, range, redis } from "./stage.mjs";
import { waitUntil } from "./stage.mjs";

const refusal = (message, data) => ({ error: { message, data: { reason: "denied", ...data } } });

async function openDaemon(t, answers) {
  const all = { hello: { result: FakeDaemon.hello }, bye: { result: {} }, ...answers };
  const daemon = await FakeDaemon.open((method) => all[method]);
  t.after(() => daemon.close());
  return daemon;
}

test("a message ends with the keys, unless it quotes them", async (t) => {
  const cases = [
    ["order/7", "no", {}, 'no [key "order/7"]', "order/7"],
    ['é\n\x1b"', "no", {}, 'no [key "é\\n\\u001b\\""]', 'é\n\x1b"'],
    ["o", "no", {}, 'no [key "o"]', "o"],
    ["k", 'not "k"', {}, 'not "k"', "k"],
    [["b", "a"], "no", {}, 'no [keys "b", "a"]', "b"],
    [["b", "a"], 'not "a"', { key: "a" }, 'not "a" [keys "b", "a"]', "a"],
    [range(5).map(String), "no", {}, 'no [keys "0", "1", "2", "3", "4"]', "0"],
    [range(17).map(String), "no", {}, 'no [keys "0", "1", "2", "3", "4", and 12 more]', "0"],
  ];
  for (const [keys, said, data, message, key] of cases) {
    const { client } = await openDaemon(t, { lock: refusal(said, data) });
    const params = Array.isArray(keys) ? { keys } : { key: keys };
    for (const action of [() => client.lock(keys), () => client.call("lock", params)]) {
      const error = await failureOf(action);
      assert.deepEqual([error.message, error.code, error.data.key], [message, "denied", key]);
    }
  }
});

test("a refusal by another program's key says so", async (t) => {
  await redis("SET", "foreign", "data");
  t.after(() => redis("DEL", "foreign"));
  for (const [waitMs, code] of [[0, "held"], [50, "timeout"]]) {
    const error = await failureOf(() => withLock("foreign", { waitMs }, assert.fail));
    assert.deepEqual([error.code, error.data.foreign], [code, true]);
    assert.match(error.message, /another program/);
  }
  const warned = once(process, "warning");
  assert.equal(await runJob("foreign", DAILY, assert.fail), false);
  assert.match((await warned)[0].message, /another program/);
});

test("calls that fail together each get their own key and stack", async () => {
  const client = new Client("/nowhere");
  const actions = {
    a: () => client.lock("a"),
    b: () => client.tryLock("b"),
    c: () => client.withLock("c", assert.fail),
    d: () => client.call("inspect", { key: "d" }),
    e: () => client.watch("e").next(),
  };
  const failures = Object.values(actions).map(failureOf);
  const keyless = failureOf(() => client.call("stats"));
  await client.close();
  assert.deepEqual(
    (await Promise.all(failures)).map(({ message, data }) => [message, data.key]),
    Object.keys(actions).map((key) => [`the client was closed [key "${key}"]`, key]),
  );
  const { message, data } = await keyless;
  assert.deepEqual([message, data.key], ["the client was closed", undefined]);
});

test("a watch that is closed during an outage names its key", async (t) => {
  const answers = { hello: { result: FakeDaemon.hello }, bye: { result: {} } };
  const values = [{ result: { seen: "1", holder: null } }];
  const outage = refusal("no Redis", { reason: "unavailable" });
  const daemon = await FakeDaemon.open((method) => answers[method] ?? values.shift() ?? outage);
  t.after(() => daemon.close());
  const failure = failureOf(async () => {
    for await (const holder of daemon.client.watch("k")) assert.equal(holder, null);
  });
  await waitUntil(() => daemon.requests.filter(({ method }) => method === "watch").length > 2);
  await daemon.client.close();
  assert.match((await failure).message, / \[key "k"\]$/);
});

test("the daemon's refusals of call() and watch() name the key, but not the token", async () => {
  const unlock = await failureOf(() => call("unlock", { key: "k", token: "secret" }));
  assert.match(unlock.message, / \[key "k"\]$/);
  assert.doesNotMatch(unlock.stack, /secret/);
  assert.equal((await failureOf(() => watch("rlockd:k").next())).data.key, "rlockd:k");
  for (const params of [{ key: 7 }, { keys: [] }, { keys: [null] }]) {
    const error = await failureOf(() => call("lock", params));
    assert.equal(error.code, "invalid_params");
    assert.doesNotMatch(error.message, /\[key/);
  }
});

test("a renewal without a validity, and a lost connection, name the key", async (t) => {
  const daemon = await openDaemon(t, {
    hello: { result: { ...FakeDaemon.hello, session: { grace_ms: 0 } } },
    lock: { result: { fences: { k: 1 }, ...FakeDaemon.grant(LONG_MS) } },
    refresh: { result: {} },
  });
  const held = await daemon.client.lock("k");
  assert.match((await failureOf(() => held.refresh())).message, /no validity.* \[key "k"\]$/);
  daemon.vanish();
  await aborted(held.signal);
  const error = await failureOf(() => held.release());
  assert.equal(error.message, 'the lock was lost: disconnected [key "k"]');
});

test("the reason of a signal stays as it is, even if it is an RlockError", async (t) => {
  const { client } = await openDaemon(t, {});
  const reason = new RlockError("another lock was lost", "lost");
  const { stack } = reason;
  const controller = new AbortController();
  const { signal } = controller;
  const calls = [client.lock("k", { signal }), client.watch("k", { signal }).next()];
  controller.abort(reason);
  for (const outcome of await Promise.allSettled(calls)) assert.equal(outcome.reason, reason);
  assert.deepEqual([reason.stack, reason.data.key], [stack, undefined]);
});

test("a socket that the user cannot open is blamed on the group", async (t) => {
  const { client } = await openDaemon(t, {});
  chmodSync(client.path, 0);
  const program = `
    const { Client } = require("./proto/node/rlock.cjs");
    if (process.getuid() === 0) process.setuid(65534);
    let nowMs = 0; // a daemon gets five seconds to start
    performance.now = () => (nowMs += 10_000);
    const client = new Client(process.argv[1]);
    client.lock("k").catch(({ code, message }) => console.log(code, message));`;
  const output = execFileSync(process.execPath, ["-e", program, client.path], { timeout: LONG_MS });
  assert.match(`${output}`, /^unavailable .*EACCES.*; is the user in group rlockd\? \[key "k"\]$/m);
});

test("a job does not wait for a socket that the user cannot open", async (t) => {
  const { client } = await openDaemon(t, {});
  chmodSync(client.path, 0);
  const program = `
    const { Client } = require("./proto/node/rlock.cjs");
    if (process.getuid() === 0) process.setuid(65534);
    let nowMs = 0;
    performance.now = () => (nowMs += 1000);
    const job = new Client(process.argv[1]).runJob("k", { oncePerMs: 86_400_000 }, () => {});
    job.catch(({ code }) => console.log(code, nowMs < 60_000));`;
  const output = execFileSync(process.execPath, ["-e", program, client.path], { timeout: LONG_MS });
  assert.equal(`${output}`, "unavailable true\n");
});

test("a key that the process holds at another daemon does not suggest a nested lock", async (t) => {
  const { client } = await openDaemon(t, { lock: refusal("no", { reason: "held", key: "k" }) });
  await withLock("k", () => assert.rejects(client.lock("k"), { message: 'no [key "k"]' }));
});
