// Prevents two daemons from running with the same node identity.

import { existsSync, readFileSync } from "node:fs";
import { hostname, networkInterfaces } from "node:os";
import { join } from "node:path";
import { CodedError } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { isDirectoryInUse } from "../../raft/io/directory-lock.ts";
import { isDuplicateRunning } from "../../transport/io/join/duplicate-node.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import type { Identity } from "../../transport/io/pki/identity.ts";
import type { NodeContext } from "../context.ts";
import { resolveNodePaths } from "../paths.ts";

/** Stores this node's last committed address, so that it is known before the log is read. */
export const addressFileName = "address";

/** Keeps the committed address on disk. Returns a function that unsubscribes. */
export function persistAddress(
  dataDirectory: string,
  { self, state }: Pick<NodeContext, "self" | "state">,
): () => void {
  let saved: string | undefined;
  const save = () => {
    const address = state.get().nodes.get(self)?.address;
    if (address === undefined || address === saved) return;
    saved = address;
    writeFileAtomicSync(join(dataDirectory, addressFileName), address);
  };
  save();
  return state.subscribe(save);
}

/**
 * Two daemons with one identity would both run the node's tasks and both vote. Call this before
 * opening the log or touching a container.
 * @throws CodedError `forbidden`, after which systemd does not restart the daemon. Otherwise the
 * copy, with its stale log, would take over at the original's next restart.
 */
export async function assertNoDuplicate(
  dataDirectory: string,
  options: { readonly identity: Identity; readonly signal: AbortSignal },
): Promise<void> {
  const file = join(dataDirectory, addressFileName);
  if (!existsSync(file)) return;
  const address = readFileSync(file, "utf8");
  if (!isDirectoryInUse(resolveNodePaths(dataDirectory).log))
    return await assertNoDuplicateAt(address, { ...options, dataDirectory });
  // This is the running daemon's own directory. Reporting it as a copy would advise deleting its
  // only data.
  const { identity, signal } = options;
  if (!(await isDuplicateRunning(identity, { address, where: undefined, signal }))) return;
  throw new CodedError(
    "forbidden",
    `This node's daemon is already running with ${dataDirectory}. To change its flags, stop it and start it with the new ones; for an installed service, pass them to \`install\`.`,
  );
}

/**
 * Throws if a daemon with this identity responds at `address`. The one at the committed address is
 * the real node.
 */
export async function assertNoDuplicateAt(
  address: string,
  {
    dataDirectory,
    identity,
    signal,
  }: {
    readonly dataDirectory: string;
    readonly identity: Identity;
    readonly signal: AbortSignal;
  },
): Promise<void> {
  const where = { directory: dataDirectory, host: hostname() };
  if (!(await isDuplicateRunning(identity, { address, where, signal }))) return;
  throw new CodedError(
    "forbidden",
    `This node's daemon is already running at ${address}: ${dataDirectory} is in use there, or is a copy. To move the node here, stop the other daemon first. To add this host as another node, run: ${rejoinCommand} --name NAME`,
  );
}

/**
 * Finds the daemon of which a data directory is a copy, and tells it of the copy. No daemon may run
 * with that directory.
 */
export async function findOriginal(
  dataDirectory: string,
  { identity, signal }: { readonly identity: Identity; readonly signal: AbortSignal },
): Promise<"this_host" | "another_host" | undefined> {
  const file = join(dataDirectory, addressFileName);
  if (!existsSync(file)) return undefined;
  const address = readFileSync(file, "utf8");
  const where = { directory: dataDirectory, host: hostname() };
  if (!(await isDuplicateRunning(identity, { address, where, signal }))) return undefined;
  return isAddressOfThisHost(address) ? "this_host" : "another_host";
}

export function isAddressOfThisHost(address: string): boolean {
  const { host } = splitPeerAddress(address);
  const own = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  return host.startsWith("127.") || own.some((entry) => entry.address === host);
}
