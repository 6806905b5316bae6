import type { EventView, RunView, ServiceView, TaskView } from "../../../../api/contract/index.ts";
import { haveFailedPermanently, type Verdict } from "../../../../api/views/rollout/verdict.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";
import { standingOf } from "./progress-text.ts";

const maxReasons = 3;

/** Which failures belong to what is followed. */
export type Told = {
  readonly since: Date;
  /** Undefined where it does not matter, as with a number of replicas. */
  readonly revisionOf: (service: ServiceView) => number | undefined;
};

/** Explains a verdict that ends the wait for a service with an error. Undefined for the others. */
export async function explainFailure(
  context: RolloutContext,
  service: ServiceView,
  verdict: Verdict,
  told: Told,
): Promise<ServiceError | undefined> {
  const { namespace, name, updated, desired } = service;
  const key = `${namespace}/${name}`;
  const withEvents = async (summary: string) => {
    const causes = await whatFailed(context, service, told);
    return new ServiceError(name, "failed", [summary, ...causes].join("\n  "));
  };
  const halted = (how: string) =>
    withEvents(`The update of ${name} ${how}. See: skein events ${key}`);
  switch (verdict.reason) {
    case "Complete":
    case "CanaryReady":
    case "InProgress":
      return undefined;
    case "RolledBack":
      return await halted("was rolled back: new tasks failed");
    case "UpdateFailed":
      return await halted("was paused: new tasks failed");
    case "Paused":
      return await halted(`was paused by hand; it goes on with: skein rollout resume ${key}`);
    case "BackingOff":
      return await withEvents(
        `The tasks of ${name} do not start, or do not stay up. The cluster goes on trying. See: skein ps ${key}; for what has started: skein logs ${key}`,
      );
    case "JobFailed":
      return await failedRun(context, service, verdict.run);
    case "DependencyFailed":
      return heldUp(service, verdict.job);
    case "Unschedulable":
    case "WaitingForDependency":
      return notPlaced(service, verdict);
    case "TasksFailing":
      return notStayingUp(service, verdict.tasks);
    case "ProgressDeadlineExceeded": {
      const seconds = Math.round(verdict.stalledMs / 1_000);
      const summary = `${name} has come no further for ${seconds} s: ${updated} of ${desired} run.`;
      return new ServiceError(name, "timed_out", summary + wayOn(service, verdict.tasks));
    }
  }
}

/** Of what waits for a job that has failed, and has said why. */
function heldUp({ name, running, updated }: ServiceView, job: string): ServiceError {
  const what =
    running > updated
      ? `The former version of ${name} goes on; its update`
      : `What is missing of ${name}`;
  return new ServiceError(name, "not_placeable", `${what} waits until a run of ${job} succeeds.`);
}

/** The tasks that failed are gone after a roll-back; what happened to them is known still. */
async function whatFailed(
  context: RolloutContext,
  service: ServiceView,
  { since, revisionOf }: Told,
): Promise<readonly string[]> {
  const { signal, client } = context;
  const { namespace, name } = service;
  const when = { since: since.toISOString(), limit: 100 };
  const query = { namespace, object: name, type: "Warning", reason: "", ...when } as const;
  const { events } = await client.call("listEvents", { query, signal });
  const wanted = revisionOf(service);
  // An update before this one may have failed only just now. What was not made has no revision.
  const failures = events.filter(
    ({ object, revision, reason, pending }) =>
      object.startsWith("task/") &&
      // That wait was over before anything could fail.
      pending?.reason !== "dependency" &&
      // That of a task which is stopped because it has failed.
      reason !== "HookFailed" &&
      (wanted === undefined || revision === wanted || reason === "Pending"),
  );
  // The last words of each kind; a pause by hand needs no reason.
  return [...new Set(failures.map(formatCause).reverse())].slice(0, maxReasons);
}

/** The cause in a task's warning event, without the time of the next attempt. */
export function formatCause({ reason, message, failure }: EventView): string {
  if (reason === "Unhealthy" && failure?.reason !== "hook_failed")
    return `The health check fails. ${message}`;
  if (failure === undefined || (reason !== "Restarted" && reason !== "StartFailed")) return message;
  return failure.message.replace(/(?<![.!?])$/, ".");
}

function notPlaced(
  { name }: ServiceView,
  { reason, pending }: Extract<Verdict, { pending: unknown }>,
): ServiceError {
  const isHeld = pending.some(({ details }) => details?.volume !== undefined);
  const when = isHeld ? "the machine with its data takes it" : "there is room";
  const summary =
    reason === "WaitingForDependency"
      ? `Accepted, but not all of ${name} can start now; it will once what it depends on is ready.`
      : `Accepted, but not all of ${name} can be placed now; it will be when ${when}.`;
  const lines = [summary, ...pending.map(({ message }) => message)];
  return new ServiceError(name, "not_placeable", lines.join("\n  "));
}

async function failedRun(
  { client, signal }: RolloutContext,
  { namespace, name, spec }: ServiceView,
  run: RunView,
): Promise<ServiceError> {
  // The failure stands without the answer.
  const tasks = await client
    .call("listTasks", { query: { namespace, service: name }, signal })
    .catch(() => []);
  const hasNoLogs = tasks.length > 0 && tasks.every(hasNeverRun);
  const logs = hasNoLogs ? "" : ` See: skein logs ${namespace}/${name}`;
  const reason = run.message.replace(/\.$/, "");
  const what = `Run ${run.number} of ${name} failed: ${reason}.${logs}`;
  const again = spec.removedAtEnd
    ? ""
    : `\nTo run it again as it is: skein job run ${namespace}/${name}`;
  return new ServiceError(name, "failed", what + again);
}

function notStayingUp(service: ServiceView, tasks: readonly TaskView[]): ServiceError {
  const verb = tasks.every(hasNeverRun) ? "start" : "stay up";
  const what = `The tasks of ${service.name} do not ${verb}.${wayOn(service, tasks)}`;
  const endsWell =
    service.spec.template.restart.condition === "any" &&
    tasks.every(({ exitCode }) => exitCode === 0);
  const remedy = `\nAs in Swarm, what ends is started again. If it is meant to run once, write: restart: "no"`;
  return new ServiceError(service.name, "failed", endsWell ? what + remedy : what);
}

function hasNeverRun({ status, exitCode, restarts }: TaskView): boolean {
  return status === "failed" && exitCode === null && restarts === 0;
}

function wayOn(service: ServiceView, waiting: readonly TaskView[]): string {
  const key = `${service.namespace}/${service.name}`;
  const isOver = haveFailedPermanently(service, waiting);
  const next = isOver ? "Its restart policy leaves them so." : "The cluster goes on trying.";
  const lines = waiting
    .slice(0, 5)
    .map((task) => `\n  ${task.name} on ${task.node}: ${standingOf(task)}`);
  // A hook's output is in the task's message, not in its logs.
  const isAllSaid = waiting.every(
    (task) => hasNeverRun(task) || task.failure?.reason === "hook_failed",
  );
  const logs = isAllSaid ? "" : `skein logs ${key}, `;
  return ` ${next} See: ${logs}skein ps ${key}${lines.join("")}`;
}
