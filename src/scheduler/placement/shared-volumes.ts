import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  declaredStorage,
  isLocalVolume,
  maxReplicasOf,
} from "../../model/state/index.ts";
import type { PlacementRequest } from "./placement-request.ts";

const usersByServices = new WeakMap<object, ReadonlyMap<string, readonly ServiceSpec[]>>();

/**
 * Finds the services that share local volumes with this one, directly or transitively. Their
 * replicas of the same slot must run on the same node.
 */
export function findVolumeSharers(
  state: ClusterState,
  { service, slot }: PlacementRequest,
): readonly ServiceSpec[] {
  const group = new Set([service.spec]);
  for (const spec of group) {
    for (const { name } of pinningVolumes(spec, 1)) {
      for (const other of indexVolumeUsers(state).get(name) ?? []) group.add(other);
    }
  }
  group.delete(service.spec);
  return [...group].filter((each) => slot <= ("replicas" in each.mode ? maxReplicasOf(each) : 1));
}

export function pinningVolumes(spec: ServiceSpec, slot: number) {
  return declaredStorage(spec, spec.template, slot).filter(
    (mount) => isLocalVolume(mount) && !mount.isRoaming,
  );
}

function indexVolumeUsers({ services }: ClusterState): ReadonlyMap<string, readonly ServiceSpec[]> {
  return usersByServices.getOrInsertComputed(services, () => {
    const users = new Map<string, ServiceSpec[]>();
    for (const { spec } of services.values()) {
      for (const { name } of pinningVolumes(spec, 1)) users.getOrInsert(name, []).push(spec);
    }
    return users;
  });
}
