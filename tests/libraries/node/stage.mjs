// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Shared helpers of the tests for Node.js. tests/libraries/test_node.c runs the tests, with a
// daemon and a Redis, and carries out the requests that tests/lib/real/guest.h lists.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { tmpdir, uptime } from "node:os";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

import { Client, call } from "../../../proto/node/rlock.mjs";

export const LONG_MS = 60_000; // which a good run never needs
export const DAILY = { oncePerMs: 86_400_000 }; // never ends, because it is noon for the daemon

export const range = (n) => Array.from({ length: n }, (_, i) => i);
export const aborted = (signal) => waitUntil(() => signal.aborted);

export async function ask(wish) {
  const answers = createInterface({ input: process.stdin });
  process.stdout.write(`\nstage: ${wish}\n`);
  const [line] = await once(answers, "line");
  assert.equal(line, "done");
  answers.close();
}

export async function restart(how = "kill") {
  await ask(how);
  await ask("start");
}

/** The reply's first line, of one command past the daemon: "+OK", ":1", "$-1". */
export async function redis(...words) {
  const connection = connect(process.env.REDIS_SOCKET).setEncoding("utf8");
  // If Redis restricts the daemon, this user still has all rights; else it is unknown.
  connection.write(`AUTH probe any\r\n${words.join(" ")}\r\n`);
  let lines = [];
  for (let said = ""; lines.length < 3; lines = said.split("\r\n")) {
    said += (await once(connection, "data"))[0];
  }
  connection.destroy();
  return lines[1];
}

export async function waitUntil(condition) {
  const end = process.uptime() + LONG_MS / 1000; // some tests replace performance.now()
  while (!(await condition())) {
    assert(process.uptime() < end, "never became true");
    await setTimeout(1);
  }
}

/** Fakes the global timers and Date, and returns the function that advances them. */
export function fakeTimers(t) {
  const timers = new Set();
  let nowMs = Date.now();
  t.mock.method(Date, "now", () => nowMs);
  t.mock.method(globalThis, "clearTimeout", (timer) => timers.delete(timer));
  t.mock.method(globalThis, "setTimeout", (fire, ms) => {
    assert(ms < 2 ** 31);
    const timer = { fire, dueMs: nowMs + ms };
    timers.add(timer);
    return timer;
  });
  return (ms) => {
    const endMs = nowMs + ms;
    const next = () => [...timers].sort((a, b) => a.dueMs - b.dueMs)[0];
    for (let timer; (timer = next())?.dueMs <= endMs; timer.fire()) {
      timers.delete(timer);
      nowMs = timer.dueMs;
    }
    nowMs = endMs;
  };
}

/** Returns the error with which the action fails, whose stack must show the awaiting function. */
export async function failureOf(action) {
  async function awaitingCaller() {
    await action();
  }
  const error = await awaitingCaller().then(() => assert.fail("no failure"), (caught) => caught);
  assert.match(error.stack, /awaitingCaller/);
  assert(error.stack.includes(error.message));
  return error;
}

export const nobodyWaits = async () => (await call("stats")).claims_waiting === 0;
export const somebodyWaits = async () => !(await nobodyWaits());
/** After each test nobody holds or wants a lock. */
export const isQuiet = async () => (await nobodyWaits()) && (await call("stats")).leases_held === 0;

/**
 * Waits until the record of a job has a run that has ended, and returns that run.
 * @param {string} key @param {typeof call} callDaemon
 */
export async function lastRunOf(key, callDaemon = call) {
  let run;
  await waitUntil(async () => {
    const { jobs } = await callDaemon("jobs", { key }).catch(() => ({ jobs: [] })); // a recovery
    run = jobs[0]?.last_run;
    return run?.ended;
  });
  return run;
}

/**
 * A daemon that says what the test wants, to one client. `answer` gets the method of a request and
 * returns { result } or { error }, or a promise of one; undefined: there is no reply yet.
 */
export class FakeDaemon {
  static hello = { defaults: { attempt_timeout_ms: 1000 }, session: { grace_ms: LONG_MS } };
  static grant = (ttlMs) => ({ ttl_ms: ttlMs, valid_until_ms: uptime() * 1000 + ttlMs });
  requests = []; // all that it has read
  #server = createServer((socket) => this.#serve(socket));

  static async open(answer) {
    const daemon = new FakeDaemon();
    daemon.answer = answer;
    daemon.directory = await mkdtemp(`${tmpdir()}/rlock-`);
    daemon.#server.listen(`${daemon.directory}/socket`);
    await once(daemon.#server, "listening");
    daemon.client = new Client(`${daemon.directory}/socket`);
    return daemon;
  }

  #serve(socket) {
    this.socket = socket;
    const lines = createInterface({ input: socket }).on("error", () => {});
    lines.on("line", async (line) => {
      const request = JSON.parse(line);
      this.requests.push(request);
      const told = request.id === undefined ? undefined : await this.answer(request.method);
      if (told) this.say({ id: request.id, ...told });
    });
  }

  /** The first such request. */
  async read(method) {
    const find = () => this.requests.find((request) => request.method === method);
    await waitUntil(find);
    return find();
  }

  say(message) {
    this.socket.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
  }

  notify(method, params) {
    this.say({ method, params });
  }

  /** Ends the connection, and accepts no other. */
  vanish() {
    this.socket?.destroy();
    this.#server.close();
  }

  async close() {
    await this.client.close();
    this.vanish();
    await rm(this.directory, { recursive: true });
  }
}

/** A place for one at a time. */
export class Alone {
  nVisits = 0;
  #isTaken = false;

  async visit(work) {
    assert(!this.#isTaken, "two hold the same lock");
    this.#isTaken = true;
    await work?.();
    this.#isTaken = false;
    this.nVisits++;
  }
}

/** The same numbers below n each time. */
export function makeDice(seed) {
  let state = seed;
  return (n) => (state = (state * 48271) % 2147483647) % n;
}
