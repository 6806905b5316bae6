// Preloaded into a daemon and its proxy. It answers each connection with the bytes that survive a
// full garbage collection. If the client sends a path, it also writes a heap snapshot there.

import { once } from "node:events";
import { Session } from "node:inspector/promises";
import { createServer, type Socket } from "node:net";
import { writeHeapSnapshot } from "node:v8";
import { isMainThread } from "node:worker_threads";

const session = new Session();

async function measure(socket: Socket): Promise<void> {
  const snapshotPath = String(await once(socket, "data")).trim();
  await session.post("HeapProfiler.collectGarbage");
  const { heapUsed, external } = process.memoryUsage();
  if (snapshotPath !== "") writeHeapSnapshot(snapshotPath);
  socket.end(String(heapUsed + external));
}

const role = process.argv.find((word) => word === "daemon" || word === "proxy");
if (isMainThread && role !== undefined) {
  session.connect();
  createServer((socket) => void measure(socket))
    .listen(`/run/heap-probe.${role}`)
    .unref();
}
