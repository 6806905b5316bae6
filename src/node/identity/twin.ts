import { existsSync, readFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { CodedError } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import { isDirectoryInUse } from "../../raft/io/directory-lock.ts";
import { meetsTwin } from "../../transport/io/join/twin.ts";
import type { Identity } from "../../transport/io/pki/identity.ts";
import type { NodeContext } from "../context.ts";
import { pathsOf } from "../paths.ts";

/** Where others reach this node, as was agreed last: known before the log is read. */
const fileName = "address";

/** Keeps the agreed address on disk. Returns the undo. */
export function noteAddress(
  dataDirectory: string,
  { self, state }: Pick<NodeContext, "self" | "state">,
): () => void {
  let noted: string | undefined;
  const look = () => {
    const address = state.get().nodes.get(self)?.address;
    if (address === undefined || address === noted) return;
    noted = address;
    writeFileAtomicSync(join(dataDirectory, fileName), address);
  };
  look();
  return state.subscribe(look);
}

/**
 * Two daemons with one identity would both run the node's tasks, and vote twice. The later one
 * does nothing of the kind: it has not opened the log yet, nor looked at a container.
 * @throws CodedError `forbidden`, for which systemd does not start it again: a copy would run at
 *   the next restart of the original, with an outdated log.
 */
export async function refuseTwin(
  dataDirectory: string,
  options: { readonly identity: Identity; readonly signal: AbortSignal },
): Promise<void> {
  const file = join(dataDirectory, fileName);
  if (!existsSync(file)) return;
  const address = readFileSync(file, "utf8");
  if (!isDirectoryInUse(pathsOf(dataDirectory).log))
    return await refuseTwinAt(address, { ...options, dataDirectory });
  // Told of a copy, the daemon that runs would have somebody delete its only data.
  const { identity, signal } = options;
  if (!(await meetsTwin(identity, { address, where: undefined, signal }))) return;
  throw new CodedError(
    "forbidden",
    `The daemon of this node runs already, with ${dataDirectory}. To change its flags, stop it and start it with them; for an installed service, give them to \`install\`.`,
  );
}

/** The same for a daemon that runs: the one at the agreed address is the node. */
export async function refuseTwinAt(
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
  if (!(await meetsTwin(identity, { address, where, signal }))) return;
  throw new CodedError(
    "forbidden",
    `The daemon of this node runs already, at ${address}: ${dataDirectory} is in use there, or was copied. To add this machine to the cluster, start it with another --data-dir, --join and a new token. To move the node here, stop the other daemon first.`,
  );
}
