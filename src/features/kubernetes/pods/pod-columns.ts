// The columns of `kubectl get pods`.

import type { IContainerStatus } from "kubernetes-models/v1/ContainerStatus";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Column } from "../resource.ts";
import { formatAge } from "../time.ts";
import type { Pod } from "./derived-pods.ts";
import { listAwaitedInit } from "./pod-status.ts";

export const podColumns: readonly Column<Pod>[] = [
  nameColumn,
  { name: "Ready", cell: formatReady },
  { name: "Status", cell: summarizeStatus },
  { name: "Restarts", cell: (pod, { nowMs }) => formatRestarts(pod, nowMs) },
  ageColumn,
  { name: "IP", isWide: true, cell: ({ status }) => status?.podIP ?? "<none>" },
  { name: "Node", isWide: true, cell: ({ spec }) => spec.nodeName ?? "<none>" },
  { name: "Nominated Node", isWide: true, cell: () => "<none>" },
  { name: "Readiness Gates", isWide: true, cell: () => "<none>" },
];

function allStatuses({ status }: Pod): readonly IContainerStatus[] {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
}

function formatReady(pod: Pod): string {
  const { containers, initContainers = [] } = pod.spec;
  const sidecars = initContainers.filter(({ restartPolicy }) => restartPolicy === "Always");
  const ready = allStatuses(pod).filter((each) => each.ready && each.state?.running);
  return `${ready.length}/${containers.length + sidecars.length}`;
}

function summarizeStatus({ metadata, spec, status = {} }: Pod): string {
  if (metadata?.deletionTimestamp) return "Terminating";
  const {
    reason,
    phase = "Pending",
    conditions,
    initContainerStatuses = [],
    containerStatuses = [],
  } = status;
  if (reason !== undefined) return reason;
  if (conditions?.some((each) => each.type === "Initialized" && each.status === "False")) {
    const awaited = listAwaitedInit(spec, initContainerStatuses);
    const done = initContainerStatuses.length - awaited.length;
    const problem = reasonOf(awaited[0]);
    const isProgressing = problem === undefined || problem === "PodInitializing";
    return `Init:${isProgressing ? `${done}/${initContainerStatuses.length}` : problem}`;
  }
  const reasons = containerStatuses.flatMap((each) => reasonOf(each) ?? []);
  if (reasons.length === 0) return phase;
  const finished = reasons.length === containerStatuses.length ? "Completed" : "NotReady";
  return reasons.find((each) => each !== "Completed") ?? finished;
}

function reasonOf(container: IContainerStatus | undefined): string | undefined {
  return (container?.state?.waiting ?? container?.state?.terminated)?.reason;
}

function formatRestarts(pod: Pod, nowMs: number): string {
  // Init containers that have done their work no longer count.
  const statuses = allStatuses(pod).filter((each) => !(each.ready && each.state?.terminated));
  const count = statuses.reduce((sum, { restartCount }) => sum + restartCount, 0);
  const last = statuses
    .flatMap(({ lastState }) => lastState?.terminated?.finishedAt ?? [])
    .sort()
    .at(-1);
  return count > 0 && last ? `${count} (${formatAge(last, nowMs)} ago)` : `${count}`;
}
