// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Runs the text of the README's first examples, of its web handler in Express, and of its shutdown.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { request } from "node:http";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { call, runJob, withLock } from "../../../proto/node/rlock.mjs";
import { DAILY, ask, lastRunOf, somebodyWaits, waitUntil } from "./stage.mjs";

const DEBIAN_MODULES = "/usr/share/nodejs";
const EXAMPLE = /^\/\/ orders\.mjs\nimport .*?\n(.*?)^```/ms;

/** A database whose transactions see only what others have committed. */
class Shop {
  charges = [];
  beforeCommit = () => {};
  #paid = new Set();

  async transaction(work) {
    const transaction = { paid: new Set(this.#paid) };
    await work(transaction);
    await this.beforeCommit();
    for (const id of transaction.paid) this.#paid.add(id);
  }
}

/** Starts the example. Returns its shop, and a function that pays and returns the HTTP status. */
async function serve(t, edit = (code) => code) {
  // Only Debian's own build of Node.js searches the directory in which Debian has its modules.
  const require = createRequire(import.meta.url);
  process.env.NODE_PATH = DEBIAN_MODULES;
  require("node:module")._initPaths();
  const shop = new Shop();
  const names = {
    app: require("express")(),
    db: shop,
    withLock,
    isPaid: async ({ paid }, id) => paid.has(Number(id)),
    markPaid: async ({ paid }, id) => paid.add(Number(id)),
    charge: async (id) => shop.charges.push(Number(id)),
  };
  const [, code] = readFileSync("proto/node/README.md", "utf8").match(EXAMPLE);
  new Function(...Object.keys(names), edit(code))(...Object.values(names));
  const server = names.app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const pay = async (id) => {
    const url = `http://127.0.0.1:${server.address().port}/orders/${id}/pay`;
    const [response] = await once(request(url, { method: "POST", agent: false }).end(), "response");
    return response.resume().statusCode;
  };
  return { shop, pay };
}

async function chargesOnce(t) {
  const { shop, pay } = await serve(t);
  let hasAnswered = false;
  // The first commit is as late as it can be: the other request has already made its move.
  const hasMoved = () => hasAnswered || shop.charges.length > 1 || somebodyWaits();
  shop.beforeCommit = async () => {
    shop.beforeCommit = () => {};
    await waitUntil(hasMoved);
  };
  const replies = ["7", "07"].map((id) => pay(id).finally(() => (hasAnswered = true)));
  const statuses = await Promise.all(replies);
  assert.deepEqual(shop.charges, [7]);
  assert.match(statuses.sort().join(), /^200,(200|409)$/); // 409 on a very slow machine
  assert.equal(await pay(7), 200);
  assert.deepEqual(shop.charges, [7]);
}

async function limitsTheHold(t) {
  const { shop, pay } = await serve(t);
  let holder;
  shop.beforeCommit = async () => {
    [holder] = (await call("inspect", { key: "order/7", limit: 1 })).holders;
  };
  assert.equal(await pay(7), 200);
  assert(holder.max_hold_ms > 0);
}

async function reportsConflict(t) {
  for (const wait of ["waitMs: 2000", "waitMs: 0"]) {
    const { shop, pay } = await serve(t, (code) => code.replace(/waitMs: \d+/, wait));
    assert.equal(await withLock("order/7", () => pay(7)), 409, wait);
    assert.deepEqual(shop.charges, []);
  }
}

if (existsSync(`${DEBIAN_MODULES}/express`)) {
  test("two requests at once charge an order once", chargesOnce);
  test("the commit is inside a lock that ends by itself", limitsTheHold);
  test("a request for an order that stays locked gets 409", reportsConflict);
} else {
  await ask("skip the packages node-express");
}

/** @param {number} index @param {Record<string, unknown>} names Also replace the imports. */
function runExample(index, names) {
  const blocks = [...readFileSync("proto/node/README.md", "utf8").matchAll(/^```js\n(.*?)^```/gms)];
  const code = `return (async () => {${blocks[index][1].replace(/^import .*/gm, "")}})();`;
  return new Function(...Object.keys(names), code)(...Object.values(names));
}

test("the first example locks an order", async () => {
  let found;
  const chargeUnlessPaid = async () => (found = await call("inspect", { key: "order/8" }));
  await runExample(0, { withLock, id: 8, chargeUnlessPaid });
  assert.equal(found.state, "held");
});

test("the second example runs a job once, and its failure reaches no scheduler", async () => {
  const failure = new Error("the disk is full");
  const logged = [];
  let tick;
  await runExample(1, {
    runJob,
    cron: { schedule: (_times, callback) => (tick = callback) },
    console: { error: (error) => logged.push(error) },
    backUp: () => Promise.reject(failure),
  });
  await Promise.all([tick(), tick(), tick()]);
  assert.deepEqual(logged, [failure]);
  assert.equal((await lastRunOf("backup")).exit_status, 1);
});

/**
 * Starts the example for a deploy, with a scheduler that ticks twice at once. A line of input is
 * the result of the work.
 * @param {import("node:test").TestContext} t @param {string} key
 * @param {(code: string) => string} edit
 */
function startScheduler(t, key, edit = (code) => code) {
  const readme = readFileSync("proto/node/README.md", "utf8");
  const [, code] = readme.match(/^\/\/ scheduler\.mjs\n(?:import [^\n]*\n)*(.*?)^```/ms);
  const program = `
    import { once } from "node:events";
    import { runJob } from "./proto/node/rlock.mjs";
    const cron = {
      schedule(_times, tick) {
        setImmediate(() => [tick(), tick()]);
        return { stop: () => console.log("stopped") };
      },
    };
    async function backUp() {
      console.log("working");
      if (String(await once(process.stdin, "data")) === "failure") throw new Error("disk full");
    }
    ${edit(code).replace('"backup"', JSON.stringify(key))}`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program]);
  t.after(() => child.kill("SIGKILL"));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return { child, exited: once(child, "exit"), readLine: async () => (await lines.next()).value };
}

for (const [signal, result, status] of [["SIGTERM", "success", 0], ["SIGINT", "failure", 1]]) {
  test(`after ${signal}, the example for a deploy waits for a job's ${result}`, async (t) => {
    const { child, exited, readLine } = startScheduler(t, result);
    assert.equal(await readLine(), "working");
    for (const _ of ["first", "repeated"]) {
      child.kill(signal);
      assert.equal(await readLine(), "stopped");
    }
    child.stdin.write(result);
    assert.deepEqual(await exited, [0, null]);
    assert.equal((await lastRunOf(result)).exit_status, status);
  });
}

test("without that handler, a deploy costs the period's run", async (t) => {
  const withoutHandler = (code) => code.replace(/^process\.on.*/m, "");
  const { child, exited, readLine } = startScheduler(t, "cut short", withoutHandler);
  assert.equal(await readLine(), "working");
  child.kill("SIGTERM");
  assert.deepEqual(await exited, [null, "SIGTERM"]);
  assert.equal((await lastRunOf("cut short")).exit_status, undefined);
  assert.equal(await runJob("cut short", DAILY, () => {}), false);
});
