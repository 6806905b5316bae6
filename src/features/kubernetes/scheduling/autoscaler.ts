// HorizontalPodAutoscaler. Both versions store the document in the form of autoscaling/v2.

import type { IHorizontalPodAutoscaler as IAutoscalerV1 } from "kubernetes-models/autoscaling/v1/HorizontalPodAutoscaler";
import type { IHorizontalPodAutoscaler } from "kubernetes-models/autoscaling/v2/HorizontalPodAutoscaler";
import { desiredReplicas, type Service } from "../../../model/state/index.ts";
import {
  hasRecord,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import {
  findScalingRule,
  findScalingTarget,
} from "../../../model/state/scheduling/scaling-rules.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Column, Resource, View, WriteContext } from "../resource.ts";
import { formatTime } from "../time.ts";
import {
  type AutoscalerSpec,
  cpuMetric,
  isCpuMetric,
  setAutoscalerDefaults,
  toScalingRule,
  validateAutoscaler,
} from "./compile-autoscaler.ts";

/** A decoded object always has its spec. */
type V2 = IHorizontalPodAutoscaler & { spec: AutoscalerSpec };
type V1 = IAutoscalerV1 & Required<Pick<IAutoscalerV1, "spec">>;

const columns: readonly Column<V1 | V2>[] = [
  nameColumn,
  {
    name: "Reference",
    cell: ({ spec }) => `${spec.scaleTargetRef.kind}/${spec.scaleTargetRef.name}`,
  },
  { name: "Targets", cell: (_, { stored }) => `cpu: <unknown>/${formatTarget(stored)}` },
  { name: "MinPods", cell: ({ spec }) => `${spec.minReplicas}` },
  { name: "MaxPods", cell: ({ spec }) => spec.maxReplicas },
  { name: "Replicas", cell: ({ status }) => status?.currentReplicas ?? 0 },
  ageColumn,
];

const common = {
  group: "autoscaling",
  kind: "HorizontalPodAutoscaler",
  plural: "horizontalpodautoscalers",
  shortNames: ["hpa"],
  isNamespaced: true,
  isInAll: true,
  columns,
};

export const autoscalerResource: Resource<V2> = {
  ...common,
  version: "v2",
  stored: {
    setDefaults: ({ spec }) => setAutoscalerDefaults(spec),
    validate: ({ spec }, { findings }) => validateAutoscaler(spec, findings),
    compile: ({ spec }) => ({ record: toScalingRule(spec) }),
    inputs,
    present: (document, stored, view) => ({
      ...document,
      apiVersion: "autoscaling/v2",
      status: { ...replicaStatus(stored, view), conditions: conditionsOf(stored, view) },
    }),
  },
};

export const autoscalerV1Resource: Resource<V1> = {
  ...common,
  version: "v1",
  stored: {
    setDefaults({ spec }) {
      spec.minReplicas ??= 1;
    },
    validate: (object, context) => validateAutoscaler(toV2(object, context), context.findings),
    compile(object, context) {
      const spec = toV2(object, context);
      return { record: toScalingRule(spec), document: { ...object, spec } };
    },
    inputs,
    present(document, stored, view) {
      const { metrics, behavior: _behavior, ...spec } = view.decode<V2>(stored).spec;
      const percent = metrics?.find(isCpuMetric)?.resource?.target.averageUtilization;
      return {
        ...document,
        apiVersion: "autoscaling/v1",
        spec: { ...spec, ...(percent && { targetCPUUtilizationPercentage: percent }) },
        status: replicaStatus(stored, view),
      };
    },
  },
};

/** Keeps the stored settings that autoscaling/v1 cannot express. */
function toV2({ spec }: V1, { stored, previous, view }: WriteContext<V1>): AutoscalerSpec {
  const { targetCPUUtilizationPercentage: percent, ...shared } = spec;
  const before = stored && view.decode<V2>(stored).spec;
  if (before && percent === previous?.spec.targetCPUUtilizationPercentage)
    return { ...before, ...shared };
  const others = before?.metrics?.filter((each) => !isCpuMetric(each)) ?? [];
  return { ...before, ...shared, metrics: [...others, cpuMetric(percent)] };
}

function inputs(stored: StoredObject, view: View): readonly unknown[] {
  return [targetOf(stored, view), recordsOf(view.state, "scaling", stored.namespace)];
}

function targetOf(stored: StoredObject, { state }: View): Service | undefined {
  return hasRecord(stored, "scaling") ? findScalingTarget(state, stored) : undefined;
}

function formatTarget(stored: StoredObject | undefined): string {
  if (!hasRecord(stored, "scaling")) return "<unknown>";
  const { cpuMillis, autoscale } = stored.record;
  return cpuMillis ? `${cpuMillis}m` : `${autoscale.cpuPercent}%`;
}

/** A decision changes the workload's replica count in the same log entry, so both are equal. */
function replicaStatus(stored: StoredObject, view: View) {
  const target = targetOf(stored, view);
  const replicas = target ? desiredReplicas(target) : 0;
  return { currentReplicas: replicas, desiredReplicas: replicas };
}

function conditionsOf(stored: StoredObject, view: View) {
  const lastTransitionTime = formatTime(stored.createdAtMs);
  const condition = (type: string, status: string, reason: string, message: string) => ({
    type,
    status,
    reason,
    message,
    lastTransitionTime,
  });
  const target = targetOf(stored, view);
  if (target === undefined)
    return [
      condition(
        "AbleToScale",
        "False",
        "FailedGetScale",
        "The target does not exist, or is a Compose service, which takes x-autoscale.",
      ),
    ];
  const able = condition("AbleToScale", "True", "ReadyForNewScale", "The target exists.");
  const rule = findScalingRule(view.state, target.spec);
  if (rule === undefined)
    return [
      able,
      condition("ScalingActive", "False", "ScalingDisabled", "The target is scaled to 0."),
    ];
  if (rule.name !== stored.name)
    return [
      able,
      condition(
        "ScalingActive",
        "False",
        "AmbiguousSelector",
        `The autoscaler ${rule.name} has the same target. Delete one of them.`,
      ),
    ];
  const decision = target.scaling?.reason ?? "The replica count follows the CPU usage.";
  return [able, condition("ScalingActive", "True", "ValidMetricFound", decision)];
}
