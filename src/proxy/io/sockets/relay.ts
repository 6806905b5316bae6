import type { Socket } from "node:net";
import { slowReaderTimeoutMs } from "../limits.ts";
import { afterSilence } from "./direct-io.ts";
import { linger } from "./linger.ts";

/**
 * Joins a client's connection with the one that serves it, each direction with its own
 * half-close and its own back-pressure. Resolves when the serving one has closed; what the
 * client still has to read of it goes on its way. Never rejects.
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
    // Who has looked at the octets before may have hung up because of them.
    if (from.destroyed || !to.writable) return;
    if (!to.write(chunk)) from.pause();
  });
  to.on("drain", () => from.resume());
  // Who waited for a first octet may have seen the end already.
  if (from.readableEnded) to.end();
  else from.once("end", () => to.end());
  from.resume();
}

function whenClosed(socket: Socket, act: () => void): void {
  if (socket.destroyed) act();
  else socket.once("close", act);
}

/** Closes it when all has been sent, or when the other side does not read any more. */
function closeWhenSent(socket: Socket): void {
  afterSilence(socket, slowReaderTimeoutMs, () => socket.destroy());
  socket.destroySoon();
}
