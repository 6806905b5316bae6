// Drains and removes the nodes that the hook has added, one at a time, once they are idle.

import { type Abortable, deadline, elapsedMs, type NodeId, nodeId } from "../../../lib/index.ts";
import { formatDuration } from "../../../lib/units.ts";
import {
  findNodeHook,
  listAddedNodes,
  type NodeHook,
} from "../../../model/state/automation/added-nodes.ts";
import type { ClusterNode } from "../../../model/state/index.ts";
import { type EventDraft, nodeObject } from "../../events/index.ts";
import {
  type HookContext,
  readIdleInput,
  startHookController,
  submitOrThrow,
  updateStatus,
} from "./context.ts";
import { findKeepReason, findResumeReason, isEmpty } from "./idle.ts";

const maxSurveyIntervalMs = 30_000;
const drainTimeoutMs = 15 * 60_000;
/** The next attempt resumes the transfers, unless the node is needed again by then. */
const evacuationAttemptMs = 60_000;
/** A drain restarts tasks, so one that has failed is not repeated soon. */
const failedDrainPauseMs = 3_600_000;

export function startScaleIn(context: HookContext): AsyncDisposable {
  const remover = new IdleNodeRemover(context);
  return startHookController(context, "cannot remove an idle node", (hook, options) =>
    remover.reconcile(hook, options),
  );
}

/** Its timers are monotonic and not replicated: a new leader only waits longer. */
class IdleNodeRemover {
  readonly #context: HookContext;
  #idleSinceMs = new Map<NodeId, number>();
  readonly #pausedUntilMs = new Map<NodeId, number>();
  #surveyedAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: HookContext) {
    this.#context = context;
  }

  async reconcile(hook: NodeHook, options: Abortable): Promise<void> {
    const context = this.#context;
    const { draining, request } = hook.status ?? {};
    if (draining === undefined) {
      const idle = this.#survey(hook);
      if (idle && !request) await this.#beginDrain(hook, idle, options);
      return;
    }
    const node = context.state.get().nodes.get(nodeId(draining.nodeId));
    // An operator has removed it, perhaps with data, so its host is not released.
    if (node === undefined)
      return await updateStatus(context, hook, { draining: undefined }, options);
    const reason = await this.#advanceDrain(node, draining.sinceMs, options);
    if (reason === undefined) return;
    await this.#setEligibility(node.id, "active", options);
    this.#record("NodeKept", node, `${node.name} is not removed: ${reason}.`);
  }

  /** Returns the newest node that has been idle for long enough. */
  #survey({ spec }: NodeHook): ClusterNode | undefined {
    const nowMs = this.#context.clock.monotonic();
    if (nowMs - this.#surveyedAtMs < Math.min(spec.removeAfterMs / 4, maxSurveyIntervalMs))
      return undefined;
    this.#surveyedAtMs = nowMs;
    for (const [id, untilMs] of this.#pausedUntilMs)
      if (untilMs <= nowMs) this.#pausedUntilMs.delete(id);
    const input = readIdleInput(this.#context);
    const idle = listAddedNodes(input.state)
      .filter(
        (node) => !this.#pausedUntilMs.has(node.id) && findKeepReason(input, node) === undefined,
      )
      .sort((a, b) => b.admittedAtMs - a.admittedAtMs);
    const sinceMs = ({ id }: ClusterNode) => this.#idleSinceMs.get(id) ?? nowMs;
    this.#idleSinceMs = new Map(idle.map((node) => [node.id, sinceMs(node)]));
    return idle.find((node) => nowMs - sinceMs(node) >= spec.removeAfterMs);
  }

  async #beginDrain(hook: NodeHook, { id }: ClusterNode, options: Abortable): Promise<void> {
    const context = this.#context;
    this.#idleSinceMs.delete(id);
    if ((await context.inspectDisk(id, options)) !== undefined) return;
    const input = readIdleInput(context);
    const node = input.state.nodes.get(id);
    if (node === undefined || findKeepReason(input, node) !== undefined) return;
    if (findNodeHook(input.state)?.version !== hook.version) return;
    await this.#setEligibility(id, "drain", options);
    this.#record(
      "NodeIdle",
      node,
      `${node.name} has not been needed for ${formatDuration(hook.spec.removeAfterMs)}.`,
    );
  }

  async #setEligibility(
    id: NodeId,
    eligibility: ClusterNode["eligibility"],
    options: Abortable,
  ): Promise<void> {
    const byHook = { nowMs: this.#context.clock.now() };
    const command = { kind: "set_eligibility", nodeId: id, eligibility, byHook } as const;
    await submitOrThrow(this.#context, command, options);
  }

  /** Returns why the node must stay after all, if it must. */
  async #advanceDrain(
    node: ClusterNode,
    sinceMs: number,
    options: Abortable,
  ): Promise<string | undefined> {
    const context = this.#context;
    const check = () => findResumeReason(readIdleInput(context), node, context.explanations.get());
    const reason = check();
    if (reason !== undefined) return reason;
    if (elapsedMs(sinceMs, context.clock.now()) > drainTimeoutMs) {
      this.#pausedUntilMs.set(node.id, context.clock.monotonic() + failedDrainPauseMs);
      return `its tasks, images and files could not be moved in ${formatDuration(drainTimeoutMs)}`;
    }
    // The other voters must be a quorum without it. A sole voter is replaced once it drains.
    const voters = context.voters();
    if (!isEmpty(readIdleInput(context), node) || (voters.includes(node.id) && voters.length < 3))
      return undefined;
    if (node.id === context.self) {
      await context.transferLeadership(options);
      return undefined;
    }
    using limit = deadline(context.clock, { ...options, timeoutMs: evacuationAttemptMs });
    await context.evacuate(node.id, { signal: limit.signal });
    const lastReason = (await context.inspectDisk(node.id, options)) ?? check();
    if (lastReason === undefined)
      await submitOrThrow(
        context,
        { kind: "remove_node", nodeId: node.id, onlyIfUnused: true, releasesHost: true },
        options,
      );
    return lastReason;
  }

  #record(reason: EventDraft["reason"], { id, name }: ClusterNode, message: string): void {
    const object = nodeObject(this.#context.state.get(), id);
    this.#context.recordEvent({ reason, object, node: name, message });
  }
}
