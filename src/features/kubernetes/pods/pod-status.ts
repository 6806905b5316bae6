// Derives the status of a Pod from its task, or from the reason why it has none.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IContainerStatus } from "kubernetes-models/v1/ContainerStatus";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IPodStatus } from "kubernetes-models/v1/PodStatus";
import type { PendingReason } from "../../../model/reasons/schemas.ts";
import { containersOf } from "../../../model/spec/index.ts";
import {
  hasCurrentReport,
  isServing,
  statusOf,
  type Task,
  type TaskStatus,
  taskAddress,
  templateOf,
} from "../../../model/state/index.ts";
import { splitAddress } from "../../../model/state/node-routes.ts";
import { kubeNodeName } from "../object.ts";
import { parseQuantity } from "../quantity.ts";
import type { View } from "../resource.ts";
import { formatTime } from "../time.ts";
import { containerStatus } from "./container-status.ts";
import { nativeContainerName } from "./find-task.ts";
import { mountsToken, withTokenVolume } from "./token-volume.ts";

/** Everything that a task's Pod shows of the cluster, so its values can serve as inputs. */
export function observeTask({ state, observations, nowMs = 0 }: View, task: Task) {
  return {
    task,
    template: task.held ? undefined : templateOf(state, task),
    status: statusOf(observations, task),
    isReachable: hasCurrentReport(observations, task.nodeId, nowMs),
    node: state.nodes.get(task.nodeId),
    address: taskAddress(state, task),
    hasToken: mountsToken(state, task),
  };
}

export function condition(type: string, isTrue: boolean, sinceMs: number) {
  return { type, status: isTrue ? "True" : "False", lastTransitionTime: formatTime(sinceMs) };
}

export function pendingPod(spec: IPodSpec, pending: PendingReason | undefined, sinceMs: number) {
  const status: IPodStatus = { phase: "Pending", qosClass: qosClassOf(spec) };
  if (pending === undefined) return { spec, status };
  const { message } = pending;
  // A node fetches the image before a rollout stops the pod that this one replaces.
  if (pending.reason === "image_unavailable")
    return { spec, status: { ...status, reason: "ErrImagePull", message } };
  const reason = pending.reason === "unplaceable" ? "Unschedulable" : "Waiting";
  const conditions = [{ ...condition("PodScheduled", false, sinceMs), reason, message }];
  return { spec, status: { ...status, conditions } };
}

export function placedPod(
  spec: IPodSpec,
  task: Task,
  view: View,
): { spec: IPodSpec; status: IPodStatus } {
  const { template, status, isReachable, node, address, hasToken } = observeTask(view, task);
  const natives = template ? containersOf(template) : [];
  const hasInit = spec.initContainers !== undefined;
  const describe = (container: IContainer) => {
    const name = nativeContainerName(view, task, container.name);
    const image = natives.find((each) => each.name === name)?.template.image ?? "";
    return containerStatus(container, { task, status, isReachable, hasInit, name, image });
  };
  const containerStatuses = spec.containers.map(describe);
  const initContainerStatuses = spec.initContainers?.map(describe);
  const phase = phaseOf(task, status, containerStatuses);
  const awaited = containerStatuses.some(hasStarted)
    ? []
    : listAwaitedInit(spec, initContainerStatuses);
  const isReady =
    isReachable &&
    task.desired === "running" &&
    phase === "Running" &&
    !!status &&
    isServing(status);
  const readiness = ["Ready", "ContainersReady"].map((type) => ({
    ...condition(type, isReady, status?.sinceMs ?? task.createdAtMs),
    ...(!isReady && { reason: unreadyReasons[phase] }),
  }));
  const hostIP = node && splitAddress(node.address)?.host;
  const podIP = spec.hostNetwork ? hostIP : (address ?? status?.network?.address);
  return {
    spec: {
      ...(hasToken ? withTokenVolume(spec) : spec),
      ...(node && { nodeName: kubeNodeName(node.name) }),
    },
    status: {
      phase,
      conditions: [
        condition("PodReadyToStartContainers", status?.network !== undefined, task.createdAtMs),
        initializedCondition(awaited, task.createdAtMs),
        ...readiness,
        condition("PodScheduled", true, task.createdAtMs),
      ],
      ...(!isReachable &&
        !task.result && { reason: "NodeLost", message: "The pod's node is not responding." }),
      ...(status?.reason === "deadline_exceeded" && {
        reason: "DeadlineExceeded",
        message: status.message,
      }),
      ...(hostIP && { hostIP, hostIPs: [{ ip: hostIP }] }),
      ...(podIP && { podIP, podIPs: [{ ip: podIP }] }),
      startTime: formatTime(task.createdAtMs),
      ...(initContainerStatuses && { initContainerStatuses }),
      containerStatuses,
      qosClass: qosClassOf(spec),
    },
  };
}

function initializedCondition(awaited: readonly IContainerStatus[], sinceMs: number) {
  if (awaited.length === 0) return condition("Initialized", true, sinceMs);
  return {
    ...condition("Initialized", false, sinceMs),
    reason: "ContainersNotInitialized",
    message: `containers with incomplete status: [${awaited.map(({ name }) => name).join(" ")}]`,
  };
}

const unreadyReasons = {
  Pending: "ContainersNotReady",
  Running: "ContainersNotReady",
  Succeeded: "PodCompleted",
  Failed: "PodFailed",
};

/** A job's pod finishes when its result is committed, so that all nodes agree on it. */
function phaseOf(
  { result, run }: Task,
  status: TaskStatus | undefined,
  containers: readonly IContainerStatus[],
) {
  const outcome = result?.outcome ?? (run === undefined ? status?.phase : undefined);
  if (outcome === "succeeded" || outcome === "completed") return "Succeeded";
  if (outcome === "failed") return "Failed";
  return containers.every(hasStarted) ? "Running" : "Pending";
}

function hasStarted({ state, lastState }: IContainerStatus): boolean {
  return !state?.waiting || state.waiting.reason === "CrashLoopBackOff" || !!lastState?.terminated;
}

/** The init containers that have yet to succeed, and the sidecars that have yet to start. */
export function listAwaitedInit(
  { initContainers }: IPodSpec,
  statuses: readonly IContainerStatus[] = [],
): readonly IContainerStatus[] {
  return statuses.filter(({ state, started }, i) =>
    initContainers?.[i]?.restartPolicy === "Always" ? !started : state?.terminated?.exitCode !== 0,
  );
}

function qosClassOf({ containers, initContainers = [] }: IPodSpec) {
  const amounts = [...containers, ...initContainers].flatMap(({ resources }) =>
    ["cpu", "memory"].map((name) => {
      const limit = parseQuantity(resources?.limits?.[name]);
      return { limit, request: parseQuantity(resources?.requests?.[name]) ?? limit };
    }),
  );
  if (amounts.every(({ limit, request }) => !limit && !request)) return "BestEffort";
  return amounts.every(({ limit, request }) => limit && limit === request)
    ? "Guaranteed"
    : "Burstable";
}
