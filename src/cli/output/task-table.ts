// Formats the task table of `skein ps`.

import type { ImageTransfer, ServiceView, TaskView } from "../../api/contract/index.ts";
import type { Session } from "../session/session.ts";
import { shortEndpoints } from "./addresses-text.ts";
import { age, table } from "./table.ts";
import { transfersNow, transferText } from "./transfer-watch.ts";

/** Queries image transfers only if a task may be waiting for an image. */
export async function transfersFor(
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
  return await transfersNow(session, others.length === 0 ? namespace : undefined);
}

export function taskTable(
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
  const namesakes = Map.groupBy(services, ({ name }) => name);
  const nameOf = ({ namespace, service, name }: TaskView) =>
    namesakes.get(service)?.some((each) => each.namespace !== namespace)
      ? `${namespace}/${name}`
      : name;
  const alike = Map.groupBy(tasks, ({ namespace, name }) => `${namespace}/${name}`);
  const runText = ({ namespace, name, run }: TaskView) =>
    alike.get(`${namespace}/${name}`)?.some((each) => each.run !== run) && run !== null
      ? `Run ${run}.`
      : "";
  const unplaced = new Map(services.map((each) => [each, unplacedRows(each, tasks)]));
  const serviceOf = (task: TaskView) =>
    namesakes.get(task.service)?.find(({ namespace }) => namespace === task.namespace);
  // Hide a stopped task if the row of its pending replacement is shown.
  const shown = tasks.filter((task) => {
    const service = serviceOf(task);
    return !(task.hasStopped && service && unplaced.get(service)?.length);
  });
  const rows = shown.map((task) => {
    const service = serviceOf(task);
    const transfer = transfers.find((each) => isAwaited(each, task, service));
    return [
      task.containerNames ? `${nameOf(task)} (${task.containerNames.join(", ")})` : nameOf(task),
      (transfer && task.status === "preparing" ? "pulling" : statusWord(task)) + readyText(task),
      task.phase,
      task.health === "none" || task.isPaused || task.status === "unknown" ? "-" : task.health,
      String(task.restarts),
      task.node,
      task.address ?? "-",
      task.namespace,
      [...task.ports, ...(service ? shortEndpoints(service, { urlsMax: 1 }) : [])].join(","),
      age(task.createdAt, nowMs),
      transfer?.totalBytes || (transfer && task.message === "")
        ? transferText(transfer)
        : `${runText(task) || revisionText(task, service)} ${messageText(task)}`.trim(),
    ];
  });
  return table(headings, [...rows, ...[...unplaced.values()].flat()], {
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
function revisionText({ revision }: TaskView, service: ServiceView | undefined): string {
  return service?.job === null && service.running > service.updated ? `Revision ${revision}.` : "";
}

function messageText({ throttledPercent, message }: TaskView): string {
  return throttledPercent === undefined
    ? message
    : `CPU throttled ${throttledPercent} %. ${message}`.trimEnd();
}

/** Adds a row for pending replicas, which have no task yet. */
function unplacedRows(service: ServiceView, tasks: readonly TaskView[]): readonly string[][] {
  const { namespace, name, desired, pending } = service;
  const placed = tasks.filter(
    (task) =>
      task.namespace === namespace &&
      task.service === name &&
      task.desired === "running" &&
      (task.phase === "Pending" || task.phase === "Running"),
  ).length;
  const [reason] = pending;
  if (reason === undefined || placed >= desired) return [];
  const text = `${reason} (skein why ${namespace}/${name})`;
  return [
    [
      `${name} (${desired - placed} more)`,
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

export function statusWord(task: TaskView): string {
  const { desired, status, run, isStandby, isPaused, hasStopped } = task;
  if (hasStopped) return "stopped";
  if (isPaused && status === "running") return "paused";
  if (desired === "stopped" && status === "running") return "draining";
  if (isStandby && status === "running") return "standby";
  // Completion is a success only for a job.
  return status === "completed" && run !== null ? "succeeded" : status;
}

/** Formats the ready count of a pod's containers, without init containers: ` 1/2`. */
function readyText({ containers }: TaskView): string {
  const lasting = containers.filter(({ role }) => role !== "init");
  if (lasting.length === 0) return "";
  const ready = lasting.filter(
    ({ status, health, role }) =>
      (status === "running" && (health === "none" || health === "healthy")) ||
      (status === "succeeded" && role === "companion"),
  );
  return ` ${ready.length}/${lasting.length}`;
}
