// Users who deploy, autoscale and delete workloads, and the invariants of their objects and pods.

import { isSandbox } from "../../src/agent/runtime/sandbox.ts";
import { containerNameOf } from "../../src/agent/task-record.ts";
import { serviceKey } from "../../src/lib/index.ts";
import {
  type ClusterState,
  desiredReplicas,
  type Service,
  serviceKeyOf,
  tasksOf,
} from "../../src/model/state/index.ts";
import { findObject } from "../../src/model/state/objects/stored-object.ts";
import { sameValue } from "../../src/model/state/same-value.ts";
import { findScalingRule } from "../../src/model/state/scheduling/scaling-rules.ts";
import { isUpToDate } from "../../src/scheduler/scheduler-view.ts";
import { wasUpdated, wasWithdrawn } from "../../src/scheduler/stop-reasons.ts";
import type { SimCluster } from "./cluster.ts";
import { serviceOf, taskOf } from "./engine.ts";
import { deleteObject, type ObjectArea, pick, putObject } from "./object-area.ts";
import { drawPodSpec, oversizedCpuMillis, workloads } from "./pod-specs.ts";
import { namespace } from "./services.ts";

const autoscaler = { kind: "HorizontalPodAutoscaler", name: "web", namespace };
const priorityClass = { kind: "PriorityClass", name: "high", namespace: "" };
const autoscale = {
  min: 2,
  max: 3,
  cpuPercent: 80,
  windowMs: 1_000,
  cooldownMs: 1_000,
  idleMs: 1_000,
  holdMs: 1_000,
};
const memoryTargets = [{}, { memoryPercent: 80 }, { memoryBytes: 2 ** 28 }];

export const workloadArea: ObjectArea = {
  draw(view) {
    const workload = pick(view, [...workloads, workloads[0], workloads[1]]);
    if (view.random.next() < 0.7)
      return [putObject(view, workload, { spec: drawPodSpec(view, workload, true) })];
    const value = pick(view, [-1, 1]);
    return [
      pick(view, [
        deleteObject(view, workload),
        deleteObject(view, pick(view, [autoscaler, priorityClass])),
        putObject(view, autoscaler, {
          record: {
            type: "scaling",
            target: workloads[0],
            autoscale: { ...autoscale, ...pick(view, memoryTargets) },
          },
        }),
        putObject(view, priorityClass, {
          record: { type: "priority", value, preempts: true, isDefault: false },
        }),
      ]),
    ];
  },
  repair: (view) =>
    workloads.map((each) => putObject(view, each, { spec: drawPodSpec(view, each, false) })),
  checkEntry: ({ after }) => [
    ...checkObjects(after),
    ...checkUpdateStops(after),
    ...checkWithdrawals(after),
  ],
  checkAlways: (cluster) => [...checkOrdinals(cluster), ...checkContainers(cluster)],
  *checkConverged(cluster) {
    for (const { name } of workloads) {
      const service = cluster.committed.services.get(serviceKey(namespace, name));
      if (service === undefined) yield `${name} has no service`;
      else yield* checkService(cluster, service);
    }
  },
};

/** Each workload has its service and the other way round, with the autoscaler that targets it. */
function* checkObjects(state: ClusterState): Iterable<string> {
  for (const { kind, name } of workloads) {
    const { spec, runs = [] } = state.services.get(serviceKey(namespace, name)) ?? {};
    const { uid, awaitedService } = findObject(state, { kind, name, namespace }) ?? {};
    if ((awaitedService ? undefined : uid) !== spec?.owner?.uid)
      yield `the ${kind} ${name} and its service are out of step`;
    if (awaitedService && tasksOf(state, awaitedService).length === 0)
      yield `the tombstone of ${name} outlives its pods`;
    if (runs.length > 1) yield `the Job ${name} ran again`;
    if (name !== autoscaler.name || spec?.mode.kind !== "replicated") continue;
    const isScaled = spec.mode.replicas > 0 && findObject(state, autoscaler) !== undefined;
    if (isScaled !== (spec.autoscale !== undefined))
      yield `${name} and its autoscaler are out of step`;
    const rule = findScalingRule(state, spec)?.record;
    if (!sameValue(rule?.autoscale, spec.autoscale))
      yield `${name} lacks the targets of its autoscaler`;
  }
}

/** No pod of the completed revision stops for a template that fits on no node. */
function* checkUpdateStops(state: ClusterState): Iterable<string> {
  for (const [key, { spec, completedRevision, pausedAtRevision }] of state.services) {
    const isOversized = spec.template.reservations.cpuMillis === oversizedCpuMillis;
    if (!isOversized || pausedAtRevision !== undefined) continue;
    for (const task of tasksOf(state, key)) {
      const isUpdatedNow = task.stoppedAtIndex === state.index && wasUpdated(task);
      if (isUpdatedNow && task.revision === completedRevision)
        yield `${task.id} of ${key} was stopped for a pod that fits nowhere`;
    }
  }
}

/** Once a pod of the newest revision was withdrawn, no other pod stops for it. */
function* checkWithdrawals(state: ClusterState): Iterable<string> {
  for (const [key, { spec, revision, completedRevision, pausedAtRevision }] of state.services) {
    // The simulated images run as root.
    if (!spec.template.lifecycle?.requiresNonRoot || pausedAtRevision !== undefined) continue;
    const tasks = tasksOf(state, key);
    if (!tasks.some((task) => task.revision === revision && wasWithdrawn(task))) continue;
    for (const task of tasks) {
      const isUpdatedNow = task.stoppedAtIndex === state.index && wasUpdated(task);
      if (isUpdatedNow && task.revision === completedRevision)
        yield `${task.id} of ${key} was stopped for a revision that cannot start`;
    }
  }
}

/** The engines never run two pods of one ordinal, nor one that the state has forgotten. */
function* checkOrdinals(cluster: SimCluster): Iterable<string> {
  const key = serviceKey(namespace, "db");
  const running = new Set(
    runningContainers(cluster)
      .filter((each) => serviceOf(each) === key)
      .map(taskOf),
  );
  for (const [slot, ids] of Map.groupBy(running, (id) => cluster.committed.tasks.get(id)?.slot)) {
    if (slot === undefined) yield `${ids} of ${key} runs after its name was released`;
    else if (ids.length > 1) yield `${ids.join(" and ")} both run as db-${slot - 1}`;
  }
}

/** No container of a pod runs twice, and the application never runs beside its init container. */
function* checkContainers(cluster: SimCluster): Iterable<string> {
  for (const [id, containers] of Map.groupBy(runningContainers(cluster), taskOf)) {
    const names = containers.map(containerNameOf);
    if (new Set(names).size < names.length || names.filter((name) => name !== "sidecar").length > 1)
      yield `${id} runs ${names.join(" and ")} at once`;
  }
}

function* checkService(cluster: SimCluster, service: Service): Iterable<string> {
  const { spec, runs, revision, completedRevision } = service;
  const key = serviceKeyOf(spec);
  if (spec.batch) {
    if (runs?.[0]?.endedAtMs === undefined) yield `the run of ${key} does not end`;
    return;
  }
  const tasks = tasksOf(cluster.committed, key);
  const wanted = spec.mode.kind === "global" ? cluster.hosts.length : desiredReplicas(service);
  const running = new Set(
    runningContainers(cluster)
      .filter((each) => containerNameOf(each) === spec.name)
      .map(taskOf),
  );
  if (tasks.length !== wanted) yield `${key} has ${tasks.length} tasks instead of ${wanted}`;
  for (const task of tasks) {
    if (!isUpToDate(service, task.revision)) yield `${task.id} of ${key} is outdated`;
    if (!running.has(task.id)) yield `${task.id} of ${key} does not run`;
  }
  if (completedRevision !== revision) yield `the rollout of ${key} is not complete`;
}

function runningContainers({ hosts }: SimCluster) {
  return hosts.flatMap(({ engine }) => engine.running()).filter((each) => !isSandbox(each));
}
