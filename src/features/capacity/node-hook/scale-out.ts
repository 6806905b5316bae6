// Requests one node at a time while tasks wait for capacity, and judges what came of each request.

import { type Abortable, backoffMs, elapsedMs, pluralize } from "../../../lib/index.ts";
import { formatBytes, formatCpus, formatDuration } from "../../../lib/units.ts";
import {
  listAddedNodes,
  type NodeHook,
  requestFailures,
} from "../../../model/state/automation/added-nodes.ts";
import type {
  NodeHookStatus,
  NodeRequest,
  Shortage,
} from "../../../model/state/automation/node-hook.ts";
import { tasksOnNode } from "../../../model/state/index.ts";
import { explainPending } from "../../../scheduler/index.ts";
import { clusterObject } from "../../events/index.ts";
import {
  type HookContext,
  readIdleInput,
  startHookController,
  submitOrThrow,
  updateStatus,
} from "./context.ts";
import { tryHook } from "./delivery.ts";
import { measureShortage } from "./shortage.ts";

type Backoff = NonNullable<NodeHookStatus["backoff"]>;

/** How long a node that has joined may take to get one of the waiting tasks. */
const placementGraceMs = 60_000;
/** Without a shortage for this long, earlier failures no longer matter. */
const forgetFailuresMs = 60_000;

/** Each attempt may cost a host, so the pauses grow quickly. */
export function pauseMs({ failures }: Backoff): number {
  return backoffMs(failures - 1, { initialMs: 60_000, factor: 4, maxMs: 6 * 3_600_000 });
}

export function startScaleOut(context: HookContext): AsyncDisposable {
  const { clock, explanations } = context;
  let period = { isShort: false, sinceMs: clock.monotonic() };
  return startHookController(context, "cannot request a node", async (hook, options) => {
    const shortage = measureShortage(readIdleInput(context), explanations.get());
    const isShort = shortage !== undefined;
    if (isShort !== period.isShort) period = { isShort, sinceMs: clock.monotonic() };
    const forMs = clock.monotonic() - period.sinceMs;
    const { request, backoff } = hook.status ?? {};
    const isResolved = !isShort && forMs >= forgetFailuresMs;
    if (backoff && (backoff.generation !== hook.generation || isResolved))
      await updateStatus(context, hook, { backoff: undefined, requestError: undefined }, options);
    else if (request) await followRequest(context, hook, request, options);
    else if (shortage && forMs >= hook.spec.addAfterMs && mayRequest(context, hook))
      await openRequest(context, hook, shortage, options);
  });
}

function mayRequest({ state, clock }: HookContext, { spec, status }: NodeHook): boolean {
  const { backoff, draining, released = [] } = status ?? {};
  if (draining || (backoff && elapsedMs(backoff.atMs, clock.now()) < pauseMs(backoff)))
    return false;
  return listAddedNodes(state.get()).length + released.length < spec.maxNodes;
}

/** A crash between the two commits leaves a token that nobody knows, and that soon expires. */
async function openRequest(
  context: HookContext,
  hook: NodeHook,
  shortage: Shortage,
  options: Abortable,
): Promise<void> {
  const { joinTimeoutMs } = hook.spec;
  const expiresAtMs = context.clock.now() + joinTimeoutMs;
  const token = await context.issueToken(joinTimeoutMs, options);
  const request = { ...token, shortage, expiresAtMs, isDelivered: false };
  await updateStatus(context, hook, { request }, options);
  const { tasks, cpuMillis, memoryBytes } = shortage;
  const message = `Request ${token.id} asks for a node for ${pluralize(tasks, "task")}, with ${formatCpus(cpuMillis)} and ${formatBytes(memoryBytes)} reserved.`;
  context.recordEvent({ reason: "NodeRequested", object: clusterObject, message });
}

async function followRequest(
  context: HookContext,
  hook: NodeHook,
  request: NodeRequest,
  options: Abortable,
): Promise<void> {
  const input = readIdleInput(context);
  const { state, now } = input;
  const node = listAddedNodes(state).find(({ requestId }) => requestId === request.id);
  if (state.tokens.has(request.id)) {
    // Only a revocation in the log rules out a late join, whatever the nodes' clocks say.
    if (node || now >= request.expiresAtMs)
      await submitOrThrow(context, { kind: "revoke_token", tokenId: request.id }, options);
    return;
  }
  if (node === undefined) {
    await failRequest(context, hook, request.hasJoined ? "not_identified" : "not_joined", options);
    if (!request.hasJoined)
      await tryHook(context, hook, { event: "request-expired", requestId: request.id }, options);
    return;
  }
  const isWanted = (service: string) => request.shortage.services.includes(service);
  const hasHelped = tasksOnNode(state, node.id).some(({ service }) => isWanted(service));
  // A new leader's scheduler may not have planned yet, so its explanations prove nothing.
  const { explanations } = explainPending({
    ...input,
    only: new Set(state.services.keys().filter(isWanted)),
  });
  if (hasHelped || measureShortage(input, explanations) === undefined) {
    const done = { request: undefined, requestError: undefined, backoff: undefined };
    await updateStatus(context, hook, done, options);
  } else if (elapsedMs(node.admittedAtMs, now) >= placementGraceMs)
    await failRequest(context, hook, "not_used", options);
}

async function failRequest(
  context: HookContext,
  hook: NodeHook,
  cause: Backoff["cause"],
  options: Abortable,
): Promise<void> {
  const { generation, status } = hook;
  const failures = (status?.backoff?.failures ?? 0) + 1;
  const backoff = { failures, cause, atMs: context.clock.now(), generation };
  await updateStatus(context, hook, { request: undefined, backoff }, options);
  const message = `Request ${status?.request?.id} has failed: ${requestFailures[cause]}. No node is requested for ${formatDuration(pauseMs(backoff))}.`;
  context.recordEvent({ reason: "NodeRequestFailed", object: clusterObject, message });
}
