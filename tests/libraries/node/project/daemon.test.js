// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the README's report.js with Jest and a real daemon. See
// tests/release/packages/install_node.sh.

/* eslint-env jest */

const { RlockError, call, runJob, withLock } = require("rlock");
const { sendReport } = require("./report");

jest.setTimeout(60_000);
afterEach(() => {
  jest.useRealTimers();
});

test("holds the lock while it sends", async () => {
  const { state } = await sendReport(() => call("inspect", { key: "report" }));
  expect(state).toBe("held");
  await expect(withLock("report", () => sendReport(() => {}))).rejects.toBeInstanceOf(RlockError);
});

test("fake timers do not affect a real lock", async () => {
  jest.useFakeTimers();
  await withLock("timers", (lock) => {
    jest.runAllTimers();
    expect(lock.valid() && !lock.isAtRisk).toBe(true);
  });
});

test("a fake date does not put a real job into a period that has ended", async () => {
  // The daemon would ignore a time that is more than two minutes old.
  jest.useFakeTimers({ now: Date.now() - 61_000 });
  const tick = () => runJob("fake date", { oncePerMs: 60_000 }, () => {});
  // On a slow machine, the first call can outlast its real period.
  expect(await tick().catch(tick)).toBe(true);
});
