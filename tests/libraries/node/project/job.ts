// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// usage: node job.js double|daemon
//
// Tests a locked function in TypeScript. See tests/release/packages/install_node.sh.

import { strict as assert } from "node:assert";
import { Lock, RlockError, runJob, withLock } from "rlock";
import { Controller, enable } from "rlock/testing";

function job<T>(work: (lock: Lock) => T): Promise<T> {
  return withLock(["job"] as const, { waitMs: 0 } as const, work);
}

const isHeld = (error: unknown) => error instanceof RlockError && error.code === "held";

async function main(double: Controller | undefined) {
  const first: number = await job((lock) => lock.fence);
  assert.ok((await job((lock) => lock.fence)) > first);
  await job(() => assert.rejects(job(() => {}), isHeld));
  assert.equal(await runJob("weekly", { oncePerMs: 604_800_000 }, () => {}), true);
  if (double) {
    double.makeBusy("job");
    await assert.rejects(job(() => {}), isHeld);
    // @ts-expect-error The types are not `any`.
    assert.throws(() => double.makeBusy(1));
  }
  console.log("passed");
}

main(process.argv[2] === "double" ? enable() : undefined);
