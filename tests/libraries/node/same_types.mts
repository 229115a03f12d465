// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Compiles only if the module's source and its declarations agree. See check_types.sh.

import * as declared from "./rlock.mjs";
import * as source from "./source.mjs";
import * as declaredTesting from "./testing.cjs";
import * as testingSource from "./testing_source.cjs";

// The source has everything that is declared, with the declared types.
export const implemented: typeof declared = source;
export const enable: typeof declaredTesting.enable = testingSource.enable;

// The source has no other public names. A client's `path` is not part of the interface.
type Names<T> = Record<keyof T, unknown>;
export const moduleNames: Names<typeof source> = declared;
export const clientNames: Names<Omit<source.Client, "path">> = new declared.Client();
export const lockNames: Names<source.SourceLock> = await declared.lock("k");

// The module changes no argument, so it accepts constants. An option can be undefined.
interface Terms {
  readonly keys: readonly string[];
}
const keys = ["a", "b"] as const;
const options = { waitMs: 1, shared: true, note: "n", signal: undefined } as const;
const terms: Terms = { keys };
for (const api of [declared, new declared.Client()]) {
  await (await api.lock(keys, options)).refresh({ ttlMs: undefined, note: undefined } as const);
  await api.tryLock(keys, options);
  await api.withLock(keys, () => 1);
  await api.withLock(keys, options, () => 1);
  await api.withLock(keys, undefined, () => 1);
  await api.runJob(keys[0], { oncePerMs: 1000, overdueMs: undefined } as const, () => 1);
  await api.call("lock", terms);
  api.watch(keys[0], { signal: undefined } as const);
}
export const key: string | undefined = new declared.RlockError("", "held", options).data.key;

// A mock can declare its keys as a mutable array.
export const mock: typeof declared.tryLock = async (_keys: string | string[]) => null;
