// Implements `skein why`, which explains scheduling decisions, and `skein history`.

import type {
  JobView,
  PendingView,
  RevisionView,
  ServiceView,
  TaskView,
  WhyView,
} from "../../../api/contract/index.ts";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { pluralize } from "../../../lib/index.ts";
import { formatRevisionFailure } from "../../../lib/release-outcome.ts";
import { formatAge, formatTable, formatTimeLeft, shortImage } from "../../output/table.ts";
import { findKeptRevision } from "../../rollout/kept-revision.ts";
import { CliError } from "../../session/cli-error.ts";
import { resolveTaskSelector } from "../../session/find-task.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { resolveService, type Session, show, warnWithoutQuorum } from "../../session/session.ts";
import { formatEventLines, noteUnreachableNodes } from "./why-at.ts";

/** `skein why NAME[.SLOT]` */
export async function why(session: Session, name: string): Promise<void> {
  const { service: found, task } = await resolveTaskSelector(session, name);
  const slot = task?.slice(task.lastIndexOf(".") + 1);
  const view = await session.client.call("why", {
    params: { namespace: found.namespace, name: found.name },
    signal: session.signal,
  });
  const isSelected = (each: { readonly slot: number }) =>
    slot === undefined || String(each.slot) === slot;
  const isSelectedTask = (id: string | null) =>
    view.tasks.some((each) => each.id === id && (isSelected(each) || id === task));
  const selected: WhyView = {
    ...view,
    tasks: view.tasks.filter((each) => isSelected(each) || each.name === task || each.id === task),
    pending: view.pending.filter((each) => isSelected(each) || each.node === slot),
    events: view.events.filter(
      ({ objectId, object }) =>
        slot === undefined || object.endsWith(`/${task}`) || isSelectedTask(objectId),
    ),
  };
  if (slot !== undefined && selected.tasks.length + selected.pending.length === 0) {
    throw new CliError(
      "not_found",
      `There is no task ${name}. See: skein ps ${found.namespace}/${found.name}`,
    );
  }
  show(session, selected, (response) => formatExplanation(response, found, session.now()));
  noteUnreachableNodes(session, view.unreachable);
  await warnWithoutQuorum(session);
}

function formatExplanation(view: WhyView, { job, spec }: ServiceView, nowMs: number): string {
  const where = `state at log index ${view.index}, leader ${view.leader ?? "none"}`;
  const nodes = view.nodes.map((node) => formatVerdict(node));
  return [
    `${view.service}  ${spec.owner ? `${spec.owner.kind}  ` : ""}revision ${view.revision}  (${where})\n`,
    spec.batch?.isSuspended ? "It is suspended by its manifest.\n" : "",
    view.rollout === "" ? "" : `Rollout: ${view.rollout}.\n`,
    job === null ? formatIdle(view.service, spec) : formatSchedule(view.service, job, nowMs),
    formatScaling(view),
    ...view.tasks.map((task) => formatTask(task, view.events, nowMs)),
    ...view.pending.map(formatPendingTask),
    // The verdicts of the nodes do not consider these waits.
    ...(view.pending.some(
      ({ reason }) => reason === "awaiting_claim" || reason === "awaiting_resume",
    )
      ? []
      : ["One more task:\n", ...nodes]),
  ].join("");
}

function formatIdle(
  key: string,
  { isStopped, mode, autoscale, update }: ServiceView["spec"],
): string {
  if (isStopped) return `It is stopped. To run it: skein start ${key}\n`;
  if (update.pods?.isPaused) return `It is paused. To continue: skein rollout resume ${key}\n`;
  const hasNone = mode.kind === "replicated" && mode.replicas === 0 && autoscale === undefined;
  return hasNone ? `It has no replicas. To run one: skein scale ${key}=1\n` : "";
}

function formatScaling({ scaling }: WhyView): string {
  if (scaling === undefined) return "";
  const { replicas, rule, because, now } = scaling;
  return `Autoscaled: ${pluralize(replicas, "replica")}\n  rule      ${rule}\n  because   ${because}\n  now       ${now}\n`;
}

/** Describes a job's schedule, since it has no tasks to explain between runs. */
function formatSchedule(service: string, { schedule, nextDueAt }: JobView, nowMs: number): string {
  if (schedule === null) return "";
  if (schedule.cron === "") return `It runs only on request: skein job run ${service}\n`;
  if (schedule.isSuspended) {
    return `Its schedule is suspended. To resume it: skein cron resume ${service}\n`;
  }
  if (nextDueAt === null) return "Its schedule has no next run.\n";
  return `The next run is at ${formatLocalTime(nextDueAt, nowMs)}, in ${formatTimeLeft(nextDueAt, nowMs)}.\n`;
}

/** Event reasons that the task's summary lines already cover. */
const summarizedReasons = new Set(["Placed", "Started", "Healthy"]);
const maxEvents = 8;

function formatTask(
  task: WhyView["tasks"][number],
  events: WhyView["events"],
  nowMs: number,
): string {
  const taskEvents = events.filter(
    ({ objectId, reason }) => objectId === task.id && !summarizedReasons.has(reason),
  );
  const since = formatAge(task.createdAt, nowMs);
  // The age is that of the task, not of its phase.
  const isRestarting = task.phase === "Running" && ["preparing", "starting"].includes(task.status);
  const time =
    task.phase === "Running" && !isRestarting ? ` for ${since}` : `, created ${since} ago`;
  const state = task.hasStopped
    ? `Stopped on ${task.node}`
    : `${isRestarting ? "Restarting" : task.phase} on ${task.node}${time}`;
  const decided = task.createdAtIndex === null ? "" : `, log index ${task.createdAtIndex}`;
  const lines = [
    `${task.name}${task.pod ? ` (${task.pod})` : ""}  ${state}  (revision ${task.revision}${decided})`,
    `  started   ${task.reason}`,
    ...(task.placement === "" ? [] : [`  placed    ${task.placement}`]),
    ...formatRestarts(task),
    ...(task.throttledPercent === undefined
      ? []
      : [`  throttled ${task.throttledPercent} % of the time, by its CPU limit`]),
    ...(task.stopReason === "" ? [] : [`  stopped   ${task.stopReason}`]),
  ];
  const history = formatEventLines(taskEvents.slice(-maxEvents), nowMs);
  return [...lines.map((line) => `${line}\n`), ...history].join("");
}

function formatRestarts({
  restarts,
  message,
  exitCode: code,
  status,
  pod,
  failure,
}: TaskView): readonly string[] {
  const last = message === "" ? "" : ` Last: ${message}`;
  const times = restarts === 1 ? "once" : `${restarts} times`;
  if (restarts > 0) return [`  restarted ${times}.${last}`];
  if (message === "" && code === null) return [];
  const isWaiting = (pod && status === "preparing") || failure?.reason === "awaiting_dependency";
  if (status === "running" || isWaiting) return [`  now       ${message}`];
  return [`  ended     ${message || `exit code ${code}`}`];
}

/** Explains why a task is pending and what would make it schedulable. */
export function formatPendingTask({
  service,
  slot,
  node,
  message,
  details,
  nodes,
  wouldHelp,
}: PendingView): string {
  const help = wouldHelp === "" ? "" : `Would be placed by: ${wouldHelp}.\n`;
  const state = details?.node
    ? `keeps running on ${details.node}, because it cannot move`
    : "is pending";
  const first = nodes.length === 0 ? message : `${service}.${node ?? slot} ${state}:`;
  return `${first}\n${nodes.map(formatVerdict).join("")}${help}`;
}

function formatVerdict(node: {
  readonly node: string;
  readonly fits: boolean;
  readonly message: string;
}): string {
  return `  ${node.node}  ${node.fits ? "yes" : "no "}  ${node.message}\n`;
}

/** `skein history NAME` */
export async function history(
  session: Session,
  name: string,
  { values = false }: { readonly values?: boolean } = {},
): Promise<void> {
  const { namespace, name: service } = await resolveService(session, name);
  const params = { namespace, name: service };
  const revisions = await session.client.call("serviceHistory", {
    params,
    ...(values && { query: { values: "true" as const } }),
    signal: session.signal,
  });
  show(session, revisions, (found) => formatHistory(found, session.now()));
}

function formatHistory(revisions: readonly RevisionView[], nowMs: number): string {
  const headings = ["REV", "CREATED", "BY", "IMAGE", "CHANGE", "STATUS"];
  return formatTable(
    headings,
    revisions.map((each) => [
      String(each.revision),
      each.createdAt === null ? "-" : `${formatAge(each.createdAt, nowMs)} ago`,
      formatOrigin(each),
      shortImage(each.image) || "-",
      formatChanges(each, revisions),
      formatStatus(each, revisions),
    ]),
  );
}

function formatOrigin({ by, commit }: RevisionView): string {
  if (commit !== undefined) return `source@${commit.slice(0, 12)}`;
  return by === "failed" ? "restored" : by;
}

/** The diff is available only while both this revision and the previous one are kept. */
function formatChanges({ revision, changes }: RevisionView, all: readonly RevisionView[]): string {
  if (changes.length > 0) return asUserText(changes.join(", "));
  const isKept = (number: number) =>
    all.some((each) => each.revision === number && each.status !== "forgotten");
  return revision === 1 || (isKept(revision) && isKept(revision - 1)) ? "-" : "no longer known";
}

function formatStatus(view: RevisionView, all: readonly RevisionView[]): string {
  const kept = findKeptRevision(all, view.revision);
  const status = kept === view.revision ? view.status : `same as ${kept}`;
  if (view.hasFailed) return `${formatRevisionFailure(view)}, ${status}`;
  if (view.hasNotRun) return `never ran, ${status}`;
  return view.skipsRun ? `not run, ${status}` : status;
}
