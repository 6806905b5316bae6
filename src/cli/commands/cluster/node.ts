// Implements `skein node inspect`, `label`, `drain` and `resume`.

import type { NodeDetail } from "../../../api/contract/index.ts";
import type { RouteInput } from "../../../api/contract/routes.ts";
import { fetchProtectedVolumes } from "../../../client/restore/follow-operation.ts";
import { pluralize } from "../../../lib/index.ts";
import {
  formatBytes,
  formatCpusCompact,
  formatCpuUsage,
  formatElapsed,
} from "../../../lib/units.ts";
import { formatList } from "../../../ui/model/formats.ts";
import { type DetailRows, formatAge, formatDetails, formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { type Session, show } from "../../session/session.ts";
import { fetchRecentEvents, formatRecentEvents } from "../observe/recent-events.ts";
import { DrainMoves } from "./drain-moves.ts";
import { suggestDrainRemedy } from "./drain-remedy.ts";

/** `skein node inspect NAME` */
export async function inspectNode(session: Session, name: string): Promise<void> {
  const node = await session.client.call("getNode", {
    params: { node: name },
    signal: session.signal,
  });
  const events =
    session.output === "json" ? [] : await fetchRecentEvents(session, `node/${node.name}`);
  show(
    session,
    node,
    (view) => formatNode(view, session.now()) + formatRecentEvents(events, session.now()),
  );
}

function formatNode(node: NodeDetail, nowMs: number): string {
  const { cpu, memory, disk, digest } = node;
  const labels = Object.entries(node.labels).map(([name, value]) => `${name}=${asUserText(value)}`);
  const usedCpu = cpu.usedMillis === null ? "" : `${formatCpuUsage(cpu.usedMillis)} used, `;
  const usedMemory = memory.usedBytes === null ? "" : `${formatBytes(memory.usedBytes)} used, `;
  const rows: DetailRows = [
    ["name", `${node.name}${node.isSelf ? " (the connected node)" : ""}`],
    ["id", node.id],
    ["address", node.address],
    ["status", formatState(node)],
    ["last seen", node.lastSeenAt === null ? "never" : formatLastSeen(node, nowMs)],
    ...(node.isDialOutOnly ? [["reached", "only over its outbound connections"] as const] : []),
    ["role", node.feeder === null ? node.role : `${node.role}, replicates from ${node.feeder}`],
    ["version", node.version === "" ? "unknown" : `skein ${node.version}`],
    ["runtime", node.runtime],
    ["platform", node.platform],
    ["labels", labels.length === 0 ? "none" : labels.join(", ")],
    [
      "cpu",
      `${usedCpu}${formatCpusCompact(cpu.reservedMillis)} reserved of ${formatCpusCompact(cpu.capacityMillis)}`,
    ],
    [
      "memory",
      `${usedMemory}${formatBytes(memory.reservedBytes)} reserved of ${formatBytes(memory.capacityBytes)}`,
    ],
    [
      "disk",
      disk === null
        ? "unknown"
        : `${formatBytes(disk.usedBytes)} used of ${formatBytes(disk.capacityBytes)}`,
    ],
    [
      "log",
      node.logIndex === null
        ? "unknown"
        : `applied up to ${node.logIndex}${digest === null ? "" : `, digest ${digest.value} at ${digest.index}`}`,
    ],
    ["joined", `${formatAge(node.admittedAt, nowMs)} ago`],
    ...(node.copies ?? []).map((copy) => ["holds", copy] as const),
    ...node.pending.map((reason) => ["drain", reason] as const),
  ];
  return `${formatDetails(rows, 11)}\n${formatTasks(node)}`;
}

function formatState({ status, eligibility, isCordoned, shutdown }: NodeDetail): string {
  if (shutdown) return `${status}, in a planned shutdown: accepts no tasks until it is back`;
  if (eligibility === "drain") return `${status}, drained: accepts no tasks`;
  return isCordoned ? `${status}, cordoned: accepts no new tasks` : status;
}

function formatLastSeen({ status, lastSeenAt }: NodeDetail, nowMs: number): string {
  return status === "ready" ? "now" : `at least ${formatAge(lastSeenAt ?? "", nowMs)} ago`;
}

function formatTasks({ taskList }: NodeDetail): string {
  if (taskList.length === 0) return "no tasks\n";
  const headings = ["NAMESPACE", "TASK", "STATUS", "HEALTH", "RESTARTS", "LAST EXIT", "MESSAGE"];
  return formatTable(
    headings,
    taskList.map((task) => [
      task.namespace,
      task.name,
      task.desired === "stopped" ? "draining" : task.status,
      task.health === "none" ? "-" : task.health,
      String(task.restarts),
      task.exitCode === null ? "-" : String(task.exitCode),
      task.message,
    ]),
  );
}

/** `skein node label NAME key=value key- …` */
export async function labelNode(
  session: Session,
  name: string,
  changes: readonly string[],
): Promise<void> {
  const node = await session.client.call("labelNode", {
    params: { node: name },
    body: { labels: Object.fromEntries(changes.map(parseLabel)) },
    signal: session.signal,
  });
  show(session, node, ({ labels }) => {
    const lines = Object.entries(labels).map(([key, value]) => `${key}=${value}\n`);
    return lines.length === 0 ? "no labels\n" : lines.join("");
  });
}

function parseLabel(text: string): readonly [string, string | null] {
  const match = /^([A-Za-z0-9][\w./-]{0,127}?)(?:=(.{0,255})|-)$/.exec(text);
  if (match?.[1] === undefined) {
    throw new CliError(
      "usage",
      `Invalid label "${text}". Write NAME=VALUE, or NAME- to remove the label`,
    );
  }
  return [match[1], match[2] ?? null];
}

type DrainOptions = {
  readonly wait?: string;
  readonly detach?: boolean;
  readonly ignoreBudgets?: boolean;
};

const pollMs = 300;
/** A drain with unschedulable tasks counts as stuck after this long without progress. */
const stuckAfterMs = 10_000;

/** `skein node drain NAME`: moves the node's tasks elsewhere and waits until it is empty. */
export async function drainNode(
  session: Session,
  name: string,
  { wait, detach, ignoreBudgets }: DrainOptions,
): Promise<void> {
  const limitMs = wait === undefined ? undefined : parseDurationFlag("--wait", wait);
  const change = { eligibility: "drain", ignoresBudgets: ignoreBudgets } as const;
  const node = await setEligibility(session, name, change);
  const moves = new DrainMoves(
    session,
    node.name,
    node.copies ? await fetchProtectedVolumes(session) : [],
  );
  const isDone = detach === true || isEmpty(node, moves);
  const end = isDone ? node : await followDrain(session, node, moves, limitMs);
  show(session, end, ({ name: shown }) =>
    isEmpty(end, moves)
      ? `${shown} is drained and runs no tasks. To schedule tasks on it again: skein node resume ${shown}\n`
      : `${shown} is being drained, ${formatRemaining(end, moves)} left. See: skein node inspect ${shown}\n`,
  );
  if (isEmpty(end, moves) && end.copies)
    session.note(
      `notice: ${end.name} still has ${end.copies.join("; ")}. A standby stays until another node is in sync. See: skein volume ls\n`,
    );
}

function isEmpty({ taskList }: NodeDetail, { volumes }: DrainMoves): boolean {
  return taskList.length === 0 && volumes.length === 0;
}

function formatRemaining({ taskList }: NodeDetail, { volumes }: DrainMoves): string {
  const tasks = pluralize(taskList.length, "task");
  return volumes.length === 0 ? tasks : `${tasks} and ${pluralize(volumes.length, "volume")}`;
}

async function followDrain(
  session: Session,
  first: NodeDetail,
  moves: DrainMoves,
  limitMs: number | undefined,
): Promise<NodeDetail> {
  const { name } = first;
  const startedAt = session.now();
  let progressedAt = startedAt;
  let shown = "";
  let explained = "";
  for (;;) {
    const node = await pollNode(session, name, moves);
    if (isEmpty(node, moves)) return node;
    // The wait for a budget or for another member of a store may end by itself at any time.
    const isPaced = listPacedStops(node).length > 0;
    const isMoving = isPaced || (moves.isProgressing && node.eligibility === "drain");
    if (isMoving) progressedAt = session.now();
    const text = node.taskList.length === 0 ? shown : formatProgress(node);
    if (text !== shown) {
      const elapsed = formatElapsed(session.now() - startedAt);
      session.note(`${elapsed}  ${text}\n`);
      shown = text;
      progressedAt = session.now();
    }
    if (node.status === "failed" || node.status === "left") {
      throw new CliError(
        "failed",
        `${name} is ${node.status}: its tasks are replaced elsewhere, but its containers cannot be stopped. If it is permanently gone, remove it (data that only it has is listed first): skein node rm ${name}\nIf it returns, it stays drained until: skein node resume ${name}`,
      );
    }
    // A slow stop is still progress, and a replacement may be waiting for it.
    const isStopping = isMoving || node.taskList.some(({ desired }) => desired === "stopped");
    const isStuck = node.pending.length + moves.volumes.length > 0 && !isStopping;
    if (isStuck && session.now() - progressedAt > stuckAfterMs) {
      if (moves.volumes.length > 0) throw moves.toError();
      throw new StuckDrainError(node, await suggestDrainRemedy(session, node));
    }
    if (!isStopping && explained !== shown && session.now() - progressedAt > stuckAfterMs) {
      session.note(formatWaiting(node));
      explained = shown;
    }
    if (limitMs !== undefined && session.now() - startedAt > limitMs) {
      throw new CliError(
        "timed_out",
        `${name} is not empty yet: ${formatRemaining(node, moves)} left. The drain continues; see: skein node inspect ${name}`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}

/** The remaining tasks of a draining node cannot be scheduled elsewhere. */
export class StuckDrainError extends CliError {
  /** The causes and the remedy, for callers that cancel the drain themselves. */
  readonly reasons: string;

  constructor({ name, taskList, pending, pendingReasons = [] }: NodeDetail, remedy: string) {
    const isNamed = (key: string) =>
      pendingReasons.some(({ details }) => details.task?.startsWith(`${key}.`));
    const others = taskList
      .filter((task) => !isNamed(`${task.namespace}/${task.name.replace(/\.[^.]*$/, "")}`))
      .map((task) => `${task.namespace}/${task.name} stays until its replacement is ready.`);
    const lines = [...pending, ...others].map((reason) => `\n  ${reason}`).join("");
    const stuck = Math.max(1, taskList.length - others.length);
    const what = `${pluralize(stuck, "task")} cannot run elsewhere now`;
    super(
      "not_placeable",
      `${name} stays drained, but ${what}. Its remaining tasks keep running. ${remedy}To cancel the drain: skein node resume ${name}${lines}`,
    );
    this.reasons = `${what}:${lines}\n${remedy.trimEnd()}`;
  }
}

async function pollNode(session: Session, name: string, moves: DrainMoves): Promise<NodeDetail> {
  const { client, signal } = session;
  try {
    signal.throwIfAborted();
    await moves.refresh();
    return await client.call("getNode", { params: { node: name }, signal });
  } catch (error) {
    if (signal.aborted) {
      const commands = `skein node inspect ${name}, or cancel it with: skein node resume ${name}`;
      throw new CliError("interrupted", `Detached; the drain continues. See: ${commands}`);
    }
    throw error;
  }
}

/** Explains a drain that has nothing pending but waits for replacements, as in a slow rollout. */
function formatWaiting({ taskList }: NodeDetail): string {
  const namespaces = new Set(taskList.map(({ namespace }) => namespace));
  const lines = [...namespaces]
    .slice(0, 5)
    .map((namespace) => `To see those: skein ps -n ${namespace}\n`);
  return `A task stays until its replacement is ready, which a rollout may delay.\n${lines.join("")}`;
}

function listPacedStops({ name, pendingReasons = [] }: NodeDetail): readonly string[] {
  return pendingReasons
    .filter(({ reason }) => reason === "disruption_budget" || reason === "awaiting_member")
    .filter(({ details }) => details.node === name)
    .map(({ message }) => message);
}

function formatProgress(node: NodeDetail): string {
  const { name, taskList } = node;
  const names = taskList.map((task) => `${task.namespace}/${task.name}`);
  const remaining = `${name}: ${pluralize(taskList.length, "task")} left: ${formatList(names, 5)}`;
  return [remaining, ...listPacedStops(node)].join("\n  ");
}

/** `skein node cordon NAME` */
export async function cordonNode(session: Session, name: string): Promise<void> {
  const node = await setEligibility(session, name, { eligibility: "cordon" });
  show(session, node, (view) => `${view.name} keeps its tasks and accepts no new ones\n`);
}

/** `skein node resume NAME` */
export async function resumeNode(session: Session, name: string): Promise<void> {
  const node = await setEligibility(session, name, { eligibility: "active" });
  show(session, node, (view) => `${view.name} accepts tasks again\n`);
}

type EligibilityChange = RouteInput<"setEligibility">["body"];

function setEligibility({ client, signal }: Session, node: string, body: EligibilityChange) {
  return client.call("setEligibility", { params: { node }, body, signal });
}
