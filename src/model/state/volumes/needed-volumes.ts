// Finds the data that would be lost if some nodes were removed.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { networkShareId } from "../../spec/index.ts";
import { type ClusterState, compareText } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import { groupOfVolume } from "../replication/groups.ts";
import { findLocation, isSharedWith, reportedProbe, storageOf } from "./storage.ts";
import { allStorageMounts, perNodeSlot } from "./storage-mounts.ts";
import type { StorageLocation } from "./storage-record.ts";

/** A storage name, and the services that need its data. */
export type NeededVolume = {
  readonly volume: string;
  readonly services: readonly ServiceKey[];
};

/** The storage that services would lose with these nodes. */
export function neededVolumesOn(
  state: ClusterState,
  nodes: readonly NodeId[],
  observations?: Observations,
): readonly NeededVolume[] {
  const users = new Map<string, Set<ServiceKey>>();
  for (const mount of allStorageMounts(state)) {
    const location = findLocation(state, mount);
    if (location && isOnlyOn({ state, observations }, nodes, mount.name, location))
      users.getOrInsert(mount.name, new Set()).add(mount.service);
  }
  return [...users]
    .sort(([a], [b]) => compareText(a, b))
    .map(([volume, services]) => ({ volume, services: [...services].sort(compareText) }));
}

/**
 * All recorded data that the cluster would lose with these nodes, including that of services which
 * are down.
 */
export function storageLeftOn(
  state: ClusterState,
  nodes: readonly NodeId[],
  observations?: Observations,
) {
  const needed = new Map(
    neededVolumesOn(state, nodes, observations).map(({ volume, services }) => [volume, services]),
  );
  return [...storageOf(state)]
    .sort(([a], [b]) => compareText(a, b))
    .flatMap(([name, { kind, locations }]) => {
      const location = locations.find((each) =>
        isOnlyOn({ state, observations }, nodes, name, each),
      );
      if (location === undefined) return [];
      const { replacement } = location;
      const successor = replacement && !nodes.includes(replacement) && state.nodes.get(replacement);
      const standbys = (groupOfVolume(state, name)?.standbys ?? [])
        .filter((id) => !nodes.includes(id))
        .flatMap((id) => state.nodes.get(id)?.name ?? []);
      return {
        name,
        kind,
        services: needed.get(name) ?? [],
        ...(successor && { replacement: successor.name }),
        ...(standbys.length > 0 && { standbys }),
        ...(location.backup?.success && { backupAtMs: location.backup.success.atMs }),
      };
    });
}

type Inputs = { readonly state: ClusterState; readonly observations: Observations | undefined };

/** Whether a location has data that no node but these can reach. */
function isOnlyOn(
  { state, observations }: Inputs,
  nodes: readonly NodeId[],
  name: string,
  location: StorageLocation,
): boolean {
  const { nodeId, slot, hasData, lost, shareId } = location;
  if (
    !nodes.includes(nodeId) ||
    !hasData ||
    lost ||
    slot === perNodeSlot ||
    shareId === networkShareId
  )
    return false;
  const canReach = (id: NodeId) =>
    isSharedWith(
      state,
      name,
      location,
      observations && reportedProbe(observations, id, name)?.shareId,
    );
  return !state.nodes.keys().some((id) => !nodes.includes(id) && canReach(id));
}
