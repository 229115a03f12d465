// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// A route of a Nitro server. See tests/release/packages/bundle_node.sh.

/* global defineEventHandler */

import { call, tryLock, withLock } from "rlock";
import { enable } from "rlock/testing";

export default defineEventHandler(async () => {
  const { state } = await withLock("route", () => call("inspect", { key: "route" }));
  const double = enable();
  double.makeBusy("route");
  const isBusy = (await tryLock("route")) === null;
  double.disable();
  return state === "held" && isBusy ? "passed" : "failed";
});
