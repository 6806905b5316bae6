// Lists the pods that affinity and spread rules count, including those of the current plan.

import { type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { Labels } from "../../model/spec/pods/label-selector.ts";
import type { AffinityTerm } from "../../model/spec/pods/scheduling-spec.ts";
import { type Task, tasksOf, templateOf } from "../../model/state/index.ts";
import { podIdentity } from "../../model/state/objects/pod-identity.ts";
import { podServicesIn } from "../../model/state/scheduling/pod-services.ts";
import { selectFromServices } from "../../model/state/service-indexes.ts";
import type { NodeInfo, SchedulerView } from "../scheduler-view.ts";
import { holdsResources, type NodeUsages } from "./node-usage.ts";

export type PlacedPod = {
  readonly task: Task;
  readonly node: NodeInfo;
  readonly namespace: string;
  readonly name: string;
  readonly labels: Labels;
  /** Its required anti-affinity, which also binds the pods that are placed after it. */
  readonly repels: readonly AffinityTerm[];
};

const repellingServices = selectFromServices(
  ({ templates }) => templates.values().some((each) => repelsOf(each).length > 0) || undefined,
);

/** Each plan describes a task once, however many pods it places. */
const podsByPlan = new WeakMap<NodeUsages, Map<Task, PlacedPod | undefined>>();

export function podsIn(view: SchedulerView, usages: NodeUsages, namespace: string): PlacedPod[] {
  return podsOf(view, usages, podServicesIn(view.state, namespace));
}

export function repellingPods(view: SchedulerView, usages: NodeUsages): PlacedPod[] {
  return podsOf(view, usages, [...repellingServices(view.state).keys()].sort());
}

function podsOf(view: SchedulerView, usages: NodeUsages, keys: readonly ServiceKey[]): PlacedPod[] {
  const known = podsByPlan.getOrInsertComputed(usages, () => new Map());
  return keys
    .flatMap((key) => [...tasksOf(view.state, key), ...usages.plannedTasks(key)])
    .flatMap((task) => known.getOrInsertComputed(task, () => describePod(view, task)) ?? []);
}

function describePod(view: SchedulerView, task: Task): PlacedPod | undefined {
  const node = view.node(task.nodeId);
  const identity = podIdentity(view.state, task);
  if (!node || !identity || !holdsResources(task, view) || view.isLost(task)) return undefined;
  const { namespace } = splitServiceKey(task.service);
  return { ...identity, task, node, namespace, repels: repelsOf(templateOf(view.state, task)) };
}

function repelsOf(template: TaskTemplate | undefined): readonly AffinityTerm[] {
  const { affinity = [] } = template?.sandbox?.scheduling ?? {};
  return affinity.filter(({ isAnti, weight }) => isAnti && weight === undefined);
}
