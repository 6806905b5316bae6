// The status labels and colours that both UIs show for the cluster, services, tasks and nodes.

import type { AlertView, LiveNode, LiveService, LiveTask } from "../../api/contract/index.ts";
import { formatLocalTime } from "../../lib/format-time.ts";
import { pluralize } from "../../lib/index.ts";
import type { Mirror } from "./mirror.ts";
import { isTaskLost, isTaskUnreachable, serviceOf } from "./objects.ts";
import type { MetricsIndex } from "./polling.ts";
import {
  findAlertedTasks,
  findPortAlerts,
  findServiceAlerts,
  isNotListening,
} from "./related-alerts.ts";
import { byName } from "./sorted-rows.ts";
import type { WatchClient } from "./watch-client.ts";

/** Colour only draws attention: every state also has a label. */
export type Tone = "plain" | "quiet" | "good" | "warning" | "broken";
export type Phrase = { readonly text: string; readonly tone: Tone };

/**
 * Summarizes the cluster's health. While disconnected, it does not present stale state as current.
 */
export function summarizeHealth(
  { condition, mirror, connection }: WatchClient,
  metrics?: MetricsIndex,
): Phrase {
  if (condition === "connecting") return { text: "Connecting", tone: "quiet" };
  if (connection.kind === "disconnected") {
    return {
      text: connection.asOfMs === undefined ? "No response" : "Disconnected",
      tone: "warning",
    };
  }
  const { length, 0: worst } = mirror.alerts.all;
  if (worst !== undefined) return { text: pluralize(length, "alert"), tone: worst.severity };
  if (condition === "no_quorum") return { text: "No quorum", tone: "warning" };
  if (condition === "empty") return { text: "No services yet", tone: "plain" };
  // Alerts do not consider metrics.
  if (metrics?.failing.size) return { text: "Requests failing", tone: "warning" };
  return { text: "All healthy", tone: "good" };
}

/** Describes how current the displayed data is. */
export function describeConnection(live: WatchClient): Phrase {
  const { connection, mirror, condition } = live;
  if (connection.kind === "connecting") return { text: "connecting", tone: "quiet" };
  if (connection.kind === "disconnected") {
    const asOf =
      connection.asOfMs === undefined
        ? ""
        : `as of ${formatLocalTime(connection.asOfMs, live.now())}, `;
    return { text: `${asOf}reconnecting`, tone: "warning" };
  }
  if (condition === "no_quorum")
    return { text: "changes blocked; fenced tasks stop", tone: "warning" };
  return { text: `live from ${mirror.cluster?.node}`, tone: "quiet" };
}

/** What a panel shows instead of its own error while the connection is lost. */
export const disconnectedHint = "Not available while disconnected.";

const maxAlternatives = 3;

/** Describes a connection that was lost, and lists the nodes to try instead, voters first. */
export function describeOutage(
  live: WatchClient,
): { readonly text: string; readonly alternatives: readonly LiveNode[] } | undefined {
  const { connection, mirror } = live;
  if (connection.kind !== "disconnected" || connection.asOfMs === undefined) return undefined;
  const lost = mirror.cluster?.node;
  const isVoter = ({ role }: LiveNode) => Number(role === "leader" || role === "voter");
  const alternatives = mirror.nodes.all
    .filter(({ name, status }) => name !== lost && status === "ready")
    .sort((a, b) => isVoter(b) - isVoter(a))
    .slice(0, maxAlternatives);
  const asOf = formatLocalTime(connection.asOfMs, live.now());
  return { text: `No connection to ${lost}. Everything is as last seen at ${asOf}.`, alternatives };
}

/** The hint for a cluster without services. */
export const firstServiceHint = {
  text: "In a directory with a Compose file:",
  command: "skein up",
};

/** Falls back to the cluster's id. */
export function clusterLabel({ cluster }: Mirror): string {
  return cluster?.name ?? cluster?.id ?? "skein";
}

/** Returns the totals below the title, such as `33 of 36` `tasks running`. */
export function computeTotals(
  mirror: Mirror,
): readonly { readonly value: string; readonly label: string }[] {
  const { services, nodes, cluster } = mirror;
  if (cluster === undefined) return [];
  const sum = (of: (service: LiveService) => number) =>
    services.all.reduce((total, service) => total + of(service), 0);
  const running = sum((service) => Math.min(countStableTasks(service, mirror), service.desired));
  const desiredCount = sum(({ desired }) => desired);
  const ready = nodes.all.filter((node) => isNodeReady(node, mirror)).length;
  const { votersAlive, voters } = cluster.quorum;
  return [
    ...(desiredCount === 0
      ? []
      : [{ value: `${running} of ${desiredCount}`, label: "tasks running" }]),
    { value: `${ready} of ${nodes.all.length}`, label: "nodes ready" },
    // The last count would include the node that is gone.
    ...(mirror.isStale ? [] : [{ value: `${votersAlive} of ${voters}`, label: "voters" }]),
  ];
}

/** False for the serving node once the connection to it is lost, whatever it last said of itself. */
export function isNodeReady(node: LiveNode, mirror: Mirror): boolean {
  return node.status === "ready" && !isDisconnectedFrom(node, mirror);
}

function isDisconnectedFrom({ name }: LiveNode, mirror: Mirror): boolean {
  return mirror.isStale && name === mirror.cluster?.node;
}

/** Formats `19 tasks, 4 lost, 2 pending`. The tasks must be in the mirror's order. */
export function formatTaskCounts(tasks: readonly LiveTask[], unplaced: number): string {
  const kept = tasks.findLastIndex((task) => !isTaskLost(task)) + 1;
  return [
    pluralize(kept, "task"),
    ...(kept < tasks.length ? [`${tasks.length - kept} lost`] : []),
    ...(unplaced > 0 ? [`${unplaced} pending`] : []),
  ].join(", ");
}

export function formatPendingCount(count: number): string {
  return `${count} pending`;
}

/** `n2, n10`. */
export function formatSortedNames(names: Iterable<string>): string {
  return [...names].sort(byName).join(", ");
}

/** The status marks of tasks, with their legend text. */
export const taskMarks = {
  running: { text: "running", tone: "good" },
  older: { text: "older revision", tone: "good" },
  starting: { text: "starting", tone: "good" },
  failed: { text: "failing or unreachable", tone: "broken" },
  pending: { text: "pending", tone: "broken" },
  idle: { text: "idle or finished", tone: "quiet" },
} as const satisfies Readonly<Record<string, Phrase>>;

export type Mark = keyof typeof taskMarks;
export type TaskState = Phrase & { readonly mark: Mark };

export function describeTaskState(task: LiveTask, service: LiveService | undefined): TaskState {
  const { status, health, desired } = task;
  const failing = (text: string): TaskState => ({ mark: "failed", text, tone: "broken" });
  const idle = (text: string): TaskState => ({ mark: "idle", text, tone: "quiet" });
  if (status === "completed") return idle(task.run === null ? "completed" : "succeeded");
  if (isTaskLost(task)) return idle("lost");
  if (task.hasStopped) return idle("stopped");
  if (desired === "stopped") return idle(status === "running" ? "draining" : status);
  if (status === "failed" || status === "unknown") return failing(status);
  if (status === "stopping") return idle(status);
  if (task.isPaused) return failing("paused");
  if (health === "unhealthy") return failing(health);
  if (status !== "running" && task.failure?.reason === "image_unavailable")
    return failing("no image");
  if (status !== "running" && task.restarts > 0) return failing("restarting");
  if (status === "preparing" && task.pod && task.failure) return failing("cannot start");
  if (status !== "running" || health === "starting") {
    return { mark: "starting", text: status === "running" ? "starting" : status, tone: "plain" };
  }
  if (task.isStandby) return idle("inactive");
  // After a rollback, tasks with an earlier revision number can be up to date.
  const isOlder =
    service !== undefined && task.revision < service.revision && service.updated < service.running;
  return { mark: isOlder ? "older" : "running", text: "running", tone: "plain" };
}

/**
 * Also considers alerts: a task that one is about is failing, and a failed run that none is about
 * is history. Marks, counts and filters all use this.
 */
export function describeTaskWithAlerts(task: LiveTask, mirror: Mirror): TaskState {
  const state = describeTaskState(task, mirror.services.get(serviceOf(task)));
  if (state.mark === "starting" && isNotListening(task, mirror))
    return { mark: "failed", text: "not listening", tone: "broken" };
  if (findAlertedTasks(serviceOf(task), mirror).has(task.id)) {
    const text = state.text === "running" ? "restarting" : state.text;
    return { mark: "failed", text, tone: "broken" };
  }
  const isPastRun = task.run !== null && task.status === "failed";
  return isPastRun ? { mark: "idle", text: "failed", tone: "quiet" } : state;
}

/** Beyond this, tasks are shown as a bar with counts. */
export const maxMarks = 24;

/** Returns a mark for each desired task, each pending one, and each slot that a failure has left empty. */
export function listTaskMarks(service: LiveService, mirror: Mirror): readonly Mark[] {
  const tasks = mirror.tasksOf(service.id);
  const current = tasks.filter(({ desired, run, status }) => {
    const isPast = run !== null && (status === "completed" || status === "failed");
    return desired === "running" && !isPast;
  });
  const alerted = findAlertedTasks(service.id, mirror);
  const vacant = new Set(tasks.filter(({ id }) => alerted.has(id)).map(({ name }) => name));
  for (const { name } of current) vacant.delete(name);
  const all = [
    ...current.map((task) => describeTaskWithAlerts(task, mirror).mark),
    ...Array<Mark>(vacant.size).fill("failed"),
    ...Array<Mark>(service.unplaced).fill("pending"),
  ];
  return all.length === 0 ? ["idle"] : all;
}

/** Counts the running tasks that are not in a crash loop. */
function countStableTasks(service: LiveService, mirror: Mirror): number {
  const alerted = findAlertedTasks(service.id, mirror);
  if (alerted.size === 0) return service.running;
  const brief = mirror
    .tasksOf(service.id)
    .filter(
      (task) => alerted.has(task.id) && describeTaskState(task, undefined).mark === "running",
    );
  return Math.max(0, service.running - brief.length);
}

/**
 * Returns a count, such as `4` or `1 of 3`, and a note, such as `2 pending`. Either may be empty.
 */
export function describeServiceState(
  service: LiveService,
  mirror: Mirror,
  nowMs: number,
): { readonly count: Phrase; readonly note: Phrase } {
  const { desired } = service;
  const running = countStableTasks(service, mirror);
  const note = serviceNote(service, mirror, nowMs);
  if (desired === 0 && running === 0) return { count: { text: "", tone: "quiet" }, note };
  if (running >= desired) return { count: { text: String(running), tone: "plain" }, note };
  const tone = note.tone === "broken" || isDown(service, mirror) ? "broken" : "warning";
  return { count: { text: `${running} of ${desired}`, tone }, note };
}

/** No task is running, and at least one is failing. */
function isDown(service: LiveService, mirror: Mirror): boolean {
  return service.running === 0 && listTaskMarks(service, mirror).includes("failed");
}

/** Short labels by alert reason. A newer daemon may send other reasons. */
const alertLabels: Readonly<Record<string, string>> = {
  no_backend: "route fails",
  job_overdue: "run overdue",
  engine_silent: "engine down",
  disk_full: "disk full",
  disk_unwritable: "disk fails",
  port_closed: "port closed",
  proxy_down: "proxy down",
  link_broken: "link broken",
  mtu_black_hole: "MTU black hole",
  clock_wrong: "clock wrong",
  primary_down: "primary down",
  dependency: "awaits dependency",
  image_unavailable: "no image",
  start_failed: "cannot start",
  crash_loop: "crash loop",
  out_of_memory: "out of memory",
  unhealthy: "unhealthy",
  not_listening: "not listening",
  task_paused: "paused",
  task_failed: "failed",
  job_failed: "last run failed",
};

function toAlertLabel({ reason, severity }: AlertView): Phrase {
  return { text: alertLabels[reason] ?? "has an alert", tone: severity };
}

function serviceNote(service: LiveService, mirror: Mirror, nowMs: number): Phrase {
  const { unplaced, rollout, pauseCause, running, updated, desired, mode } = service;
  const quiet = (text: string): Phrase => ({ text, tone: "quiet" });
  if (unplaced > 0) return { text: formatPendingCount(unplaced), tone: "broken" };
  if (service.isStopped) return quiet(service.stopping > 0 ? "stopping" : "stopped");
  if (rollout === "paused") {
    return { text: pauseCause === "canary" ? "canary waiting" : "update paused", tone: "warning" };
  }
  const [worst] = mirror.alertsOf(`service/${service.id}`);
  const schedule = describeNextRun(service, nowMs);
  if (worst?.severity === "broken") {
    const { text, tone } = toAlertLabel(worst);
    return { text: schedule ? `${text}, ${schedule}` : text, tone };
  }
  const [closed] = findPortAlerts(service.id, mirror);
  if (closed !== undefined) return toAlertLabel(closed);
  if (updated < running) return { text: `updating, ${updated} of ${desired} new`, tone: "plain" };
  if (rollout === "rolled_back") return { text: "update rolled back", tone: "warning" };
  if (service.isAsleep) return quiet("asleep");
  if (schedule) return quiet(schedule);
  if (mode.endsWith("-job")) return quiet(desired === 0 ? "job, not running" : "job");
  if (running < desired) return describeShortfall(service, mirror);
  if (service.completed > 0) return quiet(`${service.completed} completed`);
  if (mode === "global") return quiet("one per node");
  return quiet(desired === 0 ? "no replicas" : "");
}

function describeNextRun({ isSuspended, nextDueAt }: LiveService, nowMs: number) {
  if (isSuspended) return "suspended";
  return nextDueAt && `next run ${formatLocalTime(nextDueAt, nowMs).slice(0, -3)}`;
}

/** Counts tasks on unreachable nodes separately, since they may still be running. */
function describeShortfall(service: LiveService, mirror: Mirror): Phrase {
  const missing = service.desired - service.running;
  const unreachable = Math.min(
    missing,
    mirror.tasksOf(service.id).filter(isTaskUnreachable).length,
  );
  const parts = [
    ...(unreachable > 0 ? [`${unreachable} unreachable`] : []),
    ...(unreachable < missing ? [`${missing - unreachable} not running`] : []),
  ];
  return { text: parts.join(", "), tone: isDown(service, mirror) ? "broken" : "warning" };
}

export function describeNodeState(node: LiveNode, mirror: Mirror): Phrase {
  const { status, eligibility, tasks } = node;
  if (isDisconnectedFrom(node, mirror)) return { text: "no connection", tone: "broken" };
  if (node.shutdown)
    return { text: status === "ready" ? "shutting down" : "shut down", tone: "warning" };
  if (status === "failed") return { text: "unreachable", tone: "broken" };
  if (status !== "ready") return { text: status, tone: "warning" };
  if (eligibility === "active") {
    const [worst] = mirror.alertsOf(`node/${node.name}`);
    if (worst !== undefined) return toAlertLabel(worst);
    return node.isCordoned
      ? { text: "cordoned", tone: "warning" }
      : { text: "ready", tone: "plain" };
  }
  const text = tasks === 0 ? "drained" : `draining, ${pluralize(tasks, "task")} left`;
  return { text, tone: "warning" };
}

/**
 * A row has a problem if an alert is about it, or if it shows a fault that has no alert yet. Starting
 * is none.
 */
export function hasServiceProblem(
  service: LiveService,
  mirror: Mirror,
  metrics: MetricsIndex,
): boolean {
  return (
    findServiceAlerts(service.id, mirror).length > 0 ||
    service.unplaced > 0 ||
    metrics.failing.has(service.id) ||
    mirror.tasksOf(service.id).some((task) => hasTaskProblem(task, mirror))
  );
}

export function hasTaskProblem(task: LiveTask, mirror: Mirror): boolean {
  return describeTaskWithAlerts(task, mirror).mark === "failed";
}

/** Sorts tasks with problems first, and stopping tasks last. */
export function problemsFirst(mirror: Mirror): (a: LiveTask, b: LiveTask) => number {
  const rank = (task: LiveTask) => {
    if (hasTaskProblem(task, mirror)) return 0;
    return task.desired === "stopped" ? 2 : 1;
  };
  return (a, b) => rank(a) - rank(b);
}

export function hasNodeProblem(node: LiveNode, mirror: Mirror): boolean {
  return describeNodeState(node, mirror).tone !== "plain";
}
