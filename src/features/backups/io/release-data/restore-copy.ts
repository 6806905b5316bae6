// Builds the files of a restore point beside their volume, from where a restore moves them in. The
// restore point stays, since its files may be shared with others.

import { existsSync } from "node:fs";
import { copyFile, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type Abortable, abortOnDispose } from "../../../../lib/index.ts";
import { syncFileSystem } from "../../../../lib/io/atomic-file.ts";
import { assembleCopy, isComplete } from "../../../volumes/io/databases/lasting-copy.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { keptPathOf, pointKeeperOf, syncSuffix } from "../databases/kept-files.ts";
import { listRoots, type Subject } from "../databases/restore-files.ts";
import { partialSuffix, removeTree } from "../download.ts";
import { requireRoomForCopy, watchRoom } from "../restore-room.ts";
import { canClone, storePathOf } from "./point-store.ts";
import { syncStateName } from "./save-session.ts";

export async function buildPointFiles(deps: BackupDeps, subject: Subject, { signal }: Abortable) {
  const { restore, data } = subject;
  // An anonymous volume that only the newer version has stays as it is.
  const copies = (await listRoots(deps, data, { signal }))
    .map((root) => ({ root, copy: join(storePathOf(deps, data.volume, root), data.id) }))
    .filter(({ copy }) => isComplete(copy));
  if (copies.length === 0)
    throw new BackupError(
      "not_found",
      `${data.node} no longer has the restore point of ${data.volume}. Restore a backup instead.`,
    );
  for (const { root, copy } of copies) {
    const target = keptPathOf(root, pointKeeperOf(restore));
    if (existsSync(target)) continue;
    const [disk, partial] = [dirname(target), target + partialSuffix];
    await removeTree(partial, { signal });
    if (!(await canClone(disk, { path: copy })))
      await requireRoomForCopy(deps, { from: copy, to: disk, offer: "" }, { signal });
    using watching = new DisposableStack();
    const lowSpace = watchRoom(deps, disk, { signal: abortOnDispose(watching) });
    const options = { signal: AbortSignal.any([signal, lowSpace]) };
    const tree = await assembleCopy(copy, partial, options);
    const syncState = join(copy, syncStateName);
    if (existsSync(syncState)) await copyFile(syncState, target + syncSuffix);
    await syncFileSystem(disk, options);
    await rename(tree, target);
    await removeTree(partial, options);
  }
}
