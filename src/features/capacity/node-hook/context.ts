// What the node hook's controllers need from the leader, and the steps that they share.

import {
  type Abortable,
  CodedError,
  type NodeId,
  type ReadableCell,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import { findNodeHook, type NodeHook } from "../../../model/state/automation/added-nodes.ts";
import type {
  NodeHookStatus,
  ReleasedNode,
  Shortage,
} from "../../../model/state/automation/node-hook.ts";
import { toUpdateCommand } from "../../../model/state/automation/records.ts";
import { type Command, type Envelope, sameValue } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Explanations } from "../../../scheduler/index.ts";
import type { EventDraft } from "../../events/index.ts";
import type { IdleInput } from "./idle.ts";

/** The documents that the hook receives. Their fields are a public format. */
export type HookMessage =
  | {
      readonly event: "node-needed";
      readonly requestId: string;
      readonly shortage: Shortage;
      readonly addresses: readonly string[];
      readonly token: string;
      readonly expiresAt: string;
    }
  | { readonly event: "request-expired"; readonly requestId: string }
  | ({ readonly event: "node-idle" } & ReleasedNode);

export type HookContext = Pick<
  NodeContext,
  "self" | "state" | "observations" | "submit" | "clock" | "logger"
> & {
  readonly explanations: ReadableCell<Explanations>;
  readonly voters: () => readonly NodeId[];
  readonly transferLeadership: (options: Abortable) => Promise<unknown>;
  readonly recordEvent: (event: EventDraft) => void;
  /** Commits a single-use join token. */
  readonly issueToken: (
    ttlMs: number,
    options: Abortable,
  ) => Promise<{ readonly id: string; readonly sealedToken: Envelope }>;
  readonly openToken: (sealed: Envelope) => string;
  readonly callHook: (hook: NodeHook, message: HookMessage, options: Abortable) => Promise<unknown>;
  /** Asks a node for a reason to keep it that only its disk shows. No response is a reason too. */
  readonly inspectDisk: (node: NodeId, options: Abortable) => Promise<string | undefined>;
  /** Copies the blobs and images that only this node has to others. */
  readonly evacuate: (node: NodeId, options: Abortable) => Promise<void>;
};

export function readIdleInput({
  state,
  observations,
  clock,
  voters,
}: Pick<HookContext, "state" | "observations" | "clock" | "voters">): IdleInput {
  return {
    state: state.get(),
    observations: observations.get(),
    now: clock.now(),
    voters: voters(),
  };
}

/** Polls, because the decisions wait out delays and depend on nearly everything that changes. */
export function startHookController(
  { state, clock, logger }: HookContext,
  failureMessage: string,
  reconcile: (hook: NodeHook, options: Abortable) => Promise<void>,
): AsyncDisposable {
  return startController({
    watch: [selectChanges(state, (now) => [findNodeHook(now), now.nodes])],
    reconcile: async (options) => {
      const hook = findNodeHook(state.get());
      // The rehearsal of a restore must not boot hosts at the original cluster's expense.
      if (hook && !state.get().clusterBackup?.isPaused) await reconcile(hook, options);
    },
    resyncMs: 2_000,
    retryMaxMs: 60_000,
    failureMessage,
    clock,
    logger,
  });
}

export async function submitOrThrow(
  { submit }: HookContext,
  command: Command,
  options: Abortable,
): Promise<void> {
  const outcome = await submit(command, options);
  if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
}

/** An undefined field is removed. @throws if the record has changed since `hook` was read */
export async function updateStatus(
  context: HookContext,
  hook: NodeHook,
  change: NodeHookStatus,
  options: Abortable,
): Promise<void> {
  const fields = Object.entries({ ...hook.status, ...change });
  const status: NodeHookStatus = Object.fromEntries(
    fields.filter(([, value]) => value !== undefined),
  );
  if (!sameValue(status, hook.status ?? {}))
    await submitOrThrow(context, toUpdateCommand(hook, { status }), options);
}
