// Commits the commands of one write, and retries a write that lost a race.

import { rejectionError } from "../../../api/contract/problem.ts";
import { backoffMs } from "../../../lib/async.ts";
import { randomBelow } from "../../../lib/index.ts";
import { admitAuthor } from "../../../model/state/admission/admit.ts";
import { checkReservedPorts } from "../../../model/state/admission/reserved-ports.ts";
import {
  type Command,
  checkVersionGates,
  type Outcome,
  preview,
} from "../../../model/state/index.ts";
import type { Findings } from "../findings.ts";
import type { Entry } from "../projection/kind-cache.ts";
import { logIndexOf, parseVersion } from "../projection/versions.ts";
import type { Caller, RequestContext, View } from "../resource.ts";
import { objectError, StatusError } from "../status.ts";
import { toStatusError } from "./errors.ts";
import type { Operation } from "./request.ts";

const maxAttempts = 12;

class StaleError extends StatusError {}

export class Transaction implements RequestContext {
  /** In a dry run, it includes the commands so far. */
  view: View;
  /** The log index of the last command. */
  index = 0;
  readonly caller: Caller;
  readonly findings: Findings;
  readonly isDryRun: boolean;
  readonly nowMs: number;
  readonly #operation: Operation;

  constructor(operation: Operation, view: View, dryRun: readonly string[] = []) {
    const { caller, findings, query, backend } = operation;
    const modes = [...dryRun, ...query.getAll("dryRun")];
    for (const mode of modes) findings.oneOf("dryRun", mode, ["All"]);
    findings.throwIfInvalid(operation.resource, operation.name);
    this.#operation = operation;
    this.view = view;
    this.caller = caller;
    this.findings = findings;
    this.isDryRun = modes.length > 0;
    this.nowMs = backend.clock.now();
  }

  readonly submit = async (command: Command): Promise<void> => {
    const { author, from, signal } = this.caller;
    const outcome = this.isDryRun
      ? await this.#preview(command)
      : await this.#operation.backend.submit(command, { author, from, signal });
    if (outcome.kind === "accepted") {
      this.index = outcome.index;
      for (const warning of outcome.warnings ?? []) this.findings.warn("", warning);
    } else if (outcome.code === "stale") throw new StaleError("Conflict", outcome.message);
    else throw toStatusError(rejectionError(outcome));
  };

  /** A refused command must not stay in the dry run, or it would pass as unchanged on a second try. */
  async #preview(command: Command): Promise<Outcome> {
    const { view } = this;
    const { backend } = this.#operation;
    const message = checkVersionGates(command, view);
    if (message !== undefined) return { kind: "rejected", code: "conflict", message };
    const denial = admitAuthor(this.caller.author, command, view);
    if (denial !== undefined) return { kind: "rejected", ...denial };
    const portRefusal = checkReservedPorts(command, view);
    if (portRefusal !== undefined) return portRefusal;
    const { state, outcome } = preview(view.state, command);
    if (outcome.kind === "rejected") return outcome;
    const review = await backend.deployGate.preview([command], this.caller, view.state);
    if (review.refusal) return review.refusal;
    const { refusal, warnings = [] } =
      (await backend.policyGate?.preview(command, this.caller, view.state)) ?? {};
    if (refusal) return refusal;
    this.view = { ...view, state };
    backend.onDryRun?.(state);
    return { ...outcome, warnings: [...review.warnings, ...warnings] };
  }
}

/** Repeats a read-modify-write while the object changes under it. */
export async function retryStale<T>(
  { backend, caller }: Operation,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let retry = 0; ; retry += 1) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof StaleError) || retry + 1 >= maxAttempts) throw error;
    }
    const limitMs = backoffMs(retry, { initialMs: 10, maxMs: 1_000 });
    await backend.clock.sleep(randomBelow(backend.random, limitMs), caller);
  }
}

/**
 * A resource version holds unless the object has a later change in the log. So it may come from any
 * node, and a change of status never causes a conflict.
 */
export function checkPreconditions(
  { resource, name, backend }: Operation,
  { object, stored, derivedVersion = 1 }: Entry,
  { uid, resourceVersion }: { readonly uid?: string; readonly resourceVersion?: string } = {},
): void {
  if (uid && uid !== object.metadata?.uid)
    throw objectError(
      "Conflict",
      resource,
      name,
      `has the uid ${object.metadata?.uid}, not ${uid}. Remove metadata.uid, or read the object again`,
    );
  if (!resourceVersion || resourceVersion === "0") return;
  const index = logIndexOf(parseVersion(resourceVersion) ?? 0n);
  if (index >= (stored?.version ?? derivedVersion) && index <= backend.state.get().index) return;
  throw objectError(
    "Conflict",
    resource,
    name,
    `cannot be changed: the object has been modified since version ${resourceVersion}. Read it again, and repeat the change`,
  );
}
