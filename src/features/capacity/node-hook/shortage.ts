import { reservationOf } from "../../../model/spec/index.ts";
import type { Shortage } from "../../../model/state/automation/node-hook.ts";
import { awaitsReturn, type Explanations, simulateNewNode } from "../../../scheduler/index.ts";
import type { PlanningInput } from "../disruption.ts";

const maxListedServices = 100;

/** Sums up the pending replicas that another node like one of the present ones could take. */
export function measureShortage(
  input: PlanningInput,
  explanations: Explanations,
): Shortage | undefined {
  const pending = [...explanations.values()]
    .flat()
    .filter((replica) => !awaitsReturn(input.state, replica))
    .filter(({ reason, nodeName }) => reason === "unplaceable" && nodeName === undefined);
  if (pending.length === 0) return undefined;
  const newNodes = listNodeKinds(input).map((model) => simulateNewNode(input, model));
  const waiting = pending.flatMap(({ service: key, slot }) => {
    const service = input.state.services.get(key);
    if (service === undefined || !newNodes.some((fits) => fits(service, slot))) return [];
    const { cpuMillis = 0, memoryBytes = 0 } = reservationOf(service.spec.template);
    return { key, cpuMillis, memoryBytes };
  });
  if (waiting.length === 0) return undefined;
  const combine = (merge: (a: number, b: number) => number) => ({
    cpuMillis: waiting.reduce((result, each) => merge(result, each.cpuMillis), 0),
    memoryBytes: waiting.reduce((result, each) => merge(result, each.memoryBytes), 0),
  });
  return {
    tasks: waiting.length,
    ...combine((a, b) => a + b),
    largest: combine(Math.max),
    services: [...new Set(waiting.map(({ key }) => key))].sort().slice(0, maxListedServices),
  };
}

/** One node for each combination of the attributes that constraints can ask for. */
function listNodeKinds({ state, observations }: PlanningInput) {
  const kinds = state.nodes.values().map(({ id, labels }) => {
    const { platform, runtime, equipment, lacksPodFilter } = observations.reports.get(id) ?? {};
    return [JSON.stringify([labels, platform, runtime, equipment, lacksPodFilter]), id] as const;
  });
  return [...new Map(kinds).values()];
}
