// Applies the commands that create and change volume groups. See docs/design/storage.md.

import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { advanceOperation, staleGroup } from "../replication/advance-operation.ts";
import { beginOperation } from "../replication/begin-operation.ts";
import {
  endOperation,
  markDeleted,
  withGroup,
  withLeaseExtension,
  withoutEmptyLocations,
} from "../replication/group-changes.ts";
import type { GroupChange } from "../replication/group-commands.ts";
import { groupsOf, isDeleted, joiningVolumes } from "../replication/groups.ts";
import type { VolumeGroup } from "../replication/volume-group.ts";
import { sameValue } from "../same-value.ts";

export function createVolumeGroup(
  state: ClusterState,
  { namespace, volumes, policy, primary }: CommandOf<"create_volume_group">,
): ApplyResult {
  if (volumes.length === 0) return rejected(state, "invalid", "A volume group needs a volume.");
  const group: VolumeGroup = {
    id: `${state.clusterId.replace(/[^a-zA-Z0-9]/g, "").slice(0, 8) || "0"}-${state.index}`,
    namespace,
    volumes: [],
    policy,
    epoch: 0,
    origins: [],
    isActive: false,
    primary,
    standbys: [],
    inSync: [],
    retired: [],
  };
  const request = { kind: "convert", volumes } as const;
  return beginOperation(state, group, { kind: "begin", request, isAutomatic: true });
}

export function updateVolumeGroup(
  state: ClusterState,
  { group: id, epoch, change }: CommandOf<"update_volume_group">,
): ApplyResult {
  const group = groupsOf(state).get(id);
  if (group === undefined || (isDeleted(group) && change.kind !== "forget_copy"))
    return rejected(state, "stale", "The volume was deleted in the meantime. See: skein volume ls");
  if (group.epoch !== epoch) return staleGroup(state, group);
  if ("operation" in change) return advanceOperation(state, group, change);
  if (change.kind === "begin") return beginOperation(state, group, change);
  if (change.kind === "discard")
    return epoch === 0 ? accepted(discard(state, group)) : staleGroup(state, group);
  const next = changeGroup(state, group, change);
  return next === undefined ? staleGroup(state, group) : accepted(withGroup(state, next));
}

/** Undefined if the change does not fit the group's present state. */
function changeGroup(
  state: ClusterState,
  group: VolumeGroup,
  change: Exclude<GroupChange, { operation: number } | { kind: "begin" | "discard" }>,
): VolumeGroup | undefined {
  const { operation, isActive, fence } = group;
  switch (change.kind) {
    case "configure":
      return operation === undefined ? configure(state, group, change) : undefined;
    case "confirm_fence":
      // A failover counts the lease from its beginning, so the lease must have held by then.
      if (fence?.leaseMs !== change.leaseMs || operation?.phase === "fencing") return undefined;
      return { ...group, fence: { ...fence, isConfirmed: true } };
    case "extend_lease":
      if (fence === undefined || operation?.request.kind === "failover") return undefined;
      return withLeaseExtension(state, group, change.durationMs);
    case "end_lease_extension": {
      const { leaseExtension, ...rest } = group;
      return leaseExtension?.id === change.id ? rest : undefined;
    }
    case "set_in_sync":
      if (operation?.phase === "choosing" || !sameValue(change.before, group.inSync))
        return undefined;
      return { ...group, inSync: change.nodes.filter((node) => group.standbys.includes(node)) };
    case "forget_copy":
      return { ...group, retired: group.retired.filter((node) => node !== change.node) };
    case "activate":
      if (isActive || group.epoch === 0 || (operation && operation.phase !== "promoting"))
        return undefined;
      return { ...endOperation(group), isActive: true };
  }
}

function configure(
  { nodes }: ClusterState,
  { fence, ...group }: VolumeGroup,
  { policy, standbys, leaseMs }: Extract<GroupChange, { kind: "configure" }>,
): VolumeGroup | undefined {
  const { primary, retired } = group;
  if (standbys.some((node) => !nodes.has(node) || node === primary || retired.includes(node)))
    return undefined;
  // Without tasks there is nothing to confirm: the primary applies this before it activates.
  const isConfirmed = fence?.leaseMs === leaseMs ? fence?.isConfirmed === true : !group.isActive;
  return {
    ...group,
    policy,
    standbys,
    inSync: group.inSync.filter((node) => standbys.includes(node)),
    retired: [...retired, ...group.standbys.filter((node) => !standbys.includes(node))],
    ...(leaseMs !== undefined && { fence: { leaseMs, isConfirmed } }),
  };
}

/** Gives up a first conversion. Volumes that never held data may then be placed elsewhere. */
function discard(state: ClusterState, group: VolumeGroup): ClusterState {
  const released = withoutEmptyLocations(state, joiningVolumes(group), group.primary);
  return withGroup(released, markDeleted(state, group));
}
