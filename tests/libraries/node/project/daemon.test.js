// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Tests the README's report.js with Jest and a real daemon. See
// tests/release/packages/install_node.sh.

/* eslint-env jest */

const { RlockError, call, withLock } = require("rlock");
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
