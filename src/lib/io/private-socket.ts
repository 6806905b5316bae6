import { once } from "node:events";
import { chmodSync } from "node:fs";
import { connect, type Server } from "node:net";

/**
 * Listens on a Unix socket that only this user and root can access. Connecting grants control, so
 * the socket is private from its creation, regardless of umask.
 */
export async function listenPrivately(server: Server, path: string): Promise<void> {
  // Node creates the socket synchronously. The mask also applies to other threads, so it must leave
  // the owner's execute bit for their directories.
  const previousMask = process.umask(0o077);
  try {
    server.listen(path);
  } finally {
    process.umask(previousMask);
  }
  await once(server, "listening");
  chmodSync(path, 0o600);
}

/** Whether a process accepts connections on a Unix socket. */
export async function isListening(path: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const socket = connect({ path });
  socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
  return await promise.finally(() => socket.destroy());
}
