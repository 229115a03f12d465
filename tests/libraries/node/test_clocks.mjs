// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the module on machines whose /proc/uptime is missing, or is not the kernel's file.

import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";

import { FakeDaemon, LONG_MS, waitUntil } from "./stage.mjs";

const { openSync } = fs;
const { uptime } = os;
const hostMs = () => Math.round(uptime() * 1000);

function fail() {
  throw new Error("ENOENT: no such file or directory");
}

// The content of /proc/uptime, and what os.uptime() does.
const MACHINES = {
  "a missing file": { text: undefined, readUptime: () => Math.floor(uptime()) },
  "no uptime at all": { text: undefined, readUptime: fail },
  "an empty file": { text: "", readUptime: () => Math.floor(uptime()) },
  "a file that stands still": { text: "12.00 3.00\n", readUptime: () => 12 },
};

let copyCount = 0;

/** Loads another copy of the module, which has not chosen its clock yet. */
async function loadOn(t, { text, readUptime }) {
  const directory = fs.mkdtempSync(`${os.tmpdir()}/rlock-`);
  if (text !== undefined) fs.writeFileSync(`${directory}/uptime`, text);
  fs.openSync = (path, ...rest) =>
    openSync(path === "/proc/uptime" ? `${directory}/uptime` : path, ...rest);
  os.uptime = readUptime;
  syncBuiltinESMExports();
  t.after(() => fs.rmSync(directory, { recursive: true }));
  return import(`../../../proto/node/rlock.mjs?${copyCount++}`);
}

for (const [name, machine] of Object.entries(MACHINES)) {
  test(`with ${name}, a lock is valid`, async (t) => {
    const { withLock } = await loadOn(t, machine);
    await withLock("k", (held) => assert(held.valid()));
  });

  test(`with ${name}, a lock expires`, async (t) => {
    const { Client } = await loadOn(t, machine);
    const daemon = await FakeDaemon.open((method) => {
      if (daemon.requests.at(-1).params.had) return undefined;
      if (method === "lock") return { result: { ttl_ms: 100, valid_until_ms: hostMs() + 100 } };
      const defaults = { ...FakeDaemon.hello.defaults, now_ms: hostMs() };
      return { result: { ...FakeDaemon.hello, defaults } };
    });
    const client = new Client(daemon.client.path);
    t.after(() => client.close().then(() => daemon.close()));
    const held = await client.lock("k");
    await waitUntil(() => held.signal.aborted);
    assert.equal(held.signal.reason.data.why, "expired");
  });
}

test("without the file, a lock is not valid after the machine has slept", async (t) => {
  let sleptSeconds = 0;
  const { lock } = await loadOn(t, { readUptime: () => Math.floor(uptime()) + sleptSeconds });
  const held = await lock("k", { ttlMs: LONG_MS });
  assert(held.valid());
  sleptSeconds = LONG_MS / 1000;
  assert(!held.valid());
  await held.release();
});
