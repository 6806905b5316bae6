// Deploys some services and removes others in one operation, as for `--remove-orphans`.

import { rejectionError } from "../../api/contract/problem.ts";
import type { SubmitOrQueue } from "../../api/server/commit.ts";
import type { CallerContext, RouteRequest } from "../../api/server/handler.ts";
import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import {
  awaitedJobsOf,
  coversPort,
  type ServiceSpec,
  unmountedSecretsOf,
} from "../../model/spec/index.ts";
import { toRetiredSpec } from "../../model/state/admission/admit.ts";
import {
  apply,
  type ClusterState,
  type Command,
  clusterVersionOf,
  findStoredValue,
  serviceKeyOf,
  storageMinVersion,
} from "../../model/state/index.ts";
import { findHooks } from "../../model/state/migrations.ts";

type Put = Extract<Command, { readonly kind: "put_services" }>;

/**
 * Returns the services that a request removes, if they exist and are not also submitted. That
 * includes the hooks that no service waits for afterwards.
 */
export function findServicesToRemove(
  { services, remove = [], versions }: RouteRequest<"applyServices">["body"],
  state: ClusterState,
): readonly ServiceSpec[] {
  const keys = new Set(remove.map(({ namespace, name }) => serviceKey(namespace, name)));
  // A client with preconditions, such as a Git source, removes only what it has seen.
  if (versions === undefined) {
    for (const key of listDroppedHooks(state, services, keys)) keys.add(key);
  }
  return [...keys.difference(new Set(services.map(serviceKeyOf)))].flatMap(
    (key) => state.services.get(key)?.spec ?? [],
  );
}

function listDroppedHooks(
  { services }: ClusterState,
  submitted: readonly ServiceSpec[],
  removed: ReadonlySet<ServiceKey>,
): readonly ServiceKey[] {
  const successors = new Map(submitted.map((spec) => [serviceKeyOf(spec), spec]));
  return [...removed, ...successors.keys()].flatMap((key) => {
    const before = services.get(key)?.spec;
    if (before === undefined) return [];
    const successor = successors.get(key);
    const kept = successor === undefined ? [] : awaitedJobsOf(successor);
    return findHooks(services, before)
      .filter(({ spec }) => !kept.includes(spec.name))
      .map(({ spec }) => serviceKeyOf(spec));
  });
}

/**
 * The commands that put some services and remove others.
 * @throws ApiError if the state would reject them.
 */
export function planReplacement(
  state: ClusterState,
  put: Put,
  removed: readonly ServiceSpec[],
): readonly Command[] {
  if (clusterVersionOf(state) < storageMinVersion) return separateSteps(state, put, removed);
  const { steps, refusal } = simulate(state, [{ ...put, remove: removed.map(serviceKeyOf) }]);
  if (refusal !== undefined) throw refusal;
  return steps;
}

/**
 * Before cluster version 7 this needs two commands. The removal goes last if possible: it cannot be
 * undone, and would delete the configs and secrets of a renamed service.
 */
function separateSteps(
  state: ClusterState,
  put: Put,
  removed: readonly ServiceSpec[],
): readonly Command[] {
  const remove: Command = { kind: "remove_services", services: removed.map(serviceKeyOf) };
  const guardedRemove: Command = { ...remove, ...(put.expected && { expected: put.expected }) };
  const putFirst = simulate(state, [put, guardedRemove]);
  if (putFirst.refusal?.code === "conflict" && put.expected) throw putFirst.refusal;
  // A conflicting port from a range would be reassigned instead of rejected.
  const held = removed.flatMap(({ ports }) => ports);
  const inherits = put.specs
    .flatMap(({ ports }) => ports)
    .some(({ published = 0 }) => held.some((port) => coversPort(port, published)));
  if (putFirst.refusal === undefined && !inherits) return putFirst.steps;
  // The old services conflict, so empty them in the same entry that creates their successors.
  const emptyFirst = simulate(state, [
    { ...put, specs: [...put.specs, ...removed.map(toRetiredSpec)] },
    remove,
  ]);
  if (emptyFirst.refusal === undefined) return emptyFirst.steps;
  if (emptyFirst.refusal.code !== "quota_exceeded") throw emptyFirst.refusal;
  // The service quota also counts emptied services.
  const removeFirst = simulate(state, [guardedRemove, put]);
  if (removeFirst.refusal?.code === "quota_exceeded") throw removeFirst.refusal;
  const losesCertificate = put.specs
    .flatMap(unmountedSecretsOf)
    .some((value) => findStoredValue(state, value) && !findStoredValue(removeFirst.state, value));
  if (removeFirst.refusal !== undefined || losesCertificate) throw emptyFirst.refusal;
  return removeFirst.steps;
}

/**
 * Commits the steps, and returns the index of `put_services`. No step goes to the offline queue.
 */
export async function commitReplacement(
  steps: readonly Command[],
  log: { readonly change: SubmitOrQueue },
  { author, from, signal }: CallerContext,
): Promise<number> {
  let putIndex = 0;
  for (const [position, step] of steps.entries()) {
    // Once the first step is committed, the rest run even if the client disconnects.
    const stepSignal = position === 0 ? signal : new AbortController().signal;
    const outcome = await log.change(step, { author, from, mayQueue: false, signal: stepSignal });
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    if (step.kind === "put_services") putIndex = outcome.index;
  }
  return putIndex;
}

function simulate(before: ClusterState, steps: readonly Command[]) {
  let state = before;
  for (const step of steps) {
    const { state: next, outcome } = apply(state, state.index + 1, step);
    if (outcome.kind === "rejected") return { steps, state, refusal: rejectionError(outcome) };
    state = next;
  }
  return { steps, state, refusal: undefined };
}
