// Topology-aware routing (`x-balance.locality`): orders a service's replicas by distance.

import { z } from "zod";
import type { NodeId, TaskId } from "../../lib/index.ts";
import type { BalanceSpec } from "../../model/spec/network/balance-spec.ts";
import type { ClusterState } from "../../model/state/index.ts";

export const localityTiersSchema = z.array(z.array(z.string()).readonly()).readonly();

/** Groups of preferred task ids, nearest first. Tasks in no group are the last resort. */
export type LocalityTiers = z.infer<typeof localityTiersSchema>;

/** Plans the tiers as seen from `self`. Returns undefined if no task is preferred. */
export function planLocalityTiers(
  locality: BalanceSpec["locality"],
  tasks: readonly { readonly id: TaskId; readonly nodeId: NodeId }[],
  { state, self }: { readonly state: Pick<ClusterState, "nodes">; readonly self: NodeId },
): LocalityTiers | undefined {
  if (locality === undefined) return undefined;
  const zoneOf = (node: NodeId) => state.nodes.get(node)?.labels["zone"];
  const ownZone = zoneOf(self);
  const { node = [], zone = [] } = Object.groupBy(tasks, ({ nodeId }) => {
    if (locality === "node" && nodeId === self) return "node";
    return ownZone !== undefined && zoneOf(nodeId) === ownZone ? "zone" : "elsewhere";
  });
  const tiers = [node, zone].filter((tier) => tier.length > 0);
  return tiers.length === 0 ? undefined : tiers.map((tier) => tier.map(({ id }) => id));
}

/** Splits replicas into non-empty groups, nearest first. Each group keeps the given order. */
export function groupByLocality<T>(
  replicas: readonly T[],
  tiers: LocalityTiers | undefined,
  taskIdOf: (replica: T) => string,
): readonly (readonly T[])[] {
  if (tiers === undefined) return replicas.length === 0 ? [] : [replicas];
  const distances = new Map(tiers.flatMap((ids, distance) => ids.map((id) => [id, distance])));
  const groups = Map.groupBy(replicas, (each) => distances.get(taskIdOf(each)) ?? tiers.length);
  return [...groups].sort(([a], [b]) => a - b).map(([, group]) => group);
}
