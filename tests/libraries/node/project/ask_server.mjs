// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// usage: node ask_server.mjs SERVER SOCKET
//
// Starts a built Nitro server on a Unix socket, and prints its answer to one request. See
// tests/release/packages/bundle_node.sh.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";

const [program, socketPath] = process.argv.slice(2);
const env = { ...process.env, NITRO_UNIX_SOCKET: socketPath };
const server = spawn(process.execPath, [program], { env, stdio: ["ignore", "pipe", "inherit"] });
try {
  await once(server.stdout, "data"); // "Listening on ..."
  const [response] = await once(get({ socketPath, agent: false }), "response");
  console.log(await text(response));
} finally {
  server.kill();
}
