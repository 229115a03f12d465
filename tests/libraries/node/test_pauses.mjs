// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests what happens when the daemon stands still. test_virtual_time.mjs pauses the program.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { afterEach, test } from "node:test";
import { promisify } from "node:util";

import { Client, call, lock } from "../../../proto/node/rlock.mjs";
import { FakeDaemon, LONG_MS, aborted, ask, isQuiet, redis, waitUntil } from "./stage.mjs";

const MODULE = new URL("../../../proto/node/rlock.mjs", import.meta.url);

/** A daemon that grants each lock for `ttlMs`, and sends no renewals. */
async function openWithoutRenewals(t, ttlMs) {
  const daemon = await FakeDaemon.open((method) => {
    if (daemon.hangs) return undefined;
    return { result: method === "lock" ? FakeDaemon.grant(ttlMs) : FakeDaemon.hello };
  });
  t.after(() => {
    daemon.hangs = false;
    return daemon.close();
  });
  return daemon;
}

afterEach(() => waitUntil(isQuiet));

// These cases share a test, because each of them takes five seconds.
test("no call waits forever for a daemon that hangs or is missing", async (t) => {
  const nowhere = new Client("/nowhere/rlockd.sock");
  t.after(() => nowhere.close());
  const defaults = { ...FakeDaemon.hello.defaults, wait_ms: 10 };
  const results = { hello: { ...FakeDaemon.hello, defaults }, bye: "bye" };
  const impatient = await FakeDaemon.open((name) => results[name] && { result: results[name] });
  t.after(() => impatient.close());
  const [refreshed, released] = await Promise.all([lock("a"), lock("b")]);
  const short = await lock("c", { ttlMs: 1000 });
  await ask("pause");
  const calls = [
    impatient.client.lock("k"),
    lock("k", { waitMs: 10 }),
    new Client().lock("k"),
    call("stats"),
    refreshed.refresh(),
  ];
  const silence = { code: "unavailable", message: /it does not answer/ };
  try {
    await Promise.all([
      released.release(),
      ...calls.map((each) => assert.rejects(each, silence)),
      assert.rejects(nowhere.tryLock("k"), { code: "unavailable" }),
      assert.rejects(nowhere.lock("j", { waitMs: 10 }), { message: /no rlockd at \/nowhere/ }),
    ]);
  } finally {
    await ask("continue");
  }
  await assert.rejects(short.release(), { code: "lost", data: { key: "c", why: "expired" } });
  await refreshed.release();
});

test("a shorter ttl counts even if its reply never comes", async (t) => {
  const daemon = await openWithoutRenewals(t, 10 * LONG_MS);
  const held = await daemon.client.lock("k");
  daemon.hangs = true;
  held.refresh({ ttlMs: 100 }).catch(() => {});
  await aborted(held.signal);
});

test("a lost lock that is never released is unlocked in the end", async (t) => {
  const daemon = await openWithoutRenewals(t, 100);
  const held = await daemon.client.lock("k");
  const { id } = await daemon.read("lock");
  daemon.notify("lost", { lock: id, reason: "forced" });
  assert.deepEqual((await daemon.read("unlock")).params, { lock: id });
  await assert.rejects(held.release(), { code: "lost" });
});

test("a program exits by itself only when it holds no lock", async () => {
  const program = `
    const { lock } = await import("${MODULE}");
    const held = await lock("k");
    await lock("k", { signal: AbortSignal.timeout(1) }).catch(() => {});
    held.rest(${LONG_MS});
    setTimeout(() => held.release().then(() => console.log("released")), 100).unref();`;
  const argv = ["--input-type=module", "-e", program];
  const said = await promisify(execFile)(process.execPath, argv, { timeout: LONG_MS });
  assert.deepEqual(said, { stdout: "released\n", stderr: "" });
  assert.equal(await redis("DEL", "k"), ":1");
});
