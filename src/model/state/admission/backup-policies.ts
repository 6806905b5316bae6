// Decides which backups, and which of their secrets, a deploy token or Git source may use.

import type { ServiceSpec } from "../../spec/index.ts";
import type { BackupSpec } from "../../spec/storage/protection-spec.ts";
import { volumesWithSource } from "../claims/claims.ts";
import type { ClusterState } from "../cluster-state.ts";
import { sameValue } from "../same-value.ts";
import { recordsWithSecret } from "../secrets/stored-value-references.ts";
import { expandVolumeName } from "../volumes/storage-mounts.ts";
import { resourceKey } from "./resource.ts";
import { type ResourceUse, resourceUses } from "./resource-uses.ts";
import type { Tenant } from "./tenant.ts";

type VolumeWithBackup = { readonly source: string; readonly backup: BackupSpec };

/**
 * The daemon would connect to any address. So a token can only repeat what an admin has deployed,
 * or use a repository that an admin has assigned to the namespace.
 */
export function findUnapprovedBackups(tenant: Tenant, spec: ServiceSpec): VolumeWithBackup[] {
  return listBackups(spec).filter(({ source, backup }) => {
    const repository = resourceKey({ kind: "repository", name: backup.repository });
    const isAssigned = tenant.state.owners?.get(repository)?.namespace === spec.namespace;
    const isDeployed = tenant.ownSpecs.some(
      ({ namespace, volumes }) =>
        namespace === spec.namespace && sameValue(volumes?.[source]?.backup, backup),
    );
    return !isAssigned && !isDeployed && !isRecorded(tenant.state, spec, { source, backup });
  });
}

/** Whether a spec needs a secret only for backups that its volumes have already, as after `down`. */
export function continuesBackups(state: ClusterState, spec: ServiceSpec, use: ResourceUse) {
  if (use.kind !== "secret" || use.access !== "backup") return false;
  return listBackups(spec)
    .filter(({ backup }) => backup.secret === use.name)
    .every((volume) => isRecorded(state, spec, volume));
}

/**
 * The secrets of backups that a spec would be the first to read. They outlive their namespace's
 * services, so whoever gets the namespace next could otherwise open the repository.
 */
export function findBackupSecretReads(tenant: Tenant, spec: ServiceSpec): readonly string[] {
  const { state } = tenant;
  const isForBackups = (use: ResourceUse) =>
    recordsWithSecret(state, use).length > 0 || tenant.uses({ ...use, access: "backup" });
  return resourceUses(spec)
    .filter((use) => use.kind === "secret" && use.access !== "backup")
    .filter((use) => !tenant.uses(use) && isForBackups(use))
    .map(({ name }) => name);
}

function listBackups({ volumes = {} }: ServiceSpec): readonly VolumeWithBackup[] {
  return Object.entries(volumes).flatMap(([source, { backup }]) =>
    backup ? { source, backup } : [],
  );
}

function isRecorded(state: ClusterState, spec: ServiceSpec, { source, backup }: VolumeWithBackup) {
  const name = expandVolumeName(source, spec, { slot: 1 });
  const record = state.storage?.get(name);
  // The backups of a claim come from an admin's class, and are not the namespace's to repeat.
  if (volumesWithSource(state, name).length > 0) return false;
  return record?.namespace === spec.namespace && sameValue(record.protection?.backup, backup);
}
