import { chmodSync } from "node:fs";
import type { Server } from "node:net";

/**
 * Makes the unix socket on which a server listens, for this user and root only. Whoever can
 * connect may give orders, so that is so from the first moment, whatever the umask says.
 */
export async function listenPrivately(server: Server, path: string): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  server.once("error", reject);
  // Node makes the socket before this call returns. What other threads make meanwhile may be
  // private as well, but has to keep its owner's right to enter directories.
  const previousMask = process.umask(0o077);
  try {
    server.listen(path, resolve);
  } finally {
    process.umask(previousMask);
  }
  await promise.finally(() => server.off("error", reject));
  chmodSync(path, 0o600);
}
