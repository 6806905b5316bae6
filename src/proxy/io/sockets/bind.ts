// Binds TCP servers: dual-stack, shared with SO_REUSEPORT, or on an inherited socket.

import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";
import { takeInheritedSocket } from "../../../lib/io/inherited-sockets.ts";

/** A bind address that stands for all IPv4 and IPv6 addresses. */
export const dualStackWildcard = "*";

/** A worker's role on a shared port: the `first` checks that it is free, and the others `join`. */
export type PortSharing = "first" | "join";

/** Makes a server listen. Rejects if the port cannot be bound. */
export async function bind(
  server: Server,
  host: string,
  port: number,
  sharing?: PortSharing,
): Promise<void> {
  for (const each of host === dualStackWildcard ? ["::", "0.0.0.0"] : [host]) {
    const open = takeInheritedSocket({ protocol: "tcp", host: each, port });
    if (open !== undefined) return await listen(server, open);
  }
  if (sharing !== undefined) {
    await listen(server, {
      host: sharing === "first" ? await probeExclusiveBind(host, port) : host,
      port,
      reusePort: true,
    });
    return;
  }
  if (host !== dualStackWildcard) {
    await listen(server, { host, port });
    return;
  }
  // `::` also accepts IPv4. Fall back to IPv4 alone if IPv6 is unavailable or its port is taken.
  await listen(server, { host: "::", port }).catch(() => listen(server, { host: "0.0.0.0", port }));
}

/** Rejects if the port is taken. `reusePort` alone would share it with any program that sets it. */
async function probeExclusiveBind(host: string, port: number): Promise<string> {
  const probe = createServer();
  await bind(probe, host, port);
  const bound = boundAddress(probe);
  probe.close();
  return bound;
}

export function boundAddress(listening: Server): string {
  return (listening.address() as AddressInfo).address;
}

/** Makes a server listen on another server's socket. */
export function adoptListener(server: Server, bound: Server): Promise<void> {
  return listen(server, bound);
}

async function listen(
  server: Server,
  where:
    | Server
    | { readonly fd: number }
    | { readonly host: string; readonly port: number; readonly reusePort?: boolean },
): Promise<void> {
  await once(server.listen(where, 1024), "listening");
}
