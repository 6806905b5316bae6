// Decides whether the tasks of a volume group could run on another node.

import type { NodeId } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";
import { networkShareId } from "../../spec/index.ts";
import { matchesSelector } from "../../spec/pods/label-selector.ts";
import { atRevisionOfSlot } from "../at-revision.ts";
import type { ClusterState } from "../cluster-state.ts";
import { describeUnmetConstraint, findUnmetConstraint } from "../constraints.ts";
import type { Observations } from "../observations.ts";
import { selectableLabels } from "../scheduling/node-labels.ts";
import { describeData, findLocation, isSharedWith } from "../volumes/storage.ts";
import type { StorageMount } from "../volumes/storage-mounts.ts";
import { usersOfGroup } from "./desired-groups.ts";
import { locationOn } from "./groups.ts";
import {
  initialPoolBytes,
  maxPoolsPerNode,
  type PoolStatus,
  type ReplicationReport,
} from "./replication-report.ts";
import type { VolumeGroup } from "./volume-group.ts";

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

/** Storage outside the pool that keeps the group's services on their node. */
export function findPinnedStorage(
  state: ClusterState,
  group: VolumeGroup,
): StorageMount | undefined {
  return usersOfGroup(state, group).mounts.find((mount) => {
    const location = group.volumes.includes(mount.name) ? undefined : findLocation(state, mount);
    return (
      location?.nodeId === group.primary &&
      (location.hasData || mount.kind !== "volume") &&
      !isSharedWith(state, mount.name, location, networkShareId)
    );
  });
}

export function describePinnedStorage({ service, name }: StorageMount): string {
  return `${service} also needs ${describeData(name)}, which would stay behind`;
}

export function poolStatusOf(
  { reports }: Observations,
  { id }: VolumeGroup,
  node: NodeId,
): PoolStatus | undefined {
  return reports.get(node)?.replication?.pools.find(({ group }) => group === id);
}

/** Why a node is no place for a group until the operator changes something, as a clause. */
export function placementProblem(
  { state, observations }: Cluster,
  group: VolumeGroup,
  id: NodeId,
): string | undefined {
  const node = state.nodes.get(id);
  if (node === undefined) return "it was removed";
  if (node.eligibility !== "active") return "it is draining";
  const known = { node, report: observations.reports.get(id) };
  const { mounts } = usersOfGroup(state, group);
  const services = mounts.flatMap((mount) => atRevisionOfSlot(state, mount) ?? []);
  const unmet = services.map(({ spec }) => findUnmetConstraint(spec, known)).find(Boolean);
  if (unmet !== undefined) return describeUnmetConstraint(unmet, known);
  const isOutside = ({ binding }: StorageMount) =>
    binding?.volume.record.nodes?.every((each) => !matchesSelector(each, selectableLabels(known)));
  if (mounts.some(isOutside)) return "it is outside the volume's node affinity";
  const other = group.volumes.find((name) => id !== group.primary && locationOn(state, name, id));
  return other && `it has another replica's data of ${other}`;
}

/** Why a node with this report cannot get another pool for this much data, as a clause. */
export function newPoolProblem(report: ReplicationReport | undefined, dataBytes: number) {
  if (report === undefined) return "it has not yet reported whether it supports snapshots";
  if (report.unsupported !== undefined) return report.unsupported.replace(/\.$/, "");
  if (report.pools.length >= maxPoolsPerNode)
    return `it has the maximum of ${maxPoolsPerNode} pools`;
  const neededBytes = initialPoolBytes(dataBytes);
  if (report.freeBytes >= neededBytes) return undefined;
  return `it needs ${formatBytes(neededBytes)} of disk space for a pool, but has ${formatBytes(report.freeBytes)}`;
}
