import { type AddressInfo, createServer, type Server } from "node:net";
import { takeSocket } from "../../../lib/io/listening.ts";

/** As a host to bind: all that the machine has, of IPv4 and IPv6. */
export const everyAddress = "*";

/** Of a port at which several workers listen: the `first` has it alone until others `join`. */
export type Sharing = "first" | "join";

/** Has a server listen; rejects when it cannot. */
export async function bind(
  server: Server,
  host: string,
  port: number,
  sharing?: Sharing,
): Promise<void> {
  for (const each of host === everyAddress ? ["::", "0.0.0.0"] : [host]) {
    const open = takeSocket({ protocol: "tcp", host: each, port });
    if (open !== undefined) return await listen(server, open);
  }
  if (sharing !== undefined) {
    await listen(server, {
      host: sharing === "first" ? await freeHost(host, port) : host,
      port,
      reusePort: true,
    });
    return;
  }
  if (host !== everyAddress) {
    await listen(server, { host, port });
    return;
  }
  // `::` takes IPv4 as well. Where there is no IPv6, or another program has that port of it, the
  // older half is served alone.
  await listen(server, { host: "::", port }).catch(() => listen(server, { host: "0.0.0.0", port }));
}

/** Rejects when the port is taken. With `reusePort` it would be shared with whoever set that too. */
async function freeHost(host: string, port: number): Promise<string> {
  const trial = createServer();
  await bind(trial, host, port);
  const bound = hostOf(trial);
  trial.close();
  return bound;
}

export function hostOf(listening: Server): string {
  return (listening.address() as AddressInfo).address;
}

/** Has a server listen at a port that another server has bound. */
export function takeOver(server: Server, bound: Server): Promise<void> {
  return listen(server, bound);
}

async function listen(
  server: Server,
  where:
    | Server
    | { readonly fd: number }
    | { readonly host: string; readonly port: number; readonly reusePort?: boolean },
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  server.once("error", reject);
  server.listen(where, 1024, resolve);
  await promise.finally(() => {
    server.off("error", reject);
    server.off("listening", resolve);
  });
}
