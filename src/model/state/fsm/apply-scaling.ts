import { withEntry } from "../../../lib/persistent-map.ts";
import type { AutoscaleSpec } from "../../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import {
  autoscaleOf,
  clampActiveReplicas,
  scalingVersion,
  withScalingDecision,
} from "../scaling.ts";
import { checkExpectedVersion } from "./expected-versions.ts";

/**
 * Applies an autoscaling decision. It keeps `version`, so that it does not conflict with a user's
 * queued change.
 */
export function autoscaleService(
  state: ClusterState,
  { service: key, basedOn, replicas, reason, ports }: CommandOf<"autoscale_service">,
): ApplyResult {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  if (scalingVersion(service) !== basedOn)
    return rejected(state, "stale", `${key} changed after the autoscaler read it.`);
  const autoscale = autoscaleOf(service);
  if (autoscale === undefined || replicas < autoscale.min || replicas > autoscale.max) {
    return rejected(
      state,
      "invalid",
      `The autoscaling settings of ${key} do not allow ${replicas} replicas.`,
    );
  }
  const lastServing = ports && { slept: { revision: service.revision, ports } };
  const next = withScalingDecision(service, {
    replicas,
    index: state.index,
    reason,
    ...lastServing,
  });
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** Manually scales an autoscaled service. The autoscaler continues from the new count. */
export function scaleManually(
  state: ClusterState,
  { service: key, replicas, nowMs, expected }: CommandOf<"scale_service">,
  { service, autoscale }: { readonly service: Service; readonly autoscale: AutoscaleSpec },
): ApplyResult {
  if (replicas !== clampActiveReplicas(autoscale, replicas)) {
    const remedy =
      replicas === 0
        ? `To stop all replicas: skein stop ${key}`
        : `To run ${replicas}, change \`x-autoscale\` in its Compose file.`;
    const message = `${key} autoscales between ${autoscale.min} and ${autoscale.max} replicas. ${remedy}`;
    return rejected(state, "invalid", message);
  }
  const conflict = checkExpectedVersion(state, key, expected);
  if (conflict !== undefined) return rejected(state, "conflict", conflict);
  const { index } = state;
  const { isStopped: _before, ...spec } = service.spec;
  const next = withScalingDecision(
    { ...service, spec, version: index, updatedAtMs: nowMs },
    // The reason is stored in the state, so its wording is frozen.
    { replicas, index, reason: "Somebody asked for so many." },
  );
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}
