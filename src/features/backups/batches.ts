// Groups a node's volumes into those that are backed up at one instant.

import type { NodeId } from "../../lib/index.ts";
import { type VolumeBackup, volumeBackups } from "../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";

/** Volumes with one schedule that are read from one snapshot, or during one stop. */
export type Batch = {
  readonly members: readonly VolumeBackup[];
  readonly cron: string;
  readonly timezone: string;
  readonly method: "snapshot" | "stopped" | "live";
  readonly group: string | undefined;
};

/** Lost data is in no batch. */
export function batchesOn(state: ClusterState, node: NodeId): readonly Batch[] {
  let batches: readonly Batch[] = [];
  for (const member of volumeBackups(state)) {
    const { volume, location, spec } = member;
    if (location.nodeId !== node || location.lost) continue;
    const group = groupOfVolume(state, volume)?.id;
    const method = group ? "snapshot" : spec.stops ? "stopped" : "live";
    const own: Batch = {
      members: [member],
      cron: spec.cron,
      timezone: spec.timezone,
      method,
      group,
    };
    const joined = batches.filter((each) => belongTogether(each, own));
    const members = [...joined.flatMap((each) => each.members), member];
    batches = [...batches.filter((each) => !joined.includes(each)), { ...own, members }];
  }
  return batches;
}

function belongTogether(a: Batch, b: Batch): boolean {
  const replicas = ({ members }: Batch) =>
    new Set(
      members.flatMap(({ location: { users, slot } }) => users.map((user) => `${user}#${slot}`)),
    );
  const isAlike = (["cron", "timezone", "method", "group"] as const).every(
    (key) => a[key] === b[key],
  );
  return isAlike && (a.group !== undefined || !replicas(a).isDisjointFrom(replicas(b)));
}
