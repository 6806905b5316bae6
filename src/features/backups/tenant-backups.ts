// Confines a token to its own backups in a repository that all namespaces share.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { locationsOfData } from "../../model/state/backups/data-locations.ts";
import { type ClusterState, recordNameOf } from "../../model/state/index.ts";
import { isInScope } from "../../model/state/namespace-scope.ts";
import { declaredProtection } from "../../model/state/volumes/declared-protection.ts";

/**
 * Owning a name is not enough, since another namespace may have had it before. `within` has the
 * token's namespaces, and is undefined if it has all.
 */
export function filterOwnBackups(
  state: ClusterState,
  backups: readonly BackupView[],
  within: readonly string[] | undefined,
): readonly BackupView[] {
  if (within === undefined) return backups;
  return backups.filter(({ volume, namespace, lineage }) => {
    if (namespace !== undefined) return isInScope(within, namespace);
    // An external volume, or an old backup. An admin has chosen a volume's own repository.
    if (declaredProtection(state, recordNameOf(state, volume)).backup) return true;
    return locationsOfData(state, volume).some(({ backup }) => backup?.lineage === lineage);
  });
}
