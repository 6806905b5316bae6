// Finds the other members of a task's store, which placement treats like replicas of its service.

import type { NodeId, ServiceKey } from "../../lib/index.ts";
import { findLocation, type StorageMount, serviceKeyOf } from "../../model/state/index.ts";
import { findPeerStorage, isDeclaredData } from "../../model/state/volumes/store-members.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import { findStorageSharers } from "./shared-volumes.ts";

export type StorePeers = {
  /** The other members that are placed already. */
  readonly nodes: ReadonlyMap<ServiceKey, NodeId>;
  /** The members whose specs show separate data, placed or not. */
  readonly declared: ReadonlySet<ServiceKey>;
};

/**
 * A task that shares storage with a member, such as a job that prepares its volume, may be placed
 * first and then chooses the member's node. It therefore has that member's peers.
 */
export function findStorePeers(
  view: SchedulerView,
  usages: NodeUsages,
  request: PlacementRequest,
): StorePeers {
  const together = [request.service.spec, ...findStorageSharers(view.state, request)];
  const togetherKeys = new Set(together.map(serviceKeyOf));
  const mounts = together
    .flatMap((spec) => findPeerStorage(view.state, spec))
    .filter((mount) => !togetherKeys.has(mount.service) && !isKnownToBeAbsent(view, mount));
  const nodes = new Map<ServiceKey, NodeId>();
  for (const mount of mounts) {
    const node = usages.locationOf(mount) ?? usages.lastNodeOf(mount.service, mount.slot);
    if (node !== undefined) nodes.getOrInsert(mount.service, node);
  }
  return { nodes, declared: new Set(mounts.filter(isDeclaredData).map(({ service }) => service)) };
}

/** Only a start shows whether an image declares volumes. Until then, it is assumed to. */
function isKnownToBeAbsent(view: SchedulerView, mount: StorageMount): boolean {
  if (mount.kind !== "image" || findLocation(view.state, mount) !== undefined) return false;
  return view.committedTasks(mount.service).some((task) => {
    const status = view.status(task);
    return status?.phase === "running" && status.holdsVolumes !== true;
  });
}

/** Counts the service's own tasks and the other members of its store on each node. */
export function countSiblingsAndPeers(
  { siblings }: PlacementRequest,
  peers: StorePeers,
): ReadonlyMap<NodeId, number> {
  if (peers.nodes.size === 0) return siblings;
  const counts = new Map(siblings);
  for (const node of peers.nodes.values()) counts.set(node, (counts.get(node) ?? 0) + 1);
  return counts;
}
