import { chmodSync } from "node:fs";
import type { Server } from "node:net";

/**
 * Listens on a Unix socket that only this user and root can access. Connecting grants control, so
 * the socket is private from its creation, regardless of umask.
 */
export async function listenPrivately(server: Server, path: string): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  server.once("error", reject);
  // Node creates the socket synchronously. The mask also applies to other threads, so it must leave
  // the owner's execute bit for their directories.
  const previousMask = process.umask(0o077);
  try {
    server.listen(path, resolve);
  } finally {
    process.umask(previousMask);
  }
  await promise.finally(() => server.off("error", reject));
  chmodSync(path, 0o600);
}
