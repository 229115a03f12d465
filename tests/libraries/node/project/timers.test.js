// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the double with Jest's fake timers and modules. See tests/release/packages/install_node.sh.

/* eslint-env jest */

const { lock, runJob, tryLock } = require("rlock");
const { enable } = require("rlock/testing");

let locks;
beforeEach(() => {
  jest.useFakeTimers();
  locks = enable();
});
afterEach(() => locks.disable());

test("fake timers end a wait and a cooldown", async () => {
  const held = await lock("k", { atLeastMs: 120_000 });
  const waiting = lock("k", { waitMs: 60_000 });
  jest.runAllTimers();
  await expect(waiting).rejects.toMatchObject({ code: "timeout" });
  await held.release();
  expect(await tryLock("k")).toBeNull();
  jest.advanceTimersByTime(60_000);
  expect(await tryLock("k")).not.toBeNull();
});

test("fake timers begin a job's next period, but a new date does not", async () => {
  const oncePerMs = 86_400_000;
  const tick = () => runJob("job", { oncePerMs }, () => {});
  expect(await tick()).toBe(true);
  jest.setSystemTime(Date.now() + oncePerMs);
  expect(await tick()).toBe(false);
  jest.advanceTimersByTime(oncePerMs);
  expect(await tick()).toBe(true);
});

test("the default wait for a busy key ends by itself, also in a reloaded module", async () => {
  locks.makeBusy("k");
  jest.resetModules();
  await expect(require("rlock").lock("k")).rejects.toMatchObject({ code: "timeout" });
}, 60_000);
