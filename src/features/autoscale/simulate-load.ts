import type { ServiceKey } from "../../lib/index.ts";
import { durationLiteral } from "../../lib/units.ts";
import {
  autoscaleOf,
  type ClusterState,
  desiredReplicas,
  scalingVersion,
} from "../../model/state/index.ts";
import { scalesByMemory } from "../../model/state/scaling.ts";
import { formatScalingLoad } from "./format.ts";
import { resolveScalingPolicy, steadyStateReplicas } from "./policy.ts";
import type { AutoscaleCommand } from "./scaling-loop.ts";

export type SimulatedLoad = {
  readonly service: ServiceKey;
  readonly concurrency?: number | undefined;
  readonly cpuMillis?: number | undefined;
};

/**
 * Predicts how a service would scale under a sustained load. Returns an error message if that load
 * cannot scale it.
 */
export function simulateLoad(
  state: ClusterState,
  { service: key, concurrency = 0, cpuMillis = 0 }: SimulatedLoad,
): AutoscaleCommand | string {
  const service = state.services.get(key);
  if (service === undefined) return `Service ${key} not found. See: skein ls`;
  if (service.spec.isStopped) return `${key} is stopped. Start it with: skein start ${key}`;
  const autoscale = autoscaleOf(service);
  if (autoscale === undefined) return `${key} does not autoscale. Add \`x-autoscale\` to it.`;
  if (scalesByMemory(autoscale) && autoscale.cpuPercent === undefined)
    return `${key} scales by memory, which cannot be simulated. See: skein why ${key}`;
  if (cpuMillis > 0 && autoscale.cpuPercent === undefined) {
    return `${key} does not scale by CPU. Specify concurrent requests, such as ${key}=200`;
  }
  if (concurrency > 0 && autoscale.concurrency === undefined && autoscale.min > 0) {
    return `${key} does not scale by requests. Specify CPUs, such as ${key}=2cpu`;
  }
  const command = {
    kind: "autoscale_service",
    service: key,
    basedOn: scalingVersion(service),
  } as const;
  if (autoscale.min === 0 && concurrency + cpuMillis === 0) {
    return {
      ...command,
      replicas: 0,
      reason: `no load: scales to zero after ${durationLiteral(autoscale.idleMs)}`,
    };
  }
  const policy = resolveScalingPolicy(autoscale, service.spec.template);
  const load = { concurrency, cpuMillis };
  const current = desiredReplicas(service);
  const replicas = steadyStateReplicas(policy, load, Math.max(1, current));
  const delay = durationLiteral(replicas > current ? policy.windowMs : policy.cooldownMs);
  const when = replicas === current ? "" : `, after about ${delay}`;
  return { ...command, replicas, reason: `${formatScalingLoad(policy, load)}${when}` };
}
