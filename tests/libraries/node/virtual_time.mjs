// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Stops the module's clocks and timers until a test advances them.

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

import { Client } from "../../../proto/node/rlock.mjs";
import { LONG_MS, waitUntil } from "./stage.mjs";

export let nowMs = 1000;
const timers = new Set();
const { readSync } = fs;

export function stopClocks() {
  performance.now = () => nowMs;
  fs.readSync = (file, buffer, ...rest) =>
    fs.readlinkSync(`/proc/self/fd/${file}`) === "/proc/uptime"
      ? buffer.write(`${nowMs / 1000}`)
      : readSync(file, buffer, ...rest);
  syncBuiltinESMExports();
  globalThis.setTimeout = (fire, ms) => {
    const timer = setInterval(() => {}, LONG_MS); // keeps the program alive, as the real one would
    timers.add(Object.assign(timer, { fire, dueMs: nowMs + ms }));
    return timer;
  };
  globalThis.clearTimeout = (timer) => {
    clearInterval(timer);
    timers.delete(timer);
  };
}

/** To the module, this is a pause: its timers fire late. */
export function passHere(ms) {
  nowMs += ms;
  for (const timer of [...timers].filter(({ dueMs }) => dueMs <= nowMs)) {
    clearTimeout(timer);
    timer.fire();
  }
}

/** Like ask(), but blocks the event loop. */
export function askSync(wish) {
  fs.writeSync(1, `\nstage: ${wish}\n`);
  readSync(0, Buffer.alloc("done\n".length));
}

export function blockEventLoop(ms) {
  askSync(`pass ${ms}`);
  passHere(ms);
}

/** Advances the clock just enough for overdue timers to fire, until the condition is true. */
export async function runUntil(condition) {
  let nSteps = 0;
  await waitUntil(() => {
    if (nSteps++ < 500) passHere(1);
    return condition();
  });
}

/** A new client learns how far the daemon's clock is ahead. */
export function openClient(t) {
  const client = new Client();
  t.after(() => client.close());
  return client;
}
