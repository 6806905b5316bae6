// The Pods of workloads and Compose services, and the terminating Pods of deleted objects.

import type { IStatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import type { IPod } from "kubernetes-models/v1/Pod";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import { splitServiceKey } from "../../../lib/index.ts";
import { hashText } from "../../../lib/text-hash.ts";
import { workloadKindOf } from "../../../model/spec/service-queries.ts";
import {
  isFinal,
  type Service,
  statusOf,
  type Task,
  tasksByService,
} from "../../../model/state/index.ts";
import { identifyPod, jobLabels, podVersion } from "../../../model/state/objects/pod-identity.ts";
import { awaitsHandover } from "../../../model/state/replication/evacuation.ts";
import type { PodIdentity } from "../../../model/state/task.ts";
import { escapeName } from "../object.ts";
import type { DerivedGroup, DerivedKind, View } from "../resource.ts";
import { formatTime } from "../time.ts";
import { withClaimVolumes } from "../workloads/stateful-set.ts";
import {
  dependentOf,
  findDocument,
  jobOfRun,
  pendingRunOf,
  podTemplateOf,
  revisionHashOf,
  targetRevisionOf,
  templateHashLabel,
  toOwnerReference,
  workloadOf,
} from "../workloads/workload.ts";
import type { WithSpec } from "../workloads/workload-resource.ts";
import { withBarePodDefaults } from "./bare-pod-defaults.ts";
import { editPod, withEdits } from "./edit-pod.ts";
import { identifyComposePod, kubeContainerName, podOfTask } from "./find-task.ts";
import { listPendingSlots, type PendingSlot } from "./pending-slots.ts";
import { observeTask, pendingPod, placedPod } from "./pod-status.ts";
import { withCompiledResources } from "./render-pod.ts";
import { planPodStop } from "./stop-pod.ts";

export type Pod = WithSpec<IPod>;

export const derivedPods: DerivedKind<Pod> = {
  groups,
  update: editPod,
  /** A Pod without a task stands for an empty slot, so it is its own replacement. */
  async delete(pod, options, context) {
    const command = planPodStop(pod, options, context);
    if (command !== undefined) await context.submit(command);
  },
};

function* groups(view: View): Iterable<DerivedGroup<Pod>> {
  const { state } = view;
  for (const key of new Set([...tasksByService(state).keys(), ...view.pending.keys()])) {
    const service = state.services.get(key);
    const tasks = listShownTasks(view, service, tasksByService(state).get(key));
    const ownerKind = service && workloadKindOf(service.spec);
    for (const task of tasks) {
      const version = podVersion(state, task);
      const inputs = [ownerKind, version, ...Object.values(observeTask(view, task))];
      const build = () => [withEdits(taskToPod(view, task), task, view)];
      yield { key: task.id, inputs, version, build };
    }
    if (service === undefined || ownerKind === "Pod") continue;
    for (const slot of listPendingSlots(view, service)) {
      if (tasks.some((task) => hasStableName(service, task) && `${task.slot}` === slot.name))
        continue;
      const inputs = [service, slot.reason.message];
      yield { key: `${key}.${slot.name}`, inputs, build: () => [slotToPod(view, service, slot)] };
    }
  }
}

/** Of several tasks with one pod name, only the newest is shown. */
function listShownTasks(view: View, service: Service | undefined, tasks: readonly Task[] = []) {
  const byName = new Map<string, Task>();
  for (const task of tasks) {
    // A bare Pod shows its own task.
    if (!task.held && service?.spec.owner?.kind === "Pod") continue;
    if (hasExited(view, task) && !awaitsHandover(view.state, task)) continue;
    const name = hasStableName(service, task) ? podOfTask(view, task).name : task.id;
    const other = byName.get(name);
    if (!other || (task.stoppedAtIndex ?? Infinity) > (other.stoppedAtIndex ?? Infinity))
      byName.set(name, task);
  }
  return [...byName.values()];
}

function hasStableName(service: Service | undefined, task: Task): boolean {
  return task.pod !== undefined || service?.spec.owner?.kind === "StatefulSet";
}

/** The scheduler keeps some stopped tasks as history. */
function hasExited({ state, observations }: View, task: Task): boolean {
  if (task.stoppedAtIndex === undefined) return false;
  if (task.result !== undefined || !state.nodes.has(task.nodeId)) return true;
  const status = statusOf(observations, task);
  if (status !== undefined) return isFinal(status);
  const report = observations.reports.get(task.nodeId);
  return (
    report !== undefined && !report.isEngineSilent && report.appliedIndex >= task.stoppedAtIndex
  );
}

function taskToPod(view: View, task: Task): Pod {
  const service = task.held ? undefined : view.state.services.get(task.service);
  const identity = podOfTask(view, task);
  const { metadata, spec } = service
    ? instantiate(view, service, identity, task)
    : { metadata: identity, spec: orphanSpec(view, task) };
  const status = statusOf(view.observations, task);
  // The state has no time of the stop, so the node's is used once it is reported.
  const stoppedAtMs = status?.phase === "stopping" ? status.sinceMs : task.createdAtMs;
  const grace = task.stopGraceMs
    ? task.stopGraceMs / 1_000
    : (spec.terminationGracePeriodSeconds ?? 0);
  const deletion = task.desired === "stopped" && {
    deletionTimestamp: formatTime(stoppedAtMs + Math.min(grace, 2 ** 31) * 1_000),
    deletionGracePeriodSeconds: grace,
  };
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...metadata, creationTimestamp: formatTime(task.createdAtMs), ...deletion },
    ...placedPod(spec, task, view),
  };
}

function slotToPod(view: View, service: Service, { name, reason }: PendingSlot): Pod {
  const revision = targetRevisionOf(service);
  const run = pendingRunOf(service);
  const id = hashText([workloadOf(service).uid, revision, run?.number, name].join(), 16);
  const slot = { id, slot: Number(name) || 1, revision, ...(run && { run: run.number }) };
  const sandbox = service.templates.get(revision)?.sandbox;
  const identity = sandbox
    ? identifyPod(service.spec, sandbox, slot)
    : identifyComposePod(service.spec.name, id);
  const { metadata, spec } = instantiate(view, service, identity, slot);
  const sinceMs = run?.startedAtMs ?? service.updatedAtMs;
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...metadata, creationTimestamp: formatTime(sinceMs) },
    ...pendingPod(spec, reason, sinceMs),
  };
}

/** Builds the metadata and spec of one pod from its revision's template. */
function instantiate(
  view: View,
  service: Service,
  { name, uid, labels }: PodIdentity,
  task: Pick<Task, "revision" | "run">,
) {
  const controller = controllerOf(service, task);
  const compiled = service.templates.get(task.revision) ?? service.spec.template;
  const template = podTemplateOf(service, compiled);
  const set =
    controller.kind === "StatefulSet" ? findDocument<IStatefulSet>(view, service)?.spec : undefined;
  const { metadata: { annotations } = {}, spec = { containers: [] } } = withClaimVolumes(
    { ...set, template },
    name,
  );
  return {
    metadata: {
      name,
      namespace: escapeName(service.spec.namespace),
      uid,
      generation: 1,
      labels: { ...labels, ...controller.labels },
      ...(annotations && { annotations }),
      ownerReferences: [toOwnerReference(controller)],
    },
    spec: {
      ...withBarePodDefaults(withCompiledResources(spec, compiled)),
      ...(set && { hostname: name }),
      ...(set?.serviceName && { subdomain: set.serviceName }),
    },
  };
}

/** A pod's direct owner, and the labels by which that selects it. */
function controllerOf(service: Service, { revision, run = 0 }: Pick<Task, "revision" | "run">) {
  const workload = workloadOf(service);
  if (workload.kind === "CronJob") {
    const job = jobOfRun(service, run);
    return { ...job, labels: jobLabels(job) };
  }
  if (workload.kind !== "Deployment") return { ...workload, labels: {} };
  const hash = revisionHashOf(service, revision);
  return { ...dependentOf(service, "ReplicaSet", hash), labels: { [templateHashLabel]: hash } };
}

/** The template went with the service. Without a copy, only the reported names are known. */
function orphanSpec({ observations }: View, task: Task): IPodSpec {
  if (task.podSource !== undefined) return withBarePodDefaults(JSON.parse(task.podSource).spec);
  const { containers = [{ name: "", role: "main" }] } = statusOf(observations, task) ?? {};
  const service = splitServiceKey(task.service).name;
  return {
    containers: containers
      .filter(({ role }) => role !== "init")
      .map(({ name }) => ({ name: kubeContainerName(service, name), resources: {} })),
  };
}
