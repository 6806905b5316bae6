// Finds the storage that a restored service would have in common with the original cluster.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import { selectUntil } from "../../../features/backups/order.ts";
import { networkShareId } from "../../../model/spec/index.ts";
import type { DataRule } from "../../../model/state/backups/cluster-backup.ts";
import { isOutsideCluster } from "../../../model/state/backups/rehearsal.ts";
import { claimNameOf, claimSpecsOf } from "../../../model/state/claims/claim-mounts.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import { namedStorageWithoutClaims } from "../../../model/state/volumes/storage-mounts.ts";
import { allServices } from "../attachments.ts";
import type { BackupContent } from "../backup-format.ts";

export type SharedStorage = { readonly name: string; readonly writers: readonly string[] };

/** A persistent volume counts without a writer too, since deleting its claim may erase it. */
export function listSharedStorage(content: BackupContent): readonly SharedStorage[] {
  const locations = new Map(content.storage?.map((record) => [record.name, record.locations]));
  const writers = new Map<string, Set<string>>();
  const writersByClaim = new Map<string, Set<string>>();
  for (const { record } of content.objects ?? []) {
    if (record?.type !== "volume" || record.mount.readOnly) continue;
    const { mount, claim } = record;
    if (!isOutsideCluster(mount, locations.get(mount.source))) continue;
    const services = writers.getOrInsert(mount.source, new Set());
    if (claim) writersByClaim.set(`${claim.namespace}/${claim.name}`, services);
  }
  for (const spec of allServices(content)) {
    const { namespace, template } = spec;
    for (const mount of namedStorageWithoutClaims(spec, template, 1)) {
      if (mount.isWritten && isOutsideCluster(mount.spec, locations.get(mount.name)))
        writers.getOrInsert(mount.name, new Set()).add(mount.service);
    }
    for (const mount of claimSpecsOf(template).filter(({ readOnly }) => !readOnly))
      writersByClaim
        .get(`${namespace}/${claimNameOf(mount, template, 1)}`)
        ?.add(serviceKeyOf(spec));
  }
  return [...writers].map(([name, services]) => ({ name, writers: [...services] }));
}

type Restore = {
  /** All of the saved state, or the part of `namespace`. */
  readonly content: BackupContent;
  readonly namespace?: string | undefined;
  readonly cluster: string;
  readonly rules: readonly DataRule[];
  readonly untilMs: number | undefined;
};

/** The last backup of each piece of shared storage that an admin has included. */
export function findSharedBackups(
  backups: readonly BackupView[],
  { content, namespace, cluster, rules, untilMs }: Restore,
): readonly BackupView[] {
  const used = new Set(listSharedStorage(content).map(({ name }) => name));
  return rules.flatMap(({ name, isOff, shared }) => {
    const record = content.storage?.find((candidate) => candidate.name === name);
    const onShare = record?.locations.find(({ shareId }) => shareId === networkShareId);
    const isSelected = namespace === undefined || record !== undefined || used.has(name);
    const status = shared?.status ?? onShare?.backup;
    if (isOff || !isSelected || status === undefined) return [];
    const own = selectUntil(
      backups.filter(({ volume, lineage }) => volume === name && lineage === status.lineage),
      untilMs,
    );
    // A rebuilt cluster continues the lineage, and may have no backup of its own yet.
    return own.findLast((backup) => backup.cluster === cluster) ?? own.at(-1) ?? [];
  });
}

/** The directories of `x-export` outside the nodes' data directories. */
export function listExportDirectories({ services }: BackupContent): readonly string[] {
  const settings = services.flatMap(({ volumes = {} }) => Object.values(volumes));
  return [...new Set(settings.flatMap((volume) => volume.export?.directory ?? []))];
}
