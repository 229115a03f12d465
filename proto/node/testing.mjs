// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

import { restoreProcess } from "./double/builtins.mjs";
export { enable } from "./testing.cjs";

restoreProcess();
