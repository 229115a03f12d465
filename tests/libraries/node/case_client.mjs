// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Does what proto/cases.txt says: reads a call from each line, and prints what it gives.

import { once } from "node:events";
import { createInterface } from "node:readline";

import { isHeld, lock, runJob } from "../../../proto/node/rlock.mjs";
import { enable } from "../../../proto/node/testing.mjs";

const NAMES = { ttl_ms: "ttlMs", wait_ms: "waitMs", max_hold_ms: "maxHoldMs" };
Object.assign(NAMES, { at_least_ms: "atLeastMs", once_per_ms: "oncePerMs" });
Object.assign(NAMES, { overdue_ms: "overdueMs", on_success: "onSuccess" });
const toOptions = (terms) =>
  Object.fromEntries(Object.entries(terms).map(([name, value]) => [NAMES[name] ?? name, value]));
const happens = async (signal) => signal.aborted || Boolean(await once(signal, "abort"));
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
let held;

const works = {
  returns() {},
  fails: () => Promise.reject(Object.assign(new Error(), { code: "work" })),
  exits: () => process.exit(0),
  async waits() {
    process.on("SIGTERM", () => {});
    console.log(JSON.stringify({ working: true }));
    await lines.next();
  },
};

const calls = {
  async lock({ key, keys, ...terms }) {
    held = await lock(keys ?? key, toOptions(terms));
    return { fence: held.fence };
  },
  async job({ key, work = "returns", ...terms }) {
    return { ran: await runJob(key, toOptions(terms), works[work]) };
  },
  is_held: async ({ key }) => ({ held: await isHeld(key) }),
  valid: () => ({ valid: held.valid() }),
  wanted: async () => ({ wanted: await happens(held.wanted) }),
  lost: async () => ({ lost: await happens(held.signal) }),
  note: ({ note }) => held.refresh({ note }),
  refresh: () => held.refresh(),
  unlock: () => held.release(),
};

if (process.argv.includes("--double")) enable();
for await (const line of lines) {
  const { call, ...options } = JSON.parse(line);
  let seen;
  try {
    seen = (await calls[call](options)) ?? {};
  } catch (error) {
    const code = error instanceof TypeError ? "invalid_params" : error.code;
    seen = { error: code === "lost" ? "not_held" : code, message: error.message };
  }
  console.log(JSON.stringify(seen));
}
process.exit(); // a lock that is still held would keep the program running
