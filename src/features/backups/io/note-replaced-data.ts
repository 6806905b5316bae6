// Records that a restore or an import has replaced data of this node, so that a backup follows.

import { selectChanges, startController } from "../../../lib/index.ts";
import { findRestoreOfData } from "../../../model/state/backups/restores.ts";
import { mayHaveBackups, volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { BackupDeps } from "./backup-deps.ts";
import type { NodeBackups } from "./node-backups.ts";

const replacingPurposes = ["restored", "imported"];

/** The status is written while the files are replaced, in case of a crash, and again afterwards. */
export function noteReplacedData(
  { state, self, clock, logger }: BackupDeps,
  load: () => Promise<NodeBackups>,
): AsyncDisposable {
  let replaced = new Set<string>();
  const unrecorded = new Set<string>();
  const listReplaced = () => {
    const now = state.get();
    const locked = (now.volumeLocks ?? [])
      .filter(({ nodes, purpose }) => nodes.includes(self) && replacingPurposes.includes(purpose))
      .flatMap(({ volumes }) => volumes);
    if ((locked.length === 0 && !now.restores?.length) || !mayHaveBackups(now)) return [];
    const restored = volumeBackups(now).filter(
      ({ volume, location }) => location.nodeId === self && findRestoreOfData(now, volume),
    );
    return [...locked, ...restored.map(({ volume }) => volume)];
  };
  // A pass could miss a short lock.
  const changes = selectChanges(state, (now) => [now.volumeLocks, now.restores]);
  const unsubscribe = changes.subscribe(() => {
    const current = new Set(listReplaced());
    for (const volume of current.symmetricDifference(replaced)) unrecorded.add(volume);
    replaced = current;
    if (unrecorded.size > 0) controller.wake();
  });
  const controller = startController({
    reconcile: async (options) => {
      for (const volume of unrecorded) {
        await (await load()).noteReplaced(volume, options);
        unrecorded.delete(volume);
      }
    },
    retryMaxMs: 30_000,
    failureMessage: "cannot record that data needs a new backup",
    clock,
    logger,
  });
  const running = new AsyncDisposableStack();
  running.use(controller);
  running.defer(unsubscribe);
  return running;
}
