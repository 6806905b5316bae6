// Defaults and checks the spec of a HorizontalPodAutoscaler, and compiles it to a scaling rule.

import type { IHorizontalPodAutoscalerSpec } from "kubernetes-models/autoscaling/v2/HorizontalPodAutoscalerSpec";
import type { IMetricSpec } from "kubernetes-models/autoscaling/v2/MetricSpec";
import {
  maxAutoscaleReplicas,
  maxCpuPercent,
  maxHoldMs,
  maxWindowMs,
} from "../../../model/spec/limits.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { scalesByMemory } from "../../../model/state/scaling.ts";
import type { Findings } from "../findings.ts";
import { checkRange, itemsAt, requireName, requireOneOf } from "../pods/validate/checks.ts";
import { parseQuantity } from "../quantity.ts";

export type AutoscalerSpec = IHorizontalPodAutoscalerSpec;

const scalableKinds = ["Deployment", "ReplicaSet", "ReplicationController", "StatefulSet"];
export const scalingResources = ["cpu", "memory"] as const;
export type ScalingResource = (typeof scalingResources)[number];
const directions = ["scaleUp", "scaleDown"] as const;
const minWindowSeconds = 15;
const defaultCooldownSeconds = 300;

function defaultPolicies(direction: (typeof directions)[number]) {
  const doubling = { type: "Percent", value: 100, periodSeconds: 15 };
  return direction === "scaleUp" ? [{ ...doubling, type: "Pods", value: 4 }, doubling] : [doubling];
}

export function cpuMetric(averageUtilization = 80): IMetricSpec {
  const target = { type: "Utilization", averageUtilization };
  return { type: "Resource", resource: { name: "cpu", target } };
}

export function isCpuMetric({ type, resource }: IMetricSpec): boolean {
  return type === "Resource" && resource?.name === "cpu";
}

/** The metric by which a resource scales the target: the first that names it. */
export function findMetric(
  { metrics }: AutoscalerSpec,
  name: ScalingResource,
): IMetricSpec | undefined {
  return metrics?.find(({ type, resource }) => type === "Resource" && resource?.name === name);
}

export function setAutoscalerDefaults(spec: AutoscalerSpec): void {
  spec.minReplicas ??= 1;
  if (!spec.metrics?.length) spec.metrics = [cpuMetric()];
  if (spec.behavior === undefined) return;
  for (const direction of directions) {
    spec.behavior[direction] = {
      ...(direction === "scaleUp" && { stabilizationWindowSeconds: 0 }),
      selectPolicy: "Max",
      policies: defaultPolicies(direction),
      ...spec.behavior[direction],
    };
  }
}

/** `stored` is the spec that this one replaces. */
export function validateAutoscaler(
  spec: AutoscalerSpec,
  findings: Findings,
  stored: AutoscalerSpec | undefined,
): void {
  const { scaleTargetRef: target, minReplicas = 1, maxReplicas = 0, metrics = [] } = spec;
  checkRange(findings, "spec.minReplicas", minReplicas, 1, maxAutoscaleReplicas);
  checkRange(
    findings,
    "spec.maxReplicas",
    maxReplicas,
    Math.max(1, minReplicas),
    maxAutoscaleReplicas,
  );
  requireOneOf(findings, "spec.scaleTargetRef.kind", target.kind, scalableKinds);
  requireName(findings, "spec.scaleTargetRef.name", target.name, "pathSegment");
  if (target.kind !== "ReplicationController" && !target.apiVersion?.includes("/"))
    findings.invalid("spec.scaleTargetRef.apiVersion", target.apiVersion ?? "", "use apps/v1");
  for (const [path, metric] of itemsAt("spec.metrics", metrics))
    validateMetric(findings, path, metric);
  checkIgnoredMetrics(spec, findings, stored);
  for (const direction of directions) {
    const path = `spec.behavior.${direction}`;
    const {
      stabilizationWindowSeconds: seconds,
      policies,
      selectPolicy,
    } = spec.behavior?.[direction] ?? {};
    checkRange(findings, `${path}.stabilizationWindowSeconds`, seconds, 0, maxWindowMs / 1_000);
    findings.oneOf(`${path}.selectPolicy`, selectPolicy, ["Disabled", "Max", "Min"]);
    for (const [at, { type = "", value = 0, periodSeconds = 0 }] of itemsAt(
      `${path}.policies`,
      policies,
    )) {
      findings.oneOf(`${at}.type`, type, ["Percent", "Pods"]);
      checkRange(findings, `${at}.value`, value, 1);
      checkRange(findings, `${at}.periodSeconds`, periodSeconds, 1, 1_800);
    }
    if (policies && !sameValue(policies, defaultPolicies(direction)))
      findings.warn(`${path}.policies`, "has no effect: Skein chooses the size of each step");
  }
}

/** A stored metric stays, with its alert: earlier releases accepted it. */
function checkIgnoredMetrics(
  spec: AutoscalerSpec,
  findings: Findings,
  stored: AutoscalerSpec | undefined,
): void {
  const reason = "Skein scales only by the CPU and memory usage of whole pods";
  const used = scalingResources.map((name) => findMetric(spec, name));
  if (!used.some(Boolean)) {
    findings.forbidden("spec.metrics", `${reason}. Use a Resource metric named cpu or memory`);
    return;
  }
  const listIgnored = (each: AutoscalerSpec) =>
    [...itemsAt("spec.metrics", each.metrics)].filter(([, metric]) =>
      scalingResources.every((name) => findMetric(each, name) !== metric),
    );
  const accepted = stored ? listIgnored(stored) : [];
  for (const [path, metric] of listIgnored(spec)) {
    const detail = `${reason}, with one Resource metric each. Remove this metric`;
    if (!accepted.some(([, each]) => sameValue(each, metric))) findings.forbidden(path, detail);
    // The other types of metric get their alert from their verdict.
    else if (metric.resource) findings.alert(path, detail);
  }
}

/** Raises an alert if the spec has a memory metric that its scaling rule lacks. */
export function checkMemoryApplies(
  spec: AutoscalerSpec,
  rule: RecordOf<"scaling">,
  findings: Findings,
): void {
  const metric = findMetric(spec, "memory");
  if (metric === undefined || scalesByMemory(rule.autoscale)) return;
  findings.alert(
    `spec.metrics[${spec.metrics?.indexOf(metric)}]`,
    "has no effect until this object changes, because a release before 0.6 stored it. Run: kubectl annotate hpa NAME upgraded=true",
  );
}

function validateMetric(findings: Findings, path: string, { type, resource }: IMetricSpec): void {
  requireOneOf(findings, `${path}.type`, type, [
    "ContainerResource",
    "External",
    "Object",
    "Pods",
    "Resource",
  ]);
  if (resource === undefined) {
    if (type === "Resource") findings.required(`${path}.resource`);
    return;
  }
  if (!resource.name) findings.required(`${path}.resource.name`);
  const at = `${path}.resource.target`;
  const { averageUtilization, averageValue } = resource.target;
  if (!resource.target.type) findings.required(`${at}.type`, "use Utilization or AverageValue");
  else if (!["Utilization", "AverageValue", "Value"].includes(resource.target.type))
    findings.invalid(`${at}.type`, resource.target.type, "use Utilization or AverageValue");
  checkRange(findings, `${at}.averageUtilization`, averageUtilization, 1, maxCpuPercent);
  if (averageValue === undefined) {
    if (averageUtilization === undefined)
      findings.required(`${at}.averageUtilization`, "set it or averageValue");
  } else if (averageUtilization !== undefined)
    findings.forbidden(`${at}.averageValue`, "averageUtilization is set too: keep only one");
  else if (toInteger(averageValue, 1) <= 0)
    findings.invalid(`${at}.averageValue`, averageValue, "use an amount above 0");
}

export function toScalingRule(spec: AutoscalerSpec): RecordOf<"scaling"> {
  const {
    scaleTargetRef: { kind, name },
    minReplicas: min = 1,
    maxReplicas: max,
    behavior,
  } = spec;
  const cpu = findMetric(spec, "cpu")?.resource?.target;
  const cpuMillis = cpu?.averageValue === undefined ? 0 : toInteger(cpu.averageValue, 1_000);
  const memory = findMetric(spec, "memory")?.resource?.target;
  const window = Math.max(minWindowSeconds, behavior?.scaleUp?.stabilizationWindowSeconds ?? 0);
  const cooldown = behavior?.scaleDown?.stabilizationWindowSeconds ?? defaultCooldownSeconds;
  return {
    type: "scaling",
    target: { kind, name },
    autoscale: {
      min,
      max,
      ...(cpu?.averageUtilization && { cpuPercent: cpu.averageUtilization }),
      ...(cpuMillis > 0 && { cpuMillis }),
      ...(memory?.averageUtilization && { memoryPercent: memory.averageUtilization }),
      ...(memory?.averageValue !== undefined && { memoryBytes: toInteger(memory.averageValue, 1) }),
      windowMs: window * 1_000,
      cooldownMs: Math.max(window, cooldown) * 1_000,
      // These apply only to scaling to zero.
      idleMs: maxWindowMs,
      holdMs: maxHoldMs,
    },
    ...(cpuMillis > 0 && { cpuMillis }),
  };
}

function toInteger(quantity: string | number, scale: number): number {
  return Math.min(Math.ceil((parseQuantity(quantity) ?? 0) * scale), Number.MAX_SAFE_INTEGER);
}
