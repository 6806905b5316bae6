// Checks invariant 6: data never has less protection than was last declared for it.

import { backupSecretsOn, volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { type ClusterState, findStoredValue } from "../../../src/model/state/index.ts";
import { groupOfVolume } from "../../../src/model/state/replication/groups.ts";

/** What the operator has written. A repository's secret has the repository's name. */
export type Settings = { readonly copies: number; readonly repository: string | undefined };

export const unprotected: Settings = { copies: 0, repository: undefined };

/**
 * It learns the declarations from the operator alone. It compares them with the work that nodes are
 * given, and reads neither a spec's nor a record's settings.
 */
export class ProtectionOracle {
  /** By the name of each volume that has data. */
  readonly declared = new Map<string, Settings>();

  /** After every log entry. */
  checkEntry(before: ClusterState, after: ClusterState): void {
    for (const [volume, { copies, repository }] of this.declared) {
      const kept = countCopies(after, volume);
      if (kept < copies && kept < countCopies(before, volume))
        fail(`${volume} falls to ${kept} of ${copies} copies`);
      if (repository !== undefined) checkBackup(after, volume, repository);
    }
  }

  /** Once the cluster has converged. What the operator has ended must be gone too. */
  checkConverged(state: ClusterState): void {
    for (const [volume, { repository }] of this.declared) {
      if (repository === undefined && findBackup(state, volume))
        fail(`${volume} is still backed up`);
      const pool = groupOfVolume(state, volume)?.volumes ?? [volume];
      const desired = Math.max(1, ...pool.map((name) => this.declared.get(name)?.copies ?? 1));
      const copies = countCopies(state, volume);
      if (copies !== desired) fail(`${volume} has ${copies} copies instead of ${desired}`);
    }
  }
}

function countCopies(state: ClusterState, volume: string): number {
  return 1 + (groupOfVolume(state, volume)?.standbys.length ?? 0);
}

function findBackup(state: ClusterState, volume: string) {
  return volumeBackups(state).find((backup) => backup.volume === volume);
}

function checkBackup(state: ClusterState, volume: string, repository: string): void {
  const backup = findBackup(state, volume);
  if (backup?.spec.repository !== `/${repository}`)
    fail(`${volume} is not backed up to /${repository}`);
  if (backup.spec.before?.command !== `dump ${repository}`)
    fail(`${volume} has lost the command before its backups`);
  if (findStoredValue(state, { kind: "secret", name: repository }) === undefined)
    fail(`the secret of ${volume} was deleted`);
  if (!backupSecretsOn(state, backup.location.nodeId).includes(repository))
    fail(`the node of ${volume} does not get its secret`);
}

function fail(message: string): never {
  throw new Error(`invariant 6: ${message}`);
}
