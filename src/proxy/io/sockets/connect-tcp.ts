// Opens outbound TCP and unix connections, and handles socket errors.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { formatSeconds } from "../../../lib/units.ts";
import { setPeerTimeout } from "./peer-timeout.ts";
import { ReplicaSocket } from "./replica-socket.ts";

/** Idle time before the kernel sends TCP keep-alive probes. */
export const keepAliveDelayMs = 10_000;

function ignore(): void {
  // Callers act on the `close` event that follows every error.
}

/** Prevents a socket's errors from crashing the process. */
export function absorbErrors(socket: { on(event: "error", listener: () => void): unknown }): void {
  socket.on("error", ignore);
}

/** For TLS sockets: after a corrupt record or a fatal alert, Node emits an error but stays open. */
export function closeOnError(socket: Socket): void {
  socket.on("error", () => socket.destroy());
}

/** Returns a connected socket that is not being read yet. Rejects on refusal or timeout. */
export function connectTcp({
  host,
  port,
  timeoutMs,
  source,
}: {
  readonly host: string;
  readonly port: number;
  readonly timeoutMs: number;
  readonly source?: { readonly localAddress: string; readonly localPort: number } | undefined;
}): Promise<Socket> {
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  const options = { keepAlive: true, keepAliveInitialDelay: keepAliveDelayMs, noDelay: true };
  const socket = new ReplicaSocket({ ...options, allowHalfOpen: true });
  socket.connect({ host, port, ...source });
  const timer = setPeerTimeout(() => {
    socket.destroy(
      new Error(`Connection to ${host}:${port} timed out after ${formatSeconds(timeoutMs)}.`),
    );
  }, timeoutMs);
  absorbErrors(socket);
  socket.once("error", reject);
  socket.once("close", () => clearTimeout(timer));
  socket.once("connect", () => {
    clearTimeout(timer);
    socket.off("error", reject);
    resolve(socket);
  });
  return promise;
}

/** Rejects if nothing listens at `path`. */
export async function connectUnix(path: string): Promise<Socket> {
  const socket = connect({ path, allowHalfOpen: true });
  absorbErrors(socket);
  await once(socket, "connect");
  return socket;
}

/** Connects to a socket of the daemon, and names the node that the connection is to or from. */
export async function connectNodeSocket(path: string, node: string): Promise<Socket> {
  const socket = await connectUnix(path);
  socket.write(`${node}\n`);
  return socket;
}
