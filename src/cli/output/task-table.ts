// Formats the task table of `skein ps`.

import type { ImageTransfer, ServiceView, TaskView } from "../../api/contract/index.ts";
import type { Session } from "../session/session.ts";
import { formatEndpoints } from "./format-addresses.ts";
import { formatAge, formatTable } from "./table.ts";
import { fetchTransfers, formatTransfer } from "./transfer-watch.ts";

/** Queries image transfers only if a task may be waiting for an image. */
export async function fetchAwaitedTransfers(
  session: Session,
  tasks: readonly TaskView[],
  services: readonly ServiceView[],
): Promise<readonly ImageTransfer[]> {
  const waiting = [
    ...tasks.filter(({ status }) => status === "preparing"),
    ...services.filter(({ pending }) => pending.length > 0),
  ];
  const [namespace, ...others] = new Set(waiting.map((each) => each.namespace));
  if (namespace === undefined || session.output === "json") return [];
  return await fetchTransfers(session, others.length === 0 ? namespace : undefined);
}

export function formatTaskTable(
  tasks: readonly TaskView[],
  services: readonly ServiceView[],
  transfers: readonly ImageTransfer[],
  nowMs: number,
): string {
  const headings = [
    "TASK",
    "STATUS",
    "PHASE",
    "HEALTH",
    "RESTARTS",
    "NODE",
    "ADDRESS",
    "NAMESPACE",
    "PORTS",
    "AGE",
    "MESSAGE",
  ];
  // Print `shop/web.1` only if another namespace also has a `web`.
  const servicesByName = Map.groupBy(services, ({ name }) => name);
  const nameOf = ({ namespace, service, name }: TaskView) =>
    servicesByName.get(service)?.some((each) => each.namespace !== namespace)
      ? `${namespace}/${name}`
      : name;
  const tasksByName = Map.groupBy(tasks, ({ namespace, name }) => `${namespace}/${name}`);
  const formatRun = ({ namespace, name, run }: TaskView) =>
    tasksByName.get(`${namespace}/${name}`)?.some((each) => each.run !== run) && run !== null
      ? `Run ${run}.`
      : "";
  const unplaced = new Map(services.map((each) => [each, pendingRows(each, tasks)]));
  const serviceOf = (task: TaskView) =>
    servicesByName.get(task.service)?.find(({ namespace }) => namespace === task.namespace);
  // Hide a stopped task if the row of its pending replacement is shown.
  const shown = tasks.filter((task) => {
    const service = serviceOf(task);
    return !(task.hasStopped && service && unplaced.get(service)?.length);
  });
  const rows = shown.map((task) => {
    const service = serviceOf(task);
    const transfer = transfers.find((each) => isAwaited(each, task, service));
    return [
      nameOf(task) + formatOtherNames(task),
      (transfer && task.status === "preparing" ? "pulling" : formatTaskStatus(task)) +
        formatReadyCount(task),
      task.phase,
      task.health === "none" || task.isPaused || task.status === "unknown" ? "-" : task.health,
      String(task.restarts),
      task.node,
      task.address ?? "-",
      task.namespace,
      [...task.ports, ...(service ? formatEndpoints(service, { urlsMax: 1 }) : [])].join(","),
      formatAge(task.createdAt, nowMs),
      transfer?.totalBytes || (transfer && task.message === "")
        ? formatTransfer(transfer)
        : `${formatRun(task) || formatRevision(task, service)} ${formatMessage(task)}`.trim(),
    ];
  });
  return formatTable(headings, [...rows, ...[...unplaced.values()].flat()], {
    spare: ["PHASE", "ADDRESS", "AGE"],
  });
}

/** Whether the task waits for the transfer, or its replacement does before it is created. */
function isAwaited(
  { node, image }: ImageTransfer,
  task: TaskView,
  service: ServiceView | undefined,
): boolean {
  const successors = service?.pending.length ? [service] : [];
  const users = task.status === "preparing" ? [task, ...task.containers] : successors;
  return node === task.node && users.some((user) => user.image === image);
}

/** Names the revision while two are serving, as during a canary. */
function formatRevision({ revision }: TaskView, service: ServiceView | undefined): string {
  return service?.job === null && service.running > service.updated ? `Revision ${revision}.` : "";
}

function formatMessage({ throttledPercent, message }: TaskView): string {
  return throttledPercent === undefined
    ? message
    : `CPU throttled ${throttledPercent} %. ${message}`.trimEnd();
}

/** Adds a row for pending replicas, which have no task yet. */
function pendingRows(service: ServiceView, tasks: readonly TaskView[]): readonly string[][] {
  const { namespace, name, desired, pending } = service;
  const placed = tasks.filter(
    (task) =>
      task.namespace === namespace &&
      task.service === name &&
      task.desired === "running" &&
      (task.phase === "Pending" || task.phase === "Running"),
  ).length;
  const [reason] = pending;
  // The desired count of a job includes only the tasks that exist.
  const missing = service.spec.batch ? pending.length : desired - placed;
  if (reason === undefined || missing <= 0) return [];
  const text = `${reason} (skein why ${namespace}/${name})`;
  return [
    [
      `${name} (${missing} more)`,
      "pending",
      "Pending",
      "-",
      "0",
      "-",
      "-",
      namespace,
      "",
      "",
      text,
    ],
  ];
}

/** Formats the names that kubectl or the Compose file has for a task: ` (db-0)`. */
function formatOtherNames({ pod, containerNames }: TaskView): string {
  const names = pod ?? containerNames?.join(", ");
  return names ? ` (${names})` : "";
}

export function formatTaskStatus(task: TaskView): string {
  const { desired, status, run, isStandby, isPaused, hasStopped } = task;
  if (hasStopped) return "stopped";
  if (isPaused && status === "running") return "paused";
  if (desired === "stopped" && status === "running") return "draining";
  if (isStandby && status === "running") return "inactive";
  // Completion is a success only for a job.
  return status === "completed" && run !== null ? "succeeded" : status;
}

/** Formats the ready count of a pod's containers, without init containers: ` 1/2`. */
function formatReadyCount({ containers }: TaskView): string {
  const longRunning = containers.filter(({ role }) => role !== "init");
  if (longRunning.length === 0) return "";
  const ready = longRunning.filter(
    ({ status, health, role }) =>
      (status === "running" && (health === "none" || health === "healthy")) ||
      (status === "succeeded" && role === "companion"),
  );
  return ` ${ready.length}/${longRunning.length}`;
}
