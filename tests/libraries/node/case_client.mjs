// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Does what proto/cases.txt says: reads a call from each line, and prints what it gives.

import { once } from "node:events";
import { createInterface } from "node:readline";

import { lock } from "../../../proto/node/rlock.mjs";

const NAMES = { ttl_ms: "ttlMs", wait_ms: "waitMs", max_hold_ms: "maxHoldMs" };
NAMES.at_least_ms = "atLeastMs";
const happens = async (signal) => signal.aborted || Boolean(await once(signal, "abort"));
let held;

const calls = {
  async lock({ key, keys, ...terms }) {
    const options = Object.entries(terms).map(([name, value]) => [NAMES[name] ?? name, value]);
    held = await lock(keys ?? key, Object.fromEntries(options));
    return { fence: held.fence };
  },
  valid: () => ({ valid: held.valid() }),
  wanted: async () => ({ wanted: await happens(held.wanted) }),
  lost: async () => ({ lost: await happens(held.signal) }),
  note: ({ note }) => held.refresh({ note }),
  refresh: () => held.refresh(),
  unlock: () => held.release(),
};

for await (const line of createInterface({ input: process.stdin })) {
  const { call, ...options } = JSON.parse(line);
  let seen;
  try {
    seen = (await calls[call](options)) ?? {};
  } catch ({ code }) {
    seen = { error: code === "lost" ? "not_held" : code };
  }
  console.log(JSON.stringify(seen));
}
process.exit(); // a lock that is still held would keep the program running
