import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  boundVolumes,
  type ClusterState,
  mostReplicas,
  unmetConstraint,
} from "../../model/state/index.ts";
import type { Facts, NodeFacts } from "../facts.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";

const usersByServices = new WeakMap<object, ReadonlyMap<string, readonly ServiceSpec[]>>();

/**
 * The first task of a volume chooses the node for every service that shares it, and for those that
 * share with these in turn. Gives how many of their constraints and volumes speak against a node.
 */
export function objectionsOfSharers(
  { state }: Facts,
  usages: NodeUsages,
  request: PlacementRequest,
): (node: NodeFacts) => number {
  const others = sharersOf(state, request);
  if (others.length === 0) return () => 0;
  const homes = others.flatMap((spec) =>
    tyingVolumes(spec, request.slot).flatMap(({ key }) => usages.homeOf(key) ?? []),
  );
  return (node) =>
    homes.filter((home) => home !== node.node.id).length +
    others.filter((spec) => unmetConstraint(spec, node) !== undefined).length;
}

/** The other services whose replica of the same slot has to be on the same node. */
export function sharersOf(
  state: ClusterState,
  { service, slot }: PlacementRequest,
): readonly ServiceSpec[] {
  const group = new Set([service.spec]);
  for (const spec of group) {
    for (const { volume } of tyingVolumes(spec, 1)) {
      for (const other of usersOf(state).get(volume) ?? []) group.add(other);
    }
  }
  group.delete(service.spec);
  return [...group].filter((each) => slot <= ("replicas" in each.mode ? mostReplicas(each) : 1));
}

export function tyingVolumes(spec: ServiceSpec, slot: number) {
  return boundVolumes(spec, spec.template, slot).filter(({ isRoaming }) => !isRoaming);
}

function usersOf({ services }: ClusterState): ReadonlyMap<string, readonly ServiceSpec[]> {
  return usersByServices.getOrInsertComputed(services, () => {
    const users = new Map<string, ServiceSpec[]>();
    for (const { spec } of services.values()) {
      for (const { volume } of tyingVolumes(spec, 1)) users.getOrInsert(volume, []).push(spec);
    }
    return users;
  });
}
