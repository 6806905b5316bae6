import { statfs } from "node:fs/promises";
import { formatBytes } from "../../../lib/units.ts";
import { ContentError } from "../errors.ts";

/** The log lies on the same disk, and a daemon that cannot write it ends. */
const spareBytes = 256 * 2 ** 20;
export const lookForRoomEveryBytes = spareBytes / 8;

/** @throws ContentError `too_large` unless so many more bytes leave the log its room. */
export async function requireRoom(directory: string, bytes = 0): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize >= bytes + spareBytes) return;
  const [free, needed] = [bavail * bsize, bytes + spareBytes].map(formatBytes);
  const what = `The disk of ${directory} has ${free} free, and at least ${needed} are needed. Free some space.`;
  throw new ContentError("too_large", what);
}
