import type { ServiceView } from "../../../../api/contract/index.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";
import { isOfHook } from "./reasons.ts";

const maxReasons = 3;
/** Of a task that is gone it does not matter when it would have been tried again. */
const nextStep = / (?:Restart|Attempt) \d+, (?:at once|in [\d.]+ s)\.$/;

/** Which failures belong to what is followed. */
export type Told = {
  readonly since: Date;
  /** Undefined where it does not matter, as with a number of replicas. */
  readonly revisionOf: (service: ServiceView) => number | undefined;
};

export function isOfDependency(reason: string): boolean {
  return / waits for \S+ to (?:run|be healthy|complete)/.test(reason);
}

/** Of what waits for a job that has failed, and has said why. */
export function heldUp({ name, running, updated }: ServiceView, job: string): ServiceError {
  const what =
    running > updated
      ? `The former version of ${name} goes on; its update`
      : `What is missing of ${name}`;
  return new ServiceError(name, "not_placeable", `${what} waits until a run of ${job} succeeds.`);
}

export async function stoppedRollout(
  context: RolloutContext,
  service: ServiceView,
  told: Told,
): Promise<ServiceError> {
  const { namespace, name } = service;
  const key = `${namespace}/${name}`;
  const why = await whatFailed(context, service, told);
  const reasons = why.map((text) => `\n  ${text}`).join("");
  const what =
    service.rollout === "rolled_back"
      ? "was rolled back: new tasks failed"
      : service.pauseCause === "asked"
        ? `was paused by hand; it goes on with: skein rollout resume ${key}`
        : "was paused: new tasks failed";
  return new ServiceError(
    name,
    "failed",
    `The update of ${name} ${what}. See: skein events ${key}${reasons}`,
  );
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
    ({ object, revision, reason, message }) =>
      object.startsWith("task/") &&
      // That wait was over before anything could fail.
      !(reason === "Pending" && isOfDependency(message)) &&
      // That of a task which is stopped because it has failed.
      reason !== "HookFailed" &&
      (wanted === undefined || revision === wanted || reason === "Pending"),
  );
  // The last words of each kind; a pause by hand needs no reason.
  const texts = failures.map(({ reason, message }) =>
    reason === "Unhealthy" && !isOfHook(message)
      ? `The health check fails. ${message}`
      : message.replace(nextStep, ""),
  );
  return [...new Set(texts.reverse())].slice(0, maxReasons);
}

/**
 * Tells what finds no place from what failed and is tried again after a pause. Returns where
 * there is more to wait for: how often a job is tried is its own matter, and its run says when
 * it has failed.
 * @throws ServiceError `not_placeable`, `failed`
 */
export async function judgeWaiting(
  context: RolloutContext,
  service: ServiceView,
  told: Told,
): Promise<void> {
  const { client, signal } = context;
  const { namespace, name, job } = service;
  const { pending } = await client.call("why", { params: { namespace, name }, signal });
  if (job === null && pending.some(({ cause }) => cause === "backing_off")) {
    throw await failedTasks(context, service, told);
  }
  const unplaced = pending.filter(
    ({ cause }) => cause === "unplaceable" || cause === "waiting_for_dependency",
  );
  if (unplaced.length === 0) return;
  const isHeld = unplaced.some(({ message }) => message.includes("the data of volume"));
  const when = isHeld ? "the machine with its data takes it" : "there is room";
  const what = unplaced.every(({ cause }) => cause === "waiting_for_dependency")
    ? `Accepted, but not all of ${name} can start now; it will once what it depends on is ready.`
    : `Accepted, but not all of ${name} can be placed now; it will be when ${when}.`;
  const reasons = unplaced.map(({ message }) => `\n  ${message}`).join("");
  throw new ServiceError(name, "not_placeable", what + reasons);
}

async function failedTasks(
  context: RolloutContext,
  service: ServiceView,
  told: Told,
): Promise<ServiceError> {
  const { namespace, name } = service;
  const key = `${namespace}/${name}`;
  const reasons = (await whatFailed(context, service, told)).map((text) => `\n  ${text}`);
  const what = `The tasks of ${name} do not start, or do not stay up. The cluster goes on trying. See: skein ps ${key}; for what has started: skein logs ${key}`;
  return new ServiceError(name, "failed", what + reasons.join(""));
}
