import type { Socket } from "node:net";
import { slowReaderTimeoutMs } from "../limits.ts";
import { setIdleTimeout } from "./direct-io.ts";
import { linger } from "./linger.ts";

/**
 * Pipes two sockets, each direction with its own half-close and backpressure. Resolves when
 * `server` closes, and keeps flushing to the client after that. Never rejects.
 */
export function relay(client: Socket, server: Socket): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  whenClosed(client, () => closeWhenSent(server));
  whenClosed(server, () => {
    linger(client);
    resolve();
  });
  pump(client, server);
  pump(server, client);
  return promise;
}

function pump(from: Socket, to: Socket): void {
  from.on("data", (chunk: Buffer) => {
    // An earlier `data` listener may have destroyed the socket.
    if (from.destroyed || !to.writable) return;
    if (!to.write(chunk)) from.pause();
  });
  to.on("drain", () => from.resume());
  // Protocol sniffing may already have consumed the EOF.
  if (from.readableEnded) to.end();
  else from.once("end", () => to.end());
  from.resume();
}

function whenClosed(socket: Socket, callback: () => void): void {
  if (socket.destroyed) callback();
  else socket.once("close", callback);
}

/** Closes the socket once it is flushed, or when the peer stops reading. */
function closeWhenSent(socket: Socket): void {
  setIdleTimeout(socket, slowReaderTimeoutMs, () => socket.destroy());
  socket.destroySoon();
}
