// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Acquires a lock and releases it, with the input and output of case_client.mjs. Unlike that
// program, it blocks the event loop while it waits for the second line.

import { readSync, writeSync } from "node:fs";

import { lock } from "../../../proto/node/rlock.mjs";

/** @returns {{ key: string }} the next line of the input */
function readCall() {
  const byte = Buffer.alloc(1);
  let line = "";
  while (readSync(0, byte) === 1 && byte.toString() !== "\n") line += byte.toString();
  return JSON.parse(line);
}

const held = await lock(readCall().key);
writeSync(1, `${JSON.stringify({ fence: held.fence })}\n`);
readCall();
await held.release();
writeSync(1, "{}\n");
