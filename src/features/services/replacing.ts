// Deploys some services and removes others in one operation, as for `--remove-orphans`.

import { rejectionError } from "../../api/contract/problem.ts";
import type { SubmitOrQueue } from "../../api/server/commit.ts";
import type { CallerContext, RouteRequest } from "../../api/server/handler.ts";
import { serviceKey } from "../../lib/index.ts";
import { covers, ingressValuesOf, type ServiceSpec } from "../../model/spec/index.ts";
import { emptied } from "../../model/state/admission/admit.ts";
import {
  apply,
  type ClusterState,
  type Command,
  findValue,
  keyOf,
  rulesOf,
  storageRules,
} from "../../model/state/index.ts";

type Put = Extract<Command, { readonly kind: "put_services" }>;

/** Returns the services that a request removes, if they exist and are not also submitted. */
export function goingOf(
  { services, remove = [] }: RouteRequest<"applyServices">["body"],
  state: ClusterState,
): readonly ServiceSpec[] {
  const keys = new Set(remove.map(({ namespace, name }) => serviceKey(namespace, name)));
  return [...keys.difference(new Set(services.map(keyOf)))].flatMap(
    (key) => state.services.get(key)?.spec ?? [],
  );
}

/**
 * The commands that put some services and remove others.
 * @throws ApiError if the state would reject them.
 */
export function stepsToReplace(
  state: ClusterState,
  put: Put,
  going: readonly ServiceSpec[],
): readonly Command[] {
  if (rulesOf(state) < storageRules) return separateSteps(state, put, going);
  const { steps, refusal } = played(state, [{ ...put, remove: going.map(keyOf) }]);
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
  going: readonly ServiceSpec[],
): readonly Command[] {
  const remove: Command = { kind: "remove_services", services: going.map(keyOf) };
  const removeAsSeen: Command = { ...remove, ...(put.expected && { expected: put.expected }) };
  const beside = played(state, [put, removeAsSeen]);
  if (beside.refusal?.code === "conflict" && put.expected) throw beside.refusal;
  // A conflicting port from a range would be reassigned instead of rejected.
  const held = going.flatMap(({ ports }) => ports);
  const inherits = put.specs
    .flatMap(({ ports }) => ports)
    .some(({ published = 0 }) => held.some((port) => covers(port, published)));
  if (beside.refusal === undefined && !inherits) return beside.steps;
  // The old services conflict, so empty them in the same entry that creates their successors.
  const instead = played(state, [{ ...put, specs: [...put.specs, ...going.map(emptied)] }, remove]);
  if (instead.refusal === undefined) return instead.steps;
  if (instead.refusal.code !== "quota_exceeded") throw instead.refusal;
  // The service quota also counts emptied services.
  const after = played(state, [removeAsSeen, put]);
  if (after.refusal?.code === "quota_exceeded") throw after.refusal;
  const losesCertificate = put.specs
    .flatMap(ingressValuesOf)
    .some((value) => findValue(state, value) && !findValue(after.state, value));
  if (after.refusal !== undefined || losesCertificate) throw instead.refusal;
  return after.steps;
}

/**
 * Commits the steps, and returns the index of `put_services`. No step goes to the offline queue.
 */
export async function takeSteps(
  steps: readonly Command[],
  log: { readonly change: SubmitOrQueue },
  { author, from, signal }: CallerContext,
): Promise<number> {
  let putAt = 0;
  for (const [place, step] of steps.entries()) {
    // Once the first step is committed, the rest run even if the client disconnects.
    const until = place === 0 ? signal : new AbortController().signal;
    const outcome = await log.change(step, { author, from, mayQueue: false, signal: until });
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    if (step.kind === "put_services") putAt = outcome.index;
  }
  return putAt;
}

function played(before: ClusterState, steps: readonly Command[]) {
  let state = before;
  for (const step of steps) {
    const { state: next, outcome } = apply(state, state.index + 1, step);
    if (outcome.kind === "rejected") return { steps, state, refusal: rejectionError(outcome) };
    state = next;
  }
  return { steps, state, refusal: undefined };
}
