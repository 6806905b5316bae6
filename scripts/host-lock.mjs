// A lock that processes on one host wait for. Plain JavaScript, because the bootstrap script takes
// one before the pinned Node.js is installed.
import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Waits until no other process holds the lock of this name, and takes it.
 *
 * The lock is a listening socket in Linux's abstract namespace. The kernel releases it when its
 * holder dies, children do not inherit it, and it has no file that could belong to another user.
 * A waiting process connects to it, reads who holds it, and tries again when the connection ends.
 *
 * @param {string} name
 * @param {object} options
 * @param {string} options.description What other processes get as `holder` while they wait.
 * @param {(holder: string) => void} options.onWait
 * @param {() => void} [options.onWanted] Called when another process begins to wait for the lock.
 * @param {AbortSignal | undefined} [options.signal]
 * @returns {Promise<() => void>} A function that releases the lock.
 */
export async function acquireHostLock(name, { description, onWait, onWanted, signal }) {
  if (process.platform !== "linux") return () => undefined;
  const path = pathOf(name);
  for (;;) {
    signal?.throwIfAborted();
    const release = await tryToListen(path, description, onWanted);
    if (release !== undefined) return release;
    await waitForHolder(path, onWait, signal);
  }
}

/**
 * Waits until the present holder of a lock has released it, without taking it.
 *
 * @param {string} name
 * @param {(holder: string) => void} onWait Not called if the lock is free.
 * @param {AbortSignal} signal Ends the wait without an error.
 */
export async function waitForRelease(name, onWait, signal) {
  await waitForHolder(pathOf(name), onWait, signal);
}

/** @param {string} name */
function pathOf(name) {
  return `\0skein-lock-${name}`;
}

/**
 * @param {string} path
 * @param {string} description
 * @param {(() => void) | undefined} onWanted
 */
async function tryToListen(path, description, onWanted) {
  /** @type {Set<import("node:net").Socket>} */
  const waiters = new Set();
  const server = createServer((waiter) => {
    waiters.add(waiter);
    waiter.on("close", () => waiters.delete(waiter));
    waiter.on("error", () => undefined); // It has given up waiting.
    waiter.unref().write(description);
    onWanted?.();
  });
  try {
    await once(server.listen(path).unref(), "listening");
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code === "EADDRINUSE") return undefined;
    throw error;
  }
  return () => {
    server.close();
    for (const waiter of waiters) waiter.destroy();
  };
}

/**
 * @param {string} path
 * @param {(holder: string) => void} onWait
 * @param {AbortSignal | undefined} signal
 */
async function waitForHolder(path, onWait, signal) {
  const socket = connect({ path, ...(signal && { signal }) });
  socket.setEncoding("utf8").on("data", onWait);
  socket.on("error", () => undefined); // The holder has just ended, or the wait was cancelled.
  await new Promise((resolve) => socket.once("close", resolve));
}
