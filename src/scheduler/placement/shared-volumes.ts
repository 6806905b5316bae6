import { groupIndex } from "../../lib/map-index.ts";
import { runsPerNode, type ServiceSpec } from "../../model/spec/index.ts";
import { servicesThatMayBind } from "../../model/state/claims/claim-mounts.ts";
import {
  type ClusterState,
  claimedStorage,
  compareText,
  isLocalVolume,
  maxReplicasOf,
  namedStorageWithoutClaims,
  type Service,
  serviceKeyOf,
} from "../../model/state/index.ts";
import type { PlacementRequest } from "./placement-request.ts";

function indexByMounts(mountsOf: (spec: ServiceSpec) => readonly { readonly name: string }[]) {
  return groupIndex(
    ({ spec }: Service) => mountsOf(spec).map(({ name }) => name),
    (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
  );
}

const usersByVolume = indexByMounts((spec) => pinningVolumes(spec, 1));
const usersByPath = indexByMounts(localPaths);
const writersByPath = indexByMounts((spec) => localPaths(spec).filter((each) => each.isWritten));

/**
 * Finds the services that share local volumes with this one, directly or transitively. Their
 * replicas of the same slot must run on the same node.
 */
export function findVolumeSharers(
  state: ClusterState,
  request: PlacementRequest,
): readonly ServiceSpec[] {
  return findConnected(request, (spec) => volumeUsers(state, spec));
}

/** Like `findVolumeSharers`, but a host path also links two services if either writes to it. */
export function findStorageSharers(
  state: ClusterState,
  request: PlacementRequest,
): readonly ServiceSpec[] {
  return findConnected(request, (spec) => [
    ...volumeUsers(state, spec),
    ...localPaths(spec).flatMap(
      ({ name, isWritten }) =>
        (isWritten ? usersByPath : writersByPath)(state.services).get(name) ?? [],
    ),
  ]);
}

function volumeUsers(state: ClusterState, spec: ServiceSpec): readonly Service[] {
  const localClaims = (user: ServiceSpec) =>
    claimedStorage(state, user, user.template, 1).filter(({ isShared }) => !isShared);
  return [
    ...pinningVolumes(spec, 1).flatMap(({ name }) => usersByVolume(state.services).get(name) ?? []),
    ...localClaims(spec).flatMap(({ name, binding }) =>
      servicesThatMayBind(state, name).filter((other) =>
        localClaims(other.spec).some((each) => each.binding?.claim === binding?.claim),
      ),
    ),
  ];
}

function localPaths(spec: ServiceSpec) {
  if (runsPerNode(spec.mode)) return [];
  return namedStorageWithoutClaims(spec, spec.template, 1).filter(
    ({ kind, isShared }) => kind === "path" && !isShared,
  );
}

function findConnected(
  { service, slot }: PlacementRequest,
  neighborsOf: (spec: ServiceSpec) => readonly Service[],
): readonly ServiceSpec[] {
  const group = new Set([service.spec]);
  for (const spec of group) {
    for (const other of neighborsOf(spec)) group.add(other.spec);
  }
  group.delete(service.spec);
  return [...group].filter((each) => slot <= ("replicas" in each.mode ? maxReplicasOf(each) : 1));
}

export function pinningVolumes(spec: ServiceSpec, slot: number) {
  return namedStorageWithoutClaims(spec, spec.template, slot).filter(
    (mount) => isLocalVolume(mount) && !mount.isRoaming,
  );
}
