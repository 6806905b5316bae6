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
import type { Findings } from "../findings.ts";
import { checkRange, itemsAt, requireName, requireOneOf } from "../pods/validate/checks.ts";
import { parseQuantity } from "../quantity.ts";

export type AutoscalerSpec = IHorizontalPodAutoscalerSpec;

const scalableKinds = ["Deployment", "ReplicaSet", "ReplicationController", "StatefulSet"];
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

export function validateAutoscaler(spec: AutoscalerSpec, findings: Findings): void {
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
  const cpu = metrics.find(isCpuMetric);
  if (cpu === undefined)
    findings.forbidden(
      "spec.metrics",
      "Skein scales only by CPU usage. Add a Resource metric named cpu",
    );
  for (const [path, metric] of itemsAt("spec.metrics", metrics)) {
    validateMetric(findings, path, metric);
    if (metric.resource && metric !== cpu)
      findings.alert(path, "has no effect: Skein scales by the first cpu metric only");
  }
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
  else if (toMillis(averageValue) <= 0)
    findings.invalid(`${at}.averageValue`, averageValue, "use an amount above 0");
}

export function toScalingRule(spec: AutoscalerSpec): RecordOf<"scaling"> {
  const {
    scaleTargetRef: { kind, name },
    minReplicas: min = 1,
    maxReplicas: max,
    behavior,
  } = spec;
  const { averageUtilization, averageValue } =
    spec.metrics?.find(isCpuMetric)?.resource?.target ?? {};
  const window = Math.max(minWindowSeconds, behavior?.scaleUp?.stabilizationWindowSeconds ?? 0);
  const cooldown = behavior?.scaleDown?.stabilizationWindowSeconds ?? defaultCooldownSeconds;
  return {
    type: "scaling",
    target: { kind, name },
    autoscale: {
      min,
      max,
      ...(averageUtilization && { cpuPercent: averageUtilization }),
      windowMs: window * 1_000,
      cooldownMs: Math.max(window, cooldown) * 1_000,
      // These apply only to scaling to zero.
      idleMs: maxWindowMs,
      holdMs: maxHoldMs,
    },
    ...(averageValue !== undefined && { cpuMillis: toMillis(averageValue) }),
  };
}

function toMillis(quantity: string | number): number {
  return Math.min(Math.ceil((parseQuantity(quantity) ?? 0) * 1_000), Number.MAX_SAFE_INTEGER);
}
