// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

/**
 * The controller of the test double in double/. testing.d.cts declares and explains the interface.
 */

"use strict";

const { Double } = require("./double/daemon.cjs");
const { findKeyFault } = require("./double/params.cjs");

const DOUBLE = Symbol.for("rlock.testing"); // the global in which rlock.mjs looks for the double

/** @returns {InstanceType<typeof Double> | undefined} */
const enabledDouble = () => Reflect.get(globalThis, DOUBLE);

/** @returns {import("./testing.cjs").Controller} */
function enable() {
  enabledDouble()?.stop();
  const double = new Double();
  Reflect.set(globalThis, DOUBLE, double);

  const apply = (/** @type {() => void} */ change) => {
    if (enabledDouble() !== double) throw new Error("this test double has been disabled");
    change();
    double.flush();
  };
  return {
    makeBusy: (key) => apply(() => double.makeBusy(checkKey(key))),
    makeFree: (key) => apply(() => double.makeFree(checkKey(key))),
    lose: (key) => apply(() => double.lose(checkKey(key))),
    makeUnavailable: () => apply(() => double.setAvailable(false)),
    makeAvailable: () => apply(() => double.setAvailable(true)),
    disable() {
      if (enabledDouble() === double) Reflect.deleteProperty(globalThis, DOUBLE);
      double.stop();
    },
  };
}

/** @param {string} key */
function checkKey(key) {
  const fault = findKeyFault(key);
  if (fault) throw new TypeError(fault);
  return key;
}

exports.enable = enable;
