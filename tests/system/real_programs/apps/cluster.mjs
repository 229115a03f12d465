// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors
//
// usage: node cluster.mjs WORKERS SOCKET
//
// A cluster of HTTP servers that locks at import and in each request. ../referee.py describes the
// dialogue of a job with the test. No process calls exit(), so each must end by itself.

import cluster from "node:cluster";
import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";

import { withLock } from "../../../../proto/node/rlock.mjs";

const [workers, socket] = process.argv.slice(2);

async function runJob(occasion) {
  const referee = connect(process.env.REFEREE_SOCKET);
  const report = async (line) => {
    referee.write(`${line}\n`);
    return String(await once(referee, "data"));
  };

  if ((await report(`arrived ${occasion} ${process.pid}`)) !== "s") {
    await withLock("account", { waitMs: Infinity }, (lock) => report(`entered ${lock.fence}`));
  }
  referee.end("finished\n");
}

function startWorkers() {
  for (let i = 0; i < Number(workers); i++) {
    cluster.fork();
  }
}

function stopWorkers() {
  for (const worker of Object.values(cluster.workers)) {
    worker.disconnect();
  }
}

function runPrimary() {
  cluster.on("exit", (worker, status, signal) => {
    if (signal === "SIGKILL") {
      cluster.fork();
    } else if (status !== 0) {
      throw new Error(`worker ${worker.process.pid} ended with ${signal ?? status}`);
    }
  });
  process.on("SIGHUP", () => {
    stopWorkers();
    startWorkers();
  });
  process.on("SIGTERM", stopWorkers);
  startWorkers();
}

function runWorker() {
  createServer(async (_request, response) => {
    await runJob("request");
    response.end();
  }).listen(socket);
}

runJob("import").then(cluster.isPrimary ? runPrimary : runWorker);
