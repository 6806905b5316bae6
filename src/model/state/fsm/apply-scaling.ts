import type { AutoscaleSpec } from "../../spec/index.ts";
import { type Applied, accepted, type CommandOf, rejected, withEntry } from "../applied.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { autoscaleOf, awakeWithin, scalingVersion, withStep } from "../scaling.ts";
import { unexpectedChange } from "./expected-versions.ts";

/** The `version` stays: a change that a person has queued is in no conflict with the load. */
export function autoscaleService(
  state: ClusterState,
  { service: key, basedOn, replicas, reason, ports }: CommandOf<"autoscale_service">,
): Applied {
  const service = state.services.get(key);
  if (service === undefined) return rejected(state, "not_found", `No service ${key}.`);
  if (scalingVersion(service) !== basedOn)
    return rejected(state, "stale", `${key} was changed since.`);
  const autoscale = autoscaleOf(service);
  if (autoscale === undefined || replicas < autoscale.min || replicas > autoscale.max) {
    return rejected(state, "invalid", `${key} does not scale itself to ${replicas}.`);
  }
  const asleep = ports && { slept: { revision: service.revision, ports } };
  const next = withStep(service, { replicas, index: state.index, reason, ...asleep });
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** A person's number for a service that scales by itself: the load goes on from there. */
export function scaleByHand(
  state: ClusterState,
  { service: key, replicas, nowMs, expected }: CommandOf<"scale_service">,
  { service, autoscale }: { readonly service: Service; readonly autoscale: AutoscaleSpec },
): Applied {
  if (replicas !== awakeWithin(autoscale, replicas)) {
    const remedy =
      replicas === 0
        ? `To have it run nowhere: skein stop ${key}`
        : `For ${replicas}, change \`x-autoscale\` in its file.`;
    const message = `${key} scales by itself from ${autoscale.min} to ${autoscale.max}. ${remedy}`;
    return rejected(state, "invalid", message);
  }
  const changed = unexpectedChange(state, key, expected);
  if (changed !== undefined) return rejected(state, "conflict", changed);
  const { index } = state;
  const { isStopped: _before, ...spec } = service.spec;
  const next = withStep(
    { ...service, spec, version: index, updatedAtMs: nowMs },
    { replicas, index, reason: "Somebody asked for so many." },
  );
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}
