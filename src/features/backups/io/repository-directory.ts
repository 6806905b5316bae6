// Keeps a new repository off the mount point of a disk that is not mounted.

import { readFile, realpath } from "node:fs/promises";
import { codeOf } from "../../../lib/index.ts";
import { BackupError } from "../errors.ts";

export async function checkRepositoryDirectory(path: string, fstab = "/etc/fstab"): Promise<void> {
  const real = await realpath(path).catch((error: unknown) => {
    throw codeOf(error) === "ENOENT"
      ? new BackupError("invalid", `The directory ${path} does not exist. Create or mount it.`)
      : error;
  });
  const mounted = await readMountPoints("/proc/self/mounts");
  const missing = (await readMountPoints(fstab)).find(
    (point) => `${real}/`.startsWith(`${point}/`) && !mounted.includes(point),
  );
  if (missing === undefined) return;
  throw new BackupError(
    "invalid",
    `${fstab} puts ${path} on ${missing}, which is not mounted. Mount it.`,
  );
}

async function readMountPoints(table: string): Promise<readonly string[]> {
  const lines = await readFile(table, "utf8").catch(() => "");
  return Array.from(lines.matchAll(/^[ \t]*[^#\s]+[ \t]+(\/\S+?)\/*[ \t]/gm), ([, point = ""]) =>
    point.replaceAll("\\040", " "),
  );
}
