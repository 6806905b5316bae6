// Preloaded into the leader and the proxy. It observes the process while a client is connected to
// its socket, and then responds with the longest stall of the event loop, in CPU milliseconds.
// If the client sends a path, it also writes a CPU profile there.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { createServer, type Socket } from "node:net";
import { isMainThread } from "node:worker_threads";

const sampleMs = 2;

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

async function startProfile(path: string): Promise<() => Promise<void>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.start");
  return async () => {
    writeFileSync(path, JSON.stringify((await session.post("Profiler.stop")).profile));
  };
}

async function observe(socket: Socket): Promise<void> {
  const path = String(await once(socket, "data")).trim();
  const saveProfile = path === "" ? undefined : await startProfile(path);
  let [lastMs, longestMs] = [threadCpuMs(), 0];
  const timer = setInterval(() => {
    const nowMs = threadCpuMs();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
  }, sampleMs);
  socket.write("\n");
  await once(socket, "end");
  clearInterval(timer);
  await saveProfile?.();
  socket.end(String(longestMs));
}

if (isMainThread) {
  createServer({ allowHalfOpen: true }, (socket) => void observe(socket))
    .listen(`/run/stall-probe.${process.pid}`)
    .unref();
}
