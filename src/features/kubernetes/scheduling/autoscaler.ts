// HorizontalPodAutoscaler. Both versions store the document in the form of autoscaling/v2.

import type { IHorizontalPodAutoscaler as IAutoscalerV1 } from "kubernetes-models/autoscaling/v1/HorizontalPodAutoscaler";
import type { IHorizontalPodAutoscaler } from "kubernetes-models/autoscaling/v2/HorizontalPodAutoscaler";
import { desiredReplicas, type Service } from "../../../model/state/index.ts";
import type { RecordOf } from "../../../model/state/objects/records.ts";
import {
  findObject,
  hasRecord,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import {
  cpuBaseMillisOf,
  describeUnknownMemoryTarget,
  memoryBaseBytesOf,
} from "../../../model/state/scaling.ts";
import {
  findScalingRule,
  findScalingTarget,
} from "../../../model/state/scheduling/scaling-rules.ts";
import type { MetricsFeed } from "../cluster/metrics.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { formatMemory } from "../quantity.ts";
import type { Column, InspectContext, Resource, View, WriteContext } from "../resource.ts";
import { formatTime } from "../time.ts";
import {
  type AutoscalerSpec,
  checkMemoryApplies,
  cpuMetric,
  findMetric,
  isCpuMetric,
  type ScalingResource,
  scalingResources,
  setAutoscalerDefaults,
  toScalingRule,
  validateAutoscaler,
} from "./compile-autoscaler.ts";

/** A decoded object always has its spec. */
type V2 = IHorizontalPodAutoscaler & { spec: AutoscalerSpec };
type V1 = IAutoscalerV1 & Required<Pick<IAutoscalerV1, "spec">>;

/** How each resource is measured and shown. */
const measures = {
  cpu: { field: "cpuMillis", baseOf: cpuBaseMillisOf, format: (millis: number) => `${millis}m` },
  memory: { field: "memoryBytes", baseOf: memoryBaseBytesOf, format: formatMemory },
} as const;

const columns: readonly Column<V1 | V2>[] = [
  nameColumn,
  {
    name: "Reference",
    cell: ({ spec }) => `${spec.scaleTargetRef.kind}/${spec.scaleTargetRef.name}`,
  },
  {
    name: "Targets",
    cell: ({ status }, { stored }) => formatTargets(status, stored),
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
      validate: ({ spec }, context) =>
        validateAutoscaler(spec, context.findings, storedSpec(context)),
      inspect,
      compile: ({ spec }, context) => ({ record: compile(spec, context) }),
      inputs: (stored, view) => [...inputs(stored, view), feed.sample],
      present(document, stored, view) {
        const currentMetrics = [];
        for (const name of scalingResources) {
          const current = measure(name, feed, stored, view);
          if (current) currentMetrics.push({ type: "Resource", resource: { name, current } });
        }
        return {
          ...document,
          apiVersion: "autoscaling/v2",
          status: {
            ...replicaStatus(stored, view),
            ...(currentMetrics.length > 0 && { currentMetrics }),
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
      validate: (object, context) =>
        validateAutoscaler(toV2(object, context), context.findings, storedSpec(context)),
      compile(object, context) {
        const spec = toV2(object, context);
        return { record: compile(spec, context), document: { ...object, spec } };
      },
      inputs: (stored, view) => [...inputs(stored, view), feed.sample],
      present(document, stored, view) {
        const { metrics, behavior: _behavior, ...spec } = view.decode<V2>(stored).spec;
        const current = measure("cpu", feed, stored, view)?.averageUtilization;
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

function compile(spec: AutoscalerSpec, { findings }: InspectContext): RecordOf<"scaling"> {
  const rule = toScalingRule(spec);
  checkMemoryApplies(spec, rule, findings);
  return rule;
}

function inspect({ metadata = {}, spec }: V2, { view, findings }: InspectContext): void {
  validateAutoscaler(spec, findings, spec);
  const { namespace = "", name = "" } = metadata;
  const stored = findObject(view.state, { kind: common.kind, namespace, name });
  if (hasRecord(stored, "scaling")) checkMemoryApplies(spec, stored.record, findings);
}

function storedSpec({ stored, view }: WriteContext<V1 | V2>): AutoscalerSpec | undefined {
  return stored && view.decode<V2>(stored).spec;
}

/** Keeps the stored settings that autoscaling/v1 cannot express. */
function toV2({ spec }: V1, context: WriteContext<V1>): AutoscalerSpec {
  const { targetCPUUtilizationPercentage: percent, ...shared } = spec;
  const before = storedSpec(context);
  if (before && percent === context.previous?.spec.targetCPUUtilizationPercentage)
    return { ...before, ...shared };
  const others = before?.metrics?.filter((each) => !isCpuMetric(each)) ?? [];
  const isMemoryOnly = percent === undefined && before && findMetric(before, "memory");
  return { ...before, ...shared, metrics: isMemoryOnly ? others : [...others, cpuMetric(percent)] };
}

function inputs(stored: StoredObject, view: View): readonly unknown[] {
  return [targetOf(stored, view), recordsOf(view.state, "scaling", stored.namespace)];
}

function targetOf(stored: StoredObject, { state }: View): Service | undefined {
  return hasRecord(stored, "scaling") ? findScalingTarget(state, stored) : undefined;
}

/** A rule's target for a resource: a percentage of the request, an amount per pod, or neither. */
function targetFor(name: ScalingResource, { autoscale, cpuMillis }: RecordOf<"scaling">) {
  return name === "cpu"
    ? { percent: autoscale.cpuPercent, amount: cpuMillis }
    : { percent: autoscale.memoryPercent, amount: autoscale.memoryBytes };
}

/** The mean usage of the target's measured pods, if the rule scales by that resource. */
function measure(name: ScalingResource, { sample }: MetricsFeed, stored: StoredObject, view: View) {
  const spec = targetOf(stored, view)?.spec;
  if (!sample || !spec || !hasRecord(stored, "scaling")) return undefined;
  const { field, baseOf, format } = measures[name];
  const used = sample.rows
    .filter(
      ({ namespace, services }) => namespace === spec.namespace && services?.includes(spec.name),
    )
    .map((row) => row[field])
    .filter((each) => typeof each === "number");
  if (used.length === 0) return undefined;
  const mean = used.reduce((sum, each) => sum + each) / used.length;
  const averageValue = format(Math.round(mean));
  const { percent, amount } = targetFor(name, stored.record);
  if (amount !== undefined) return { averageValue };
  const base = baseOf(spec.template);
  if (percent === undefined || base === undefined) return undefined;
  return { averageValue, averageUtilization: Math.round((100 * mean) / base) };
}

type Status = Partial<V1["status"] & V2["status"]>;

function formatTargets(status: Status | undefined, stored: StoredObject | undefined): string {
  if (!hasRecord(stored, "scaling")) return "<unknown>";
  const parts = [];
  for (const name of scalingResources) {
    const { percent, amount } = targetFor(name, stored.record);
    const target = amount ? measures[name].format(amount) : percent && `${percent}%`;
    if (target) parts.push(`${name}: ${formatCurrent(name, status)}/${target}`);
  }
  return parts.join(", ");
}

function formatCurrent(name: ScalingResource, status: Status = {}): string {
  const metric = status.currentMetrics?.find(({ resource }) => resource?.name === name);
  const current = metric?.resource?.current;
  const percentInV1 = name === "cpu" ? status.currentCPUUtilizationPercentage : undefined;
  const percent = current?.averageUtilization ?? percentInV1;
  return percent === undefined ? `${current?.averageValue ?? "<unknown>"}` : `${percent}%`;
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
  const unknown = describeUnknownMemoryTarget(target.spec);
  if (unknown !== undefined)
    return [able, condition("ScalingActive", "False", "FailedGetResourceMetric", unknown)];
  const decision = target.scaling?.reason ?? "The replica count follows the metrics.";
  return [able, condition("ScalingActive", "True", "ValidMetricFound", decision)];
}
