// Finds all storage that has to move together with a volume.

import type { NodeId, ServiceKey } from "../../lib/index.ts";
import {
  allStorageMounts,
  type ClusterState,
  findLocation,
  perNodeSlot,
  recordNameOf,
  type StorageLocation,
  type StorageMount,
  storageOf,
} from "../../model/state/index.ts";

/** One replica's use of a recorded location. */
export type StorageBinding = {
  readonly name: string;
  readonly kind: StorageMount["kind"];
  readonly service: ServiceKey;
  readonly slot: number;
  readonly location: StorageLocation;
};

/**
 * Returns all storage of the replicas that follow a volume off a node. A replica needs its storage
 * on one node, so this is transitive over volumes. Host paths are listed, but are not moved.
 */
export function bindingsMovingWith(
  state: ClusterState,
  volume: string,
  from: NodeId,
): readonly StorageBinding[] {
  const replicas = [
    ...Map.groupBy(allBindings(state), ({ service, slot }) => `${service}#${slot}`).values(),
  ];
  const isMoved = ({ kind, location }: StorageBinding) =>
    kind !== "path" && location.nodeId === from;
  const names = new Set([recordNameOf(state, volume)]);
  const bindings = new Set<StorageBinding>();
  for (const name of names) {
    const users = replicas.filter((all) => all.some((each) => each.name === name && isMoved(each)));
    for (const binding of users.flat()) {
      bindings.add(binding);
      if (isMoved(binding)) names.add(binding.name);
    }
  }
  return [...bindings];
}

/** Includes removed services, which could not return if their storage were split. */
function allBindings(state: ClusterState): readonly StorageBinding[] {
  const current = allStorageMounts(state).flatMap((mount) => {
    const location = findLocation(state, mount);
    return location === undefined ? [] : { ...mount, location };
  });
  const former = [...storageOf(state)].flatMap(([name, { kind, locations }]) =>
    locations
      .filter(({ slot, hasData, lost }) => slot !== perNodeSlot && hasData && !lost)
      .flatMap((location) =>
        location.users
          .filter((service) => !state.services.has(service))
          .map((service) => ({ name, kind, service, slot: location.slot, location })),
      ),
  );
  return [...current, ...former];
}
