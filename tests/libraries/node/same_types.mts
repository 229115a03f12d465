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
