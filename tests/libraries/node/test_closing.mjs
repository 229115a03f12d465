// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests close() and cancellations at awkward moments. The cases that the test double imitates are
// in test_double_and_daemon.mjs.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { afterEach, test } from "node:test";

import { Client, call, isHeld, withLock } from "../../../proto/node/rlock.mjs";
import { DAILY, FakeDaemon, LONG_MS, isQuiet, waitUntil } from "./stage.mjs";

const countConnections = async () => (await call("stats")).connections;

afterEach(() => waitUntil(isQuiet));

test("a closed client disconnects when its last work has ended", async () => {
  const [client, connections] = [new Client(), await countConnections()];
  await client.withLock("k", async () => {
    await client.close();
    assert(await isHeld("k"));
  });
  await waitUntil(async () => (await countConnections()) === connections);
});

test("`await using` keeps its lock through close(), and the program then exits", () => {
  const program = `
    import { Client, isHeld } from "./proto/node/rlock.mjs";
    const client = new Client();
    {
      await using held = await client.lock("k");
      await client.close();
      console.log(await isHeld("k"), held.valid());
    }
    console.log(await isHeld("k"));`;
  const options = { encoding: "utf8", timeout: LONG_MS };
  const output = execFileSync(process.execPath, ["--input-type=module", "-e", program], options);
  assert.equal(output, "true true\nfalse\n");
});

test("work that stops because of close() does not look complete", async () => {
  const client = new Client();
  const work = async ({ signal }) => {
    await client.close();
    assert(signal.aborted && (await isHeld("k")));
  };
  await assert.rejects(client.withLock("k", work), { code: "lost" });
  await withLock("k", { waitMs: LONG_MS / 4 }, () => {});
});

test("no block begins with a lock that close() has released", async () => {
  const client = new Client();
  const held = await client.lock("k");
  await client.close();
  assert.throws(() => new globalThis.AsyncDisposableStack().use(held), { code: "lost" });
});

test("close() ends the locks of call() while other work goes on", async () => {
  const client = new Client();
  await client.call("lock", { keys: ["a", "b"] });
  await client.call("lock", { key: "shared", mode: "shared" });
  await client.call("lock", { key: "shared", mode: "shared" });
  await client.withLock("k", async () => {
    const failed = assert.rejects(client.call("lock", { key: "c", at_least_ms: LONG_MS }));
    await Promise.all([client.close(), failed]);
    await withLock(["a", "b", "c", "shared"], { waitMs: LONG_MS / 4 }, () => {});
    assert(await isHeld("k"));
  });
});

const REQUESTS = {
  "lock()": (client, signal) => client.lock("k", { atLeastMs: LONG_MS, signal }),
  "withLock()": (client, signal) => client.withLock("k", { atLeastMs: 9, signal }, assert.fail),
  "runJob()": (client, signal) => client.runJob("k", { ...DAILY, signal }, assert.fail),
};
const INTERRUPTIONS = {
  "an abort": [(_, abort) => abort.abort(), { name: "AbortError" }],
  "close()": [(client) => client.close(), { code: "unavailable" }],
};

for (const [name, request] of Object.entries(REQUESTS)) {
  for (const [cause, [interrupt, error]] of Object.entries(INTERRUPTIONS)) {
    test(`${cause} withdraws a grant that ${name} has read, but not returned`, async (t) => {
      const replies = { hello: { result: FakeDaemon.hello }, bye: { result: "bye" } };
      replies.unlock = { result: {} };
      const daemon = await FakeDaemon.open((method) => replies[method]);
      t.after(() => daemon.close());
      const abort = new AbortController();
      daemon.client.call("ping").then(() => interrupt(daemon.client, abort));
      const failed = assert.rejects(request(daemon.client, abort.signal), error);
      const [ping, { id }] = [await daemon.read("ping"), await daemon.read("lock")];

      // The client reads both replies before either caller continues.
      daemon.socket.cork();
      daemon.say({ id: ping.id, result: "pong" });
      daemon.say({ id, result: FakeDaemon.grant(LONG_MS) });
      daemon.socket.uncork();
      await failed;
      assert.deepEqual((await daemon.read("unlock")).params, { lock: id, had: false });
    });
  }
}
