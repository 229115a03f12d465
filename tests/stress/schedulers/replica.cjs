// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// A replica with node-cron; see schedulers.py.

const { once } = require("node:events");
const cron = require("node-cron");
const rlock = require("../../../proto/node/rlock.cjs");

const { KEY, PERIOD, TICK_MINUTES } = process.env;

/** @param {string} state */
function pauseIn(state) {
  console.log(state);
  return once(process.stdin, "data");
}

async function tick() {
  const ran = await rlock.runJob(KEY, { oncePerMs: PERIOD * 1000 }, () => pauseIn("working"));
  console.log(ran ? "ran" : "skipped");
}

// By default, a tick is dropped if a busy machine delays it by a second.
const options = { timezone: "UTC", missedExecutionTolerance: 30000 };
pauseIn("ready").then(() => cron.schedule(`*/${TICK_MINUTES} * * * *`, tick, options));
