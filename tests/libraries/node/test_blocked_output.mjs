// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests that a warning delays nothing while standard error accepts no output.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const here = (name) => new URL(name, import.meta.url);

const START = `
  import { once } from "node:events";
  import { rmSync } from "node:fs";
  import { setImmediate } from "node:timers/promises";
  import { FakeDaemon, aborted } from "${here("stage.mjs")}";
  import { passHere, stopClocks } from "${here("virtual_time.mjs")}";
  stopClocks();
  const result = { ...FakeDaemon.hello, ttl_ms: 3600000, valid_until_ms: 3600000 };
  const daemon = await FakeDaemon.open((method) => (method === "unlock" ? undefined : { result }));
  async function releaseWithRest(lock) {
    let isOver = false;
    lock.rest(5000);
    lock.release().then(() => (isOver = true));
    while (!isOver) await setImmediate(passHere(25));
  }`;

const LOSS = `
  const other = await daemon.client.lock("other");
  await releaseWithRest(await daemon.client.lock("k"));
  const error = { code: 2, message: "gone", data: { reason: "not_held" } };
  daemon.say({ id: (await daemon.read("unlock")).id, error });
  await once(process, "warning");
  daemon.notify("lost", { lock: (await daemon.read("lock")).id, reason: "forced" });
  await aborted(other.signal);
  rmSync(daemon.directory, { recursive: true });
  process.exit();`;

// A daemon keeps the locks of a session for as long as its process lives.
const EXIT = `
  const held = await daemon.client.lock("k");
  daemon.vanish();
  rmSync(daemon.directory, { recursive: true });
  await releaseWithRest(held);`;

// Node.js does not block on a pipe, until a child process has inherited the pipe.
const BLOCK = `
  import { spawnSync } from "node:child_process";
  process.stderr.write("");
  spawnSync("true", { stdio: "inherit" });`;

const WITHOUT_SHELL = `
  import childProcess from "node:child_process";
  import { syncBuiltinESMExports } from "node:module";
  for (const name of ["spawn", "spawnSync"]) {
    const start = childProcess[name];
    childProcess[name] = (_, ...rest) => start("/nonexistent", ...rest);
  }
  syncBuiltinESMExports();`;

const WARNING = /RlockWarning: rlockd has not applied rest\(5000\) to 'k'/g;
const node = (...parts) => [process.execPath, "--input-type=module", "-e", parts.join("")];
const run = ([program, ...args]) => promisify(execFile)(program, args);

for (const [name, program] of Object.entries({ "a loss": LOSS, "the exit": EXIT })) {
  for (const output of ["pipe", "terminal"]) {
    test(`a warning to a blocked ${output} does not delay ${name}`, async () => {
      const wrapper = ["python3", fileURLToPath(here("blocked_output.py")), output];
      const { stdout } = await run([...wrapper, ...node(BLOCK, START, program)]);
      assert.equal(stdout.match(WARNING)?.length, 1);
    });
  }

  test(`a warning before ${name} is printed without a shell, too`, async () => {
    const { stderr } = await run(node(WITHOUT_SHELL, START, program));
    assert.equal(stderr.match(WARNING)?.length, 1);
  });
}

test("the option --no-warnings applies", async () => {
  assert.equal((await run([...node(START, LOSS), "--no-warnings"])).stderr, "");
});
