// Tracks which node owns a data directory, to detect containers orphaned by an earlier identity of
// this host.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFile, realpath } from "node:fs/promises";
import { createServer } from "node:net";
import { join, posix } from "node:path";
import { codeOf, type NodeId } from "../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import { isListening } from "../../../lib/io/private-socket.ts";
import { findMount, isPathWithin, readMounts } from "./mount-table.ts";

/**
 * The file that names the directory's node. It survives a copy or move, and is replaced when the
 * host rejoins as a new node.
 */
const markerName = "node";

/**
 * Returns a directory's location as device and path, which is comparable across mount namespaces.
 */
export async function resolveDataLocation(directory: string): Promise<string | undefined> {
  try {
    const path = await realpath(directory);
    const mount = await findMount(path);
    return `${mount.device} ${posix.join(mount.root, posix.relative(mount.at, path))}`;
  } catch {
    return undefined; // Unknown on systems other than Linux.
  }
}

/** Marks the directory as owned by the node, and returns its location. */
export async function claimDataDirectory(
  directory: string,
  nodeId: NodeId,
): Promise<string | undefined> {
  createDirectorySync(directory);
  // Write only if it changed, so that a daemon can restart on a full disk.
  if ((await readOwner(directory)) !== nodeId)
    await writeFileAtomic(join(directory, markerName), nodeId, { mode: 0o644 });
  return await resolveDataLocation(directory);
}

/**
 * Whether a node has certainly abandoned its data directory: the location is visible from here, and
 * is now empty or owned by another node. A stopped daemon does not count.
 */
export async function hasAbandonedLocation(nodeId: string, location: string): Promise<boolean> {
  const paths = (await readMounts().catch(() => [])).flatMap(({ device, root, at }) => {
    const path = location.startsWith(`${device} /`) ? location.slice(device.length + 1) : undefined;
    return path !== undefined && isPathWithin(path, root)
      ? [posix.join(at, posix.relative(root, path))]
      : [];
  });
  if (paths.length === 0) return false;
  const owners = await Promise.all(paths.map(readOwner));
  return (
    owners.every((owner) => owner !== nodeId && owner !== "unknown") &&
    !(await isNodeRunningLocally(nodeId))
  );
}

/** Returns an empty string if the directory has no owner. */
async function readOwner(path: string): Promise<string> {
  try {
    return await readFile(join(path, markerName), "utf8");
  } catch (error) {
    return codeOf(error) === "ENOENT" || codeOf(error) === "ENOTDIR" ? "" : "unknown";
  }
}

/** An abstract socket name, which has no file and disappears with the process. */
function livenessSocketName(nodeId: string): string {
  return `\0skein-${createHash("sha256").update(nodeId).digest("hex").slice(0, 32)}`;
}

/** Shows other daemons on this host that the node is running, even if its data has moved. */
export async function openLivenessSocket(nodeId: NodeId): Promise<Disposable> {
  const server = createServer((socket) => socket.destroy()).on("error", () => undefined);
  await once(server.listen(livenessSocketName(nodeId)).unref(), "listening").catch(() => undefined);
  return { [Symbol.dispose]: () => void server.close() };
}

/** Whether the node's daemon is running on this host. */
export async function isNodeRunningLocally(nodeId: string): Promise<boolean> {
  return await isListening(livenessSocketName(nodeId));
}
