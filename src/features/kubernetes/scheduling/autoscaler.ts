// HorizontalPodAutoscaler. Both versions store the document in the form of autoscaling/v2.

import type { IHorizontalPodAutoscaler as IAutoscalerV1 } from "kubernetes-models/autoscaling/v1/HorizontalPodAutoscaler";
import type { IHorizontalPodAutoscaler } from "kubernetes-models/autoscaling/v2/HorizontalPodAutoscaler";
import { desiredReplicas, type Service } from "../../../model/state/index.ts";
import {
  hasRecord,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { cpuBaseMillisOf } from "../../../model/state/scaling.ts";
import {
  findScalingRule,
  findScalingTarget,
} from "../../../model/state/scheduling/scaling-rules.ts";
import type { MetricsFeed } from "../cluster/metrics.ts";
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
  {
    name: "Targets",
    cell: ({ status }, { stored }) => `cpu: ${formatCurrent(status)}/${formatTarget(stored)}`,
  },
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

export function createAutoscalerResources(feed: MetricsFeed): readonly Resource[] {
  const derived = { groups: () => [], follow: feed.follow };
  return [
    { ...createV2(feed), derived },
    { ...createV1(feed), derived },
  ];
}

function createV2(feed: MetricsFeed): Resource<V2> {
  return {
    ...common,
    version: "v2",
    stored: {
      setDefaults: ({ spec }) => setAutoscalerDefaults(spec),
      validate: ({ spec }, { findings }) => validateAutoscaler(spec, findings),
      inspect: ({ spec }, { findings }) => validateAutoscaler(spec, findings),
      compile: ({ spec }) => ({ record: toScalingRule(spec) }),
      inputs: (stored, view) => [...inputs(stored, view), feed.sample],
      present(document, stored, view) {
        const current = measureCpu(feed, stored, view);
        return {
          ...document,
          apiVersion: "autoscaling/v2",
          status: {
            ...replicaStatus(stored, view),
            ...(current && {
              currentMetrics: [{ type: "Resource", resource: { name: "cpu", current } }],
            }),
            conditions: conditionsOf(stored, view),
          },
        };
      },
    },
  };
}

function createV1(feed: MetricsFeed): Resource<V1> {
  return {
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
      inputs: (stored, view) => [...inputs(stored, view), feed.sample],
      present(document, stored, view) {
        const { metrics, behavior: _behavior, ...spec } = view.decode<V2>(stored).spec;
        const current = measureCpu(feed, stored, view)?.averageUtilization;
        const percent = metrics?.find(isCpuMetric)?.resource?.target.averageUtilization;
        return {
          ...document,
          apiVersion: "autoscaling/v1",
          spec: { ...spec, ...(percent && { targetCPUUtilizationPercentage: percent }) },
          status: {
            ...replicaStatus(stored, view),
            ...(current !== undefined && { currentCPUUtilizationPercentage: current }),
          },
        };
      },
    },
  };
}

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

/** The mean usage of the target's measured pods. */
function measureCpu({ sample }: MetricsFeed, stored: StoredObject, view: View) {
  const spec = targetOf(stored, view)?.spec;
  if (!sample || !spec || !hasRecord(stored, "scaling")) return undefined;
  const used = sample.rows
    .filter(
      ({ namespace, services }) => namespace === spec.namespace && services?.includes(spec.name),
    )
    .flatMap(({ cpuMillis }) => cpuMillis ?? []);
  if (used.length === 0) return undefined;
  const mean = used.reduce((sum, each) => sum + each) / used.length;
  const averageUtilization = Math.round((100 * mean) / cpuBaseMillisOf(spec.template));
  return {
    averageValue: `${Math.round(mean)}m`,
    ...(!stored.record.cpuMillis && { averageUtilization }),
  };
}

function formatCurrent(status: Partial<V1["status"] & V2["status"]> = {}): string {
  const current = status.currentMetrics?.[0]?.resource?.current;
  const percent = current?.averageUtilization ?? status.currentCPUUtilizationPercentage;
  return percent === undefined ? `${current?.averageValue ?? "<unknown>"}` : `${percent}%`;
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
