// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Acquires the lock "k" and blocks its event loop, as a worker thread or a worker of a cluster.

/* global Atomics, SharedArrayBuffer */

import { lock } from "../../../proto/node/rlock.mjs";
import { LONG_MS } from "./stage.mjs";

await lock("k");
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5 * LONG_MS);
throw new Error("the test has not ended this holder");
