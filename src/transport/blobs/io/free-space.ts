// Keeps large writes from filling the disk that holds the Raft log.

import { statfs } from "node:fs/promises";
import { formatBytes } from "../../../lib/units.ts";
import { ContentError } from "../errors.ts";

/** Space reserved for the Raft log. A daemon that cannot write it exits. */
const reservedBytes = 256 * 2 ** 20;
export const freeSpaceCheckBytes = reservedBytes / 8;

/** @throws ContentError `too_large` if writing `bytes` more would use the reserved space. */
export async function requireFreeSpace(directory: string, bytes = 0): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize >= bytes + reservedBytes) return;
  const [free, needed] = [bavail * bsize, bytes + reservedBytes].map(formatBytes);
  const message = `Not enough disk space in ${directory}: ${free} free, at least ${needed} needed. Free some space.`;
  throw new ContentError("too_large", message);
}
