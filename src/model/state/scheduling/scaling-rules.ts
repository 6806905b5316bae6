// Copies scaling rules into the services that they target, whichever of the two is stored first.

import { withEntry } from "../../../lib/persistent-map.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { maxCpuPercent } from "../../spec/limits.ts";
import { type ApplyResult, accepted, rejected } from "../apply-result.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import type { RecordRules } from "../objects/record-rules.ts";
import { findObject, type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import { checkQuotas } from "../quota.ts";
import { sameValue } from "../same-value.ts";
import { cpuBaseMillisOf, desiredReplicas } from "../scaling.ts";

type Rule = ObjectWith<"scaling">;

export const scalingRules: RecordRules<"scaling"> = {
  admit: () => undefined,
  onPut: (state, rule, previous) =>
    refreshTarget(previous ? refreshTarget(state, previous).state : state, rule),
  onRemove: (state, rule) => refreshTarget(state, rule).state,
};

export function findScalingTarget(state: ClusterState, rule: Rule): Service | undefined {
  const key = findObject(state, { ...rule.record.target, namespace: rule.namespace })?.service;
  return key && state.services.get(key);
}

/** The rule for a service: the first by name that targets it. None applies at 0 replicas. */
export function findScalingRule(state: ClusterState, spec: ServiceSpec): Rule | undefined {
  const { namespace, owner, mode } = spec;
  if (mode.kind !== "replicated" || mode.replicas === 0) return undefined;
  return [...recordsOf(state, "scaling", namespace).values()]
    .filter(({ record: { target } }) => target.kind === owner?.kind && target.name === owner.name)
    .sort((a, b) => compareText(a.name, b.name))[0];
}

/** Gives a workload's spec the `autoscale` of its rule, or none. */
export function withScalingRule(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  const { autoscale: _previous, ...fixed } = spec;
  const { autoscale, cpuMillis } = findScalingRule(state, spec)?.record ?? {};
  if (autoscale === undefined) return fixed;
  if (cpuMillis === undefined) return { ...fixed, autoscale };
  const percent = Math.round((100 * cpuMillis) / cpuBaseMillisOf(spec.template));
  const cpuPercent = Math.min(Math.max(1, percent), maxCpuPercent);
  return { ...fixed, autoscale: { ...autoscale, cpuPercent } };
}

/** The target continues from its current replica count. */
function refreshTarget(state: ClusterState, rule: Rule): ApplyResult {
  const service = findScalingTarget(state, rule);
  if (service?.spec.mode.kind !== "replicated") return accepted(state);
  const mode = { ...service.spec.mode, replicas: desiredReplicas(service) };
  const spec = withScalingRule(state, { ...service.spec, mode });
  if (sameValue(spec.autoscale, service.spec.autoscale)) return accepted(state);
  const { scaling: _decision, ...rest } = service;
  const next = { ...rest, spec, version: state.index };
  const services = withEntry(state.services, serviceKeyOf(spec), next);
  const refusal = checkQuotas(state, services);
  return refusal ? rejected(state, "quota_exceeded", refusal) : accepted({ ...state, services });
}
