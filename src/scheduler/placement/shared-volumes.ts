import { groupIndex } from "../../lib/map-index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  compareText,
  declaredStorage,
  isLocalVolume,
  maxReplicasOf,
  type Service,
  serviceKeyOf,
} from "../../model/state/index.ts";
import type { PlacementRequest } from "./placement-request.ts";

const usersByVolume = groupIndex(
  ({ spec }: Service) => pinningVolumes(spec, 1).map(({ name }) => name),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);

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
      for (const other of usersByVolume(state.services).get(name) ?? []) group.add(other.spec);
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
