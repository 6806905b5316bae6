// A claim that is deleted and created again gets a volume of another name. Its backups stay its own.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { isProvisionedFor } from "../../model/state/claims/bind-claims.ts";
import { volumesWithSource } from "../../model/state/claims/claims.ts";
import type { ClusterState } from "../../model/state/index.ts";

export type BackupSubject = {
  readonly volume: string;
  readonly claim?: { readonly namespace: string; readonly name: string } | undefined;
};

/** A host path has no claim here, since it may back several. */
export function toBackupSubject(state: ClusterState, volume: string): BackupSubject {
  const bound = volumesWithSource(state, volume).find(
    ({ record }) => record.mount.kind === "volume",
  );
  return { volume, claim: bound?.record.claim };
}

export function isBackupOf({ volume, claim }: BackupSubject, backup: BackupView): boolean {
  if (backup.volume === volume) return true;
  if (claim === undefined) return false;
  // Old backups have no such labels.
  if (backup.kind === undefined) return isProvisionedFor(claim, backup.volume);
  return (
    backup.kind === "volume" && backup.namespace === claim.namespace && backup.claim === claim.name
  );
}
