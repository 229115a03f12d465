// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// In an ES module that esbuild has bundled, require() throws. So the CommonJS files of this package
// prefer process.getBuiltinModule(), which Node.js has from 20.16 on. For older versions, this file
// adds that function. Its importer loads the CommonJS files, and then calls restoreProcess().

import Module from "node:module";

const isMissing = !process.getBuiltinModule;
if (isMissing) process.getBuiltinModule = Module.createRequire(process.execPath);

export function restoreProcess() {
  if (isMissing) delete process.getBuiltinModule;
}
