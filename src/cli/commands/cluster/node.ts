import type { NodeDetail } from "../../../api/contract/index.ts";
import { counted } from "../../../lib/index.ts";
import {
  formatBytes,
  formatCpusCompact,
  formatCpuUsage,
  formatElapsed,
} from "../../../lib/units.ts";
import { age, type Facts, factsText, table } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseDurationFlag } from "../../session/duration.ts";
import { type Session, show } from "../../session/session.ts";
import { recentEvents, recentText } from "../observe/recent-events.ts";
import { wayOut } from "./drain-way-out.ts";

/** `skein node inspect NAME` */
export async function inspectNode(session: Session, name: string): Promise<void> {
  const node = await session.client.call("getNode", {
    params: { node: name },
    signal: session.signal,
  });
  const events = session.output === "json" ? [] : await recentEvents(session, `node/${node.name}`);
  show(session, node, (view) => nodeText(view, session.now()) + recentText(events, session.now()));
}

function nodeText(node: NodeDetail, nowMs: number): string {
  const { cpu, memory, disk, digest } = node;
  const labels = Object.entries(node.labels).map(([name, value]) => `${name}=${value}`);
  const usedCpu = cpu.usedMillis === null ? "" : `${formatCpuUsage(cpu.usedMillis)} used, `;
  const usedMemory = memory.usedBytes === null ? "" : `${formatBytes(memory.usedBytes)} used, `;
  const rows: Facts = [
    ["name", `${node.name}${node.isSelf ? " (the node you talk to)" : ""}`],
    ["id", node.id],
    ["address", node.address],
    ["status", stateText(node)],
    ["last seen", node.lastSeenAt === null ? "never" : seenText(node, nowMs)],
    ...(node.isDialOutOnly
      ? [["reached", "only over connections that it opens itself"] as const]
      : []),
    ["role", node.feeder === null ? node.role : `${node.role}, gets the log from ${node.feeder}`],
    ["version", node.version === "" ? "not known" : `skein ${node.version}`],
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
        ? "not known"
        : `${formatBytes(disk.usedBytes)} used of ${formatBytes(disk.capacityBytes)}`,
    ],
    [
      "log",
      node.logIndex === null
        ? "not known"
        : `applied up to ${node.logIndex}${digest === null ? "" : `, digest ${digest.value} at ${digest.index}`}`,
    ],
    ["joined", `${age(node.admittedAt, nowMs)} ago`],
    ...node.pending.map((reason) => ["pending", reason] as const),
  ];
  return `${factsText(rows, 11)}\n${taskText(node)}`;
}

function stateText({ status, eligibility }: NodeDetail): string {
  return eligibility === "drain" ? `${status}, drained: gets no work` : status;
}

function seenText({ status, lastSeenAt }: NodeDetail, nowMs: number): string {
  return status === "ready" ? "now" : `at least ${age(lastSeenAt ?? "", nowMs)} ago`;
}

function taskText({ taskList }: NodeDetail): string {
  if (taskList.length === 0) return "no tasks\n";
  const headings = ["NAMESPACE", "TASK", "STATUS", "HEALTH", "RESTARTS", "LAST EXIT", "MESSAGE"];
  return table(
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
      `"${text}" is no label. Write NAME=VALUE, or NAME- to take the label away`,
    );
  }
  return [match[1], match[2] ?? null];
}

type DrainOptions = { readonly wait?: string; readonly detach?: boolean };

const pollMs = 300;
/** Without any progress for this long, what nobody else can take counts as stuck. */
const patienceMs = 10_000;

/** `skein node drain NAME`: gives its work to others and follows that to its end. */
export async function drainNode(
  session: Session,
  name: string,
  { wait, detach }: DrainOptions,
): Promise<void> {
  const limitMs = wait === undefined ? undefined : parseDurationFlag("--wait", wait);
  const node = await session.client.call("setEligibility", {
    params: { node: name },
    body: { eligibility: "drain" },
    signal: session.signal,
  });
  const isDone = detach === true || node.taskList.length === 0;
  const end = isDone ? node : await followDrain(session, node, limitMs);
  show(session, end, ({ name: shown, taskList }) =>
    taskList.length === 0
      ? `${shown} is drained: nothing runs there. Give it work again with: skein node resume ${shown}\n`
      : `${shown} is being drained, ${counted(taskList.length, "task")} left. See: skein node inspect ${shown}\n`,
  );
}

async function followDrain(
  session: Session,
  first: NodeDetail,
  limitMs: number | undefined,
): Promise<NodeDetail> {
  const { name } = first;
  const startedAt = session.now();
  let progressedAt = startedAt;
  let shown = "";
  let explained = "";
  for (;;) {
    const node = await lookAt(session, name);
    if (node.taskList.length === 0) return node;
    const text = progressOf(node);
    if (text !== shown) {
      const elapsed = formatElapsed(session.now() - startedAt);
      session.note(`${elapsed}  ${text}\n`);
      shown = text;
      progressedAt = session.now();
    }
    if (node.status === "failed" || node.status === "left") {
      throw new CliError(
        "failed",
        `${name} is ${node.status}: its tasks start elsewhere, but it cannot be told to stop its own. If it is gone for good, this removes it, or first names data that only it has: skein node rm ${name}\nIt stays drained when it is back, until: skein node resume ${name}`,
      );
    }
    // What may take long to stop is on its way, and a successor may wait for just that.
    const isStopping = node.taskList.some(({ desired }) => desired === "stopped");
    const isStuck = node.pending.length > 0 && !isStopping;
    if (isStuck && session.now() - progressedAt > patienceMs) {
      throw new StuckDrain(node, await wayOut(session, node));
    }
    if (!isStopping && explained !== shown && session.now() - progressedAt > patienceMs) {
      session.note(waitingText(node));
      explained = shown;
    }
    if (limitMs !== undefined && session.now() - startedAt > limitMs) {
      throw new CliError(
        "timed_out",
        `${name} is not empty yet: ${counted(node.taskList.length, "task")} left. The drain goes on; see: skein node inspect ${name}`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}

/** What is left on a drained machine has no other place. */
export class StuckDrain extends CliError {
  /** Why, and what helps; for whoever takes the drain back. */
  readonly reasons: string;

  constructor({ name, taskList, pending, pendingReasons = [] }: NodeDetail, wayOut: string) {
    const isNamed = (key: string) =>
      pendingReasons.some(({ details }) => details.task?.startsWith(`${key}.`));
    const others = taskList
      .filter((task) => !isNamed(`${task.namespace}/${task.name.replace(/\.[^.]*$/, "")}`))
      .map((task) => `${task.namespace}/${task.name} stays until its successor serves.`);
    const lines = [...pending, ...others].map((reason) => `\n  ${reason}`).join("");
    const stuck = Math.max(1, taskList.length - others.length);
    const what = `${counted(stuck, "task")} cannot run elsewhere now`;
    super(
      "not_placeable",
      `${name} stays drained, but ${what}. What is left there runs on. ${wayOut}To take the drain back: skein node resume ${name}${lines}`,
    );
    this.reasons = `${what}:${lines}\n${wayOut.trimEnd()}`;
  }
}

async function lookAt(session: Session, name: string): Promise<NodeDetail> {
  const { client, signal } = session;
  try {
    signal.throwIfAborted();
    return await client.call("getNode", { params: { node: name }, signal });
  } catch (error) {
    if (signal.aborted) {
      const way = `skein node inspect ${name}, or take it back with: skein node resume ${name}`;
      throw new CliError("interrupted", `Detached; the drain goes on. See: ${way}`);
    }
    throw error;
  }
}

/** Where nothing lacks a place, tasks wait for others that do not serve yet, as in a slow update. */
function waitingText({ taskList }: NodeDetail): string {
  const namespaces = new Set(taskList.map(({ namespace }) => namespace));
  const lines = [...namespaces]
    .slice(0, 5)
    .map((namespace) => `To see those: skein ps -n ${namespace}\n`);
  return `A task stays until its successor serves, which an update may hold up.\n${lines.join("")}`;
}

function progressOf({ name, taskList }: NodeDetail): string {
  const names = taskList.map((task) => `${task.namespace}/${task.name}`);
  const some = names.slice(0, 5).join(", ");
  const more = names.length > 5 ? ` and ${names.length - 5} more` : "";
  return `${name}: ${counted(taskList.length, "task")} left: ${some}${more}`;
}

/** `skein node resume NAME` */
export async function resumeNode(session: Session, name: string): Promise<void> {
  const node = await session.client.call("setEligibility", {
    params: { node: name },
    body: { eligibility: "active" },
    signal: session.signal,
  });
  show(session, node, (view) => `${view.name} gets work again\n`);
}
