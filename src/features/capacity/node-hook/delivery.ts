// Calls the hook for the open request and for released nodes, at least once each.

import { formatIsoTime, parseIsoTime } from "../../../lib/format-time.ts";
import { type Abortable, backoffMs, deadline, messageOf } from "../../../lib/index.ts";
import { findNodeHook, type NodeHook } from "../../../model/state/automation/added-nodes.ts";
import type { NodeHookStatus, NodeRequest } from "../../../model/state/automation/node-hook.ts";
import { memberStatus } from "../../../model/state/index.ts";
import { clusterObject } from "../../events/index.ts";
import {
  type HookContext,
  type HookMessage,
  startHookController,
  updateStatus,
} from "./context.ts";

export const callTimeoutMs = 300_000;
const retryBackoff = { initialMs: 10_000, maxMs: 600_000 };
/** The previous leader's call may have booted a host, which gets this long to join. */
const inheritedGraceMs = 30_000;

type Attempt = {
  readonly generation: number;
  readonly failures: number;
  readonly retryAtMs: number;
  readonly hasSucceeded?: boolean;
};

export function startDelivery(context: HookContext): AsyncDisposable {
  const { state, clock } = context;
  const attempts = new Map<string, Attempt>();
  const { status, generation = 0 } = findNodeHook(state.get()) ?? {};
  if (status?.request) {
    const key = keyOf({ event: "node-needed", requestId: status.request.id });
    attempts.set(key, { generation, failures: 0, retryAtMs: clock.monotonic() + inheritedGraceMs });
  }
  return startHookController(
    context,
    "cannot record a call of the node hook",
    async (hook, options) => {
      const { generation } = hook;
      const messages = new Map(listMessages(context, hook).map((each) => [keyOf(each), each]));
      for (const [key, attempt] of attempts)
        if (!messages.has(key) || (attempt.generation !== generation && attempt.failures > 0))
          attempts.delete(key);
      const message = messages
        .values()
        .find((each) => (attempts.get(keyOf(each))?.retryAtMs ?? 0) <= clock.monotonic());
      if (message === undefined) return;
      const { failures = 0, hasSucceeded } = attempts.get(keyOf(message)) ?? {};
      // If only the status update has failed, the call is not repeated.
      const error = hasSucceeded ? undefined : await tryHook(context, hook, message, options);
      attempts.set(
        keyOf(message),
        error === undefined
          ? { generation, failures: 0, retryAtMs: 0, hasSucceeded: true }
          : {
              generation,
              failures: failures + 1,
              retryAtMs: clock.monotonic() + backoffMs(failures, retryBackoff),
            },
      );
      const latest = findNodeHook(state.get());
      if (latest) await updateStatus(context, latest, recordCall(latest, message, error), options);
    },
  );
}

/** Returns the error, if any. */
export async function tryHook(
  context: HookContext,
  hook: NodeHook,
  message: HookMessage,
  options: Abortable,
): Promise<string | undefined> {
  // A call that outlasted its request could create a host after `request-expired`.
  const leftMs =
    "expiresAt" in message ? parseIsoTime(message.expiresAt) - context.clock.now() : Infinity;
  const timeoutMs = Math.max(0, Math.min(leftMs, callTimeoutMs));
  using limit = deadline(context.clock, { ...options, timeoutMs });
  try {
    await context.callHook(hook, message, { signal: limit.signal });
    return undefined;
  } catch (error) {
    options.signal.throwIfAborted();
    // Viewers can read events, so the hook's output stays out of them.
    const text = `The node hook has failed on ${message.event} of request ${message.requestId}.`;
    context.recordEvent({ reason: "NodeHookFailed", object: clusterObject, message: text });
    return "token" in message ? hideToken(messageOf(error), message.token) : messageOf(error);
  }
}

/** A hook may print its input, and its output may be cut in the middle of the token. */
function hideToken(text: string, token: string): string {
  return text.replace(/[\w-]{12,}/g, (word) =>
    [...word.slice(11)].some((_, i) => token.includes(word.slice(i, i + 12))) ? "[token]" : word,
  );
}

function keyOf({ event, requestId }: Pick<HookMessage, "event" | "requestId">): string {
  return `${event} ${requestId}`;
}

function listMessages(context: HookContext, { status }: NodeHook): readonly HookMessage[] {
  const { request, released = [] } = status ?? {};
  const idle = released
    .filter(({ node }) => !context.voters().some((voter) => voter === node.id))
    .map((each): HookMessage => ({ event: "node-idle", ...each }));
  if (request === undefined || request.isDelivered) return idle;
  const isUsable = context.state.get().tokens.get(request.id)?.usesLeft === 1;
  return isUsable ? [toNeededMessage(context, request), ...idle] : idle;
}

function toNeededMessage(context: HookContext, request: NodeRequest): HookMessage {
  const addresses = context
    .voters()
    .filter((id) => memberStatus(context.observations.get(), id) === "alive")
    .flatMap((id) => context.state.get().nodes.get(id)?.address ?? []);
  return {
    event: "node-needed",
    requestId: request.id,
    shortage: request.shortage,
    addresses,
    token: context.openToken(request.sealedToken),
    expiresAt: formatIsoTime(request.expiresAtMs),
  };
}

function recordCall(
  { status }: NodeHook,
  { event, requestId }: HookMessage,
  error: string | undefined,
): NodeHookStatus {
  const { request, released = [], releaseError } = status ?? {};
  if (event === "node-needed") {
    if (request?.id !== requestId) return {};
    return { request: { ...request, isDelivered: error === undefined }, requestError: error };
  }
  if (error !== undefined) return { releaseError: error };
  const rest = released.filter((each) => each.requestId !== requestId);
  return { released: rest, releaseError: rest.length > 0 ? releaseError : undefined };
}
