// Builds the error message for a failed rollout from its verdict, tasks and events.

import type { EventView, RunView, ServiceView, TaskView } from "../../api/contract/index.ts";
import {
  cannotStart,
  haveFailedPermanently,
  type RolloutVerdict,
} from "../../api/views/rollout/verdict.ts";
import { errorSearchLines, pickErrorLines } from "../../lib/error-lines.ts";
import { podExitRemedy, runOnceAgainRemedy, runsOnlyOnce } from "../../model/spec/pods/run-once.ts";
import { restartsAfterSuccess } from "../../model/spec/restart-rules.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";
import { formatUnreadyTask } from "./format-progress.ts";

const maxReasons = 3;
const maxOutputLines = 10;
const maxOutputLineLength = 500;
const outputTimeoutMs = 5_000;

/** Events are timestamped by the clocks of their nodes. */
export const clockSkewMs = 5_000;

/** Selects the events that belong to the rollout being followed. */
export type FailureFilter = {
  readonly since: Date;
  /** Returns undefined if any revision counts, as after scaling. */
  readonly revisionOf: (service: ServiceView) => number | undefined;
};

/** Words the first line of a failure. `cause` is a clause, such as "new tasks failed". */
type Summary = (cause: string) => string;

/** Explains a verdict that ends the wait for a service with an error. Undefined for the others. */
export async function explainRolloutFailure(
  context: RolloutContext,
  service: ServiceView,
  verdict: RolloutVerdict,
  filter: FailureFilter,
): Promise<ServiceError | undefined> {
  const { namespace, name, updated, desired } = service;
  const key = `${namespace}/${name}`;
  const withEvents = async (summary: Summary) => {
    const mayHaveOutput = verdict.reason !== "Paused";
    const text = await describeFailedTasks(context, service, summary, filter, { mayHaveOutput });
    return new ServiceError(name, "failed", text);
  };
  const haltedError = (how: string) =>
    withEvents((cause) => `The update of ${name} ${how}: ${cause}. See: skein events ${key}`);
  switch (verdict.reason) {
    case "Complete":
    case "CanaryReady":
    case "InProgress":
      return undefined;
    case "RolledBack":
      return await haltedError("was rolled back");
    case "UpdateFailed":
      return await haltedError("was paused");
    case "Paused":
      if (service.spec.batch)
        return new ServiceError(
          name,
          "failed",
          `${name} is suspended. Change suspend or parallelism in its manifest.`,
        );
      return await withEvents(
        () =>
          `The update of ${name} was paused manually; to continue: skein rollout resume ${key}. See: skein events ${key}`,
      );
    case "BackingOff":
      return await withEvents(
        () =>
          `The tasks of ${name} fail to start or keep exiting. The cluster keeps retrying. See: skein ps ${key}`,
      );
    case "JobFailed":
      return new ServiceError(
        name,
        "failed",
        (await describeFailedRun(context, service, verdict.run)) + formatRunAgainRemedy(service),
      );
    case "DependencyFailed":
      return dependencyFailedError(service, verdict.job);
    case "Unschedulable":
    case "WaitingForDependency":
      return pendingError(service, verdict);
    case "TasksFailing":
      return crashLoopError(service, verdict.tasks);
    case "ProgressDeadlineExceeded": {
      const seconds = Math.round(verdict.stalledMs / 1_000);
      const summary = `Rollout of ${name} timed out: no progress for ${seconds} s, ${updated} of ${desired} replicas updated.`;
      return new ServiceError(name, "timed_out", summary + formatNextSteps(service, verdict.tasks));
    }
  }
}

/** Adds the causes in the events of a service's tasks to a summary. */
export async function describeFailedTasks(
  context: RolloutContext,
  service: ServiceView,
  summary: Summary,
  filter: FailureFilter,
  { mayHaveOutput } = { mayHaveOutput: true },
): Promise<string> {
  const { namespace, name } = service;
  const failures = await findFailures(context, service, filter);
  // The most recent distinct causes. A manual pause has none.
  const causes = [...new Set(failures.map(formatCause).reverse())].slice(0, maxReasons);
  const hasNeverStarted =
    failures.length > 0 &&
    failures.every(({ reason }) => reason === "StartFailed" || reason === "Pending");
  // Only `--since` finds the logs of tasks that have been removed.
  const logs =
    mayHaveOutput && !hasNeverStarted
      ? `; for their output: skein logs ${namespace}/${name} --since 1h`
      : "";
  const isRefused = failures.some(({ failure }) => failure?.reason === "data_unusable");
  const cause = isRefused
    ? "the check of its files refused the new version, so the old container keeps running"
    : "new tasks failed";
  return [summary(cause) + logs, ...causes].join("\n  ");
}

/** The error for a service that depends on a failed job, which reports its own cause. */
function dependencyFailedError({ name, running, updated }: ServiceView, job: string): ServiceError {
  const summary =
    running > updated
      ? `The previous version of ${name} keeps running; its update`
      : `The rest of ${name}`;
  return new ServiceError(
    name,
    "not_placeable",
    `${summary} waits until a run of ${job} succeeds. Fix that job, and run it again.`,
  );
}

/** Reads the causes from events, since a rollback removes the failed tasks. */
async function findFailures(
  context: RolloutContext,
  service: ServiceView,
  { since, revisionOf }: FailureFilter,
): Promise<readonly EventView[]> {
  const { signal, client } = context;
  const { namespace, name } = service;
  const when = { since: since.toISOString(), limit: 100 };
  const query = { namespace, object: name, type: "Warning", reason: "", ...when } as const;
  const { events } = await client.call("listEvents", { query, signal });
  const followed = revisionOf(service);
  // Filter by revision: an earlier update may have just failed. `Pending` events have no revision.
  return events.filter(
    ({ object, revision, reason, pending }) =>
      object.startsWith("task/") &&
      // The wait for a dependency ended before any task could fail.
      pending?.reason !== "dependency" &&
      // A failed `pre_stop` hook is a consequence of the failure.
      reason !== "HookFailed" &&
      // The container has started all the same.
      reason !== "EngineWarned" &&
      (followed === undefined || revision === followed || reason === "Pending"),
  );
}

/** The cause in a task's warning event, without the time of the next attempt. */
export function formatCause({ reason, message, failure }: EventView): string {
  if (reason === "Unhealthy" && failure?.reason !== "hook_failed")
    return `Health check failed. ${message}`;
  if (failure === undefined || (reason !== "Restarted" && reason !== "StartFailed")) return message;
  return failure.message.replace(/(?<![.!?])$/, ".");
}

type PendingVerdict = Extract<RolloutVerdict, { pending: unknown }>;

function pendingError({ name }: ServiceView, verdict: PendingVerdict): ServiceError {
  const summary = `Accepted, but ${name} has pending tasks; ${describePendingEnd(verdict)}.`;
  const lines = [summary, ...verdict.pending.map(({ message }) => message)];
  return new ServiceError(name, "not_placeable", lines.join("\n  "));
}

function describePendingEnd({ reason, pending }: PendingVerdict): string {
  const has = (code: string) => pending.some((each) => each.reason === code);
  if (reason === "Unschedulable") {
    const isBoundToData = pending.some(({ details }) => details?.volume !== undefined);
    const when = isBoundToData ? "the node with its data can run it" : "a node can take them";
    return `they are scheduled when ${when}`;
  }
  if (has("data_unusable")) return "they start once they can use its files";
  if (has("data_unsaved")) return "they start once its data is saved";
  if (has("member_down") || has("member_update_failed"))
    return "they start once its store is repaired";
  return `they start once its ${has("awaiting_claim") ? "claims" : "dependencies"} are ready`;
}

function formatRunAgainRemedy({ namespace, name, spec }: ServiceView): string {
  if (runsOnlyOnce(spec)) return `\n${runOnceAgainRemedy}`;
  return spec.removedAtEnd ? "" : `\nTo run it again unchanged: skein job run ${namespace}/${name}`;
}

/** Describes a failed run, with its output. */
export async function describeFailedRun(
  context: RolloutContext,
  service: ServiceView,
  run: RunView,
): Promise<string> {
  const { client, signal } = context;
  const { namespace, name, spec } = service;
  // The tasks only refine the message, so a failure to list them is ignored.
  const tasks = await client
    .call("listTasks", { query: { namespace, service: name }, signal })
    .catch(() => []);
  const hasNoLogs = tasks.length > 0 && tasks.every(hasNeverRun);
  const logs = hasNoLogs ? "" : ` See: skein logs ${namespace}/${name}`;
  const reason = run.message.replace(/\.$/, "");
  const summary = `Run ${run.number} of ${name} failed: ${reason}.${logs}`;
  if (runsOnlyOnce(spec)) return summary;
  // Whoever follows a one-off command has seen its output.
  const isShown = spec.removedAtEnd === true || spec.template.startsAttached === true;
  const output = hasNoLogs || isShown ? [] : await readLastOutput(context, service, run);
  // The run's message has room for a short output.
  const isQuoted = output.every((line) => run.message.includes(line.trim()));
  const quoted = isQuoted ? "" : output.map((line) => `\n  | ${line}`).join("");
  return summary + quoted;
}

/** The telling lines of a run. They only refine the message, so it may end up with fewer or none. */
async function readLastOutput(
  { client, signal }: RolloutContext,
  { namespace, name }: ServiceView,
  run: RunView,
): Promise<readonly string[]> {
  const lines: string[] = [];
  const query = {
    object: `${namespace}/${name}`,
    follow: "false",
    tail: errorSearchLines,
    // The container of a run that has timed out is removed.
    removedSince: run.startedAt,
  } as const;
  try {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(outputTimeoutMs)]);
    for await (const entry of client.stream("logs", { query, signal: limited })) {
      if (entry.run === run.number && entry.stream !== "missing") lines.push(entry.text.trimEnd());
    }
  } catch {
    signal.throwIfAborted();
  }
  return pickErrorLines(lines, maxOutputLines).map((line) => line.slice(0, maxOutputLineLength));
}

function crashLoopError(service: ServiceView, tasks: readonly TaskView[]): ServiceError {
  const areKept = tasks.every(({ health, restarts }) => health === "unhealthy" && restarts === 0);
  const verb = tasks.every(hasNeverRun) ? "start" : areKept ? "become healthy" : "stay up";
  const summary = `The tasks of ${service.name} do not ${verb}.${formatNextSteps(service, tasks)}`;
  const exitsCleanly =
    restartsAfterSuccess(service.spec) && tasks.every(({ exitCode }) => exitCode === 0);
  const remedy = service.spec.owner
    ? `\n${podExitRemedy}`
    : `\nAs in Swarm, a container that exits is restarted. If it should run only once, set: restart: "no"`;
  return new ServiceError(service.name, "failed", exitsCleanly ? summary + remedy : summary);
}

function hasNeverRun(task: TaskView): boolean {
  const { status, exitCode, restarts } = task;
  return (status === "failed" || cannotStart(task)) && exitCode === null && restarts === 0;
}

function formatNextSteps(service: ServiceView, waiting: readonly TaskView[]): string {
  const key = `${service.namespace}/${service.name}`;
  const isPermanent = haveFailedPermanently(service, waiting);
  const next = isPermanent
    ? "Its restart policy does not restart them."
    : "The cluster keeps retrying.";
  const lines = waiting
    .slice(0, 5)
    .map((task) => `\n  ${task.pod ?? task.name} on ${task.node}: ${formatUnreadyTask(task)}`);
  // A hook's output is in the task's message, not in its logs.
  const hasNoUsefulLogs = waiting.every(
    (task) => hasNeverRun(task) || task.failure?.reason === "hook_failed",
  );
  const logs = hasNoUsefulLogs ? "" : `skein logs ${key}, `;
  return ` ${next} See: ${logs}skein ps ${key}${lines.join("")}`;
}
