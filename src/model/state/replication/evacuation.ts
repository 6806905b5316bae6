// Decides whether a volume group has to leave a healthy primary.

import type { ClusterState } from "../cluster-state.ts";
import { desiredReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import type { StorageMount } from "../volumes/storage-mounts.ts";
import { usersOfGroup } from "./desired-groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

/**
 * True if the primary is draining, or if it is cordoned and one of the group's replicas needs a new
 * task, as after `kubectl drain`. A cordon alone moves nothing.
 */
export function mustLeavePrimary(state: ClusterState, group: VolumeGroup): boolean {
  const node = state.nodes.get(group.primary);
  if (node?.eligibility === "drain") return true;
  if (!node?.isCordoned) return false;
  return usersOfGroup(state, group).mounts.some((mount) => isKeptOutByCordon(state, mount));
}

function isKeptOutByCordon(state: ClusterState, mount: StorageMount): boolean {
  const service = state.services.get(mount.service);
  if (service === undefined || service.spec.isStopped) return false;
  if (service.spec.template.sandbox?.scheduling?.toleratesCordon) return false;
  const running = tasksOf(state, mount.service).filter(({ desired }) => desired === "running");
  const filledSlots = new Set(running.map(({ slot }) => slot));
  return filledSlots.size < desiredReplicas(service) && !filledSlots.has(mount.slot);
}
