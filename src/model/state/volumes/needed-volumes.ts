import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { type ClusterState, compareText, type Service, tasksOf } from "../cluster-state.ts";
import { mostReplicas } from "../scaling.ts";
import { boundVolumes } from "./volume-homes.ts";

/** A named volume, and the services that need the data in it. */
export type NeededVolume = {
  readonly volume: string;
  readonly services: readonly ServiceKey[];
};

/**
 * What services would miss without these nodes. Each replica's data lies on one node only, so
 * that its next task starts with an empty volume once that node is no member any more.
 */
export function neededVolumesOn(
  state: ClusterState,
  nodes: readonly NodeId[],
): readonly NeededVolume[] {
  const users = new Map<string, Set<ServiceKey>>();
  for (const [key, service] of state.services) {
    for (const { volume, key: place } of placesOf(state, key, service)) {
      const home = state.volumeHomes.get(place);
      if (home === undefined || !nodes.includes(home)) continue;
      users.set(volume, (users.get(volume) ?? new Set()).add(key));
    }
  }
  return [...users]
    .sort(([a], [b]) => compareText(a, b))
    .map(([volume, services]) => ({ volume, services: [...services].sort(compareText) }));
}

/** Also of a service that has no task now: its data is there for when it starts again. */
export function placesOf(state: ClusterState, key: ServiceKey, { spec }: Service) {
  const { mode, template } = spec;
  if (boundVolumes(spec, template, 1).length === 0) return [];
  const count =
    mode.kind === "replicated" ? mostReplicas(spec) : "completions" in mode ? mode.completions : 1;
  const slots = new Set(Array.from({ length: Math.max(1, count) }, (_, i) => i + 1));
  // After scaling down, those that are left may be any.
  for (const { slot } of tasksOf(state, key)) slots.add(slot);
  return [...slots].flatMap((slot) => boundVolumes(spec, template, slot));
}
