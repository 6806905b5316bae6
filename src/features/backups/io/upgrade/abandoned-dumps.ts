// Deletes the dumps of upgrades that have ended while this daemon was down.

import { existsSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { BackupDeps } from "../backup-deps.ts";

/** Unlike a download, the dump of an upgrade cannot be made again, and has to outlast a restart. */
export function upgradesPath({ dataDirectory }: BackupDeps): string {
  return join(dataDirectory, "skein-upgrades");
}

export async function deleteAbandonedDumps(deps: BackupDeps): Promise<void> {
  const directory = upgradesPath(deps);
  const names = existsSync(directory) ? await readdir(directory) : [];
  if (names.length === 0) return;
  await deps.catchUp(deps);
  const { restores = [] } = deps.state.get();
  for (const name of names) {
    if (restores.some(({ id }) => name.includes(`-${id}-`))) continue;
    await rm(join(directory, name), { recursive: true, force: true });
  }
}
