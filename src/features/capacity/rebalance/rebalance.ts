// Previews a rebalance, begins its next move, and follows that. Only the tasks record progress.

import type { MoveView } from "../../../api/contract/cluster/capacity.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import { commit } from "../../../api/server/commit.ts";
import type { CallerContext } from "../../../api/server/handler.ts";
import { type Abortable, deadline } from "../../../lib/async.ts";
import { type NodeId, type TaskId, whenCell } from "../../../lib/index.ts";
import {
  type ClusterState,
  fullTaskName,
  hasCurrentReport,
  nodeName,
  type Task,
} from "../../../model/state/index.ts";
import { listMoves, type Move } from "../../../model/state/scheduling/moves.ts";
import type { NodeContext } from "../../../node/context.ts";
import { createDryRunView, randomTaskId } from "../../../scheduler/index.ts";
import type { PlanningInput } from "../disruption.ts";
import { type PlannedMove, planMoves, toMoveCommand } from "./plan-moves.ts";

export type RebalanceDeps = Pick<
  NodeContext,
  "state" | "observations" | "submit" | "clock" | "random"
> & {
  readonly raft: Pick<NodeContext["raft"], "barrier">;
};

const maxPreviewedMoves = 100;
/** Planning yields to the event loop after this long. */
const sliceMs = 10;
const longPollMs = 5_000;

export async function previewRebalance(
  deps: RebalanceDeps,
  options: Abortable,
): Promise<RouteResponse<"planRebalance">> {
  const input = readInput(deps);
  const { moves, skipped } = await collectMoves(deps, input, maxPreviewedMoves + 1, options);
  const current = findCurrentMove(input);
  const all = current
    ? [{ task: current.original, to: current.successor.nodeId }, ...moves]
    : moves;
  return {
    moves: all.slice(0, maxPreviewedMoves).map(({ task, to }) => toView(input.state, task, to)),
    skipped,
    isComplete: all.length <= maxPreviewedMoves,
  };
}

/** Returns the move in progress instead, if there is one. */
export async function beginMove(
  deps: RebalanceDeps,
  caller: CallerContext,
): Promise<RouteResponse<"beginMove">> {
  await deps.raft.barrier(caller);
  const input = readInput(deps);
  const current = findCurrentMove(input);
  if (current) {
    const { id, nodeId } = current.successor;
    return { move: { id, ...toView(input.state, current.original, nodeId) }, skipped: [] };
  }
  const { moves, skipped } = await collectMoves(deps, input, 1, caller);
  const [next] = moves;
  if (next === undefined) return { move: null, skipped };
  const id = randomTaskId(deps.random);
  await commit(deps.submit, toMoveCommand(input, next, id), caller);
  return { move: { id, ...toView(input.state, next.task, next.to) }, skipped: [] };
}

/** A long poll, because a cancelled task and its stop reason are soon pruned. */
export async function awaitMove(
  deps: RebalanceDeps,
  id: TaskId,
  { signal }: Abortable,
): Promise<RouteResponse<"awaitMove">> {
  await deps.raft.barrier({ signal });
  const isOver = () => findCurrentMove(readInput(deps))?.successor.id !== id;
  using limit = deadline(deps.clock, { timeoutMs: longPollMs, signal });
  const state = await whenCell(deps.state, isOver, limit).catch(() => undefined);
  if (state === undefined) return { state: "moving", message: "" };
  const task = state.tasks.get(id);
  return task?.desired === "running"
    ? { state: "moved", message: "" }
    : { state: "cancelled", message: task?.stopReason ?? "The new task was stopped." };
}

function readInput({ state, observations, clock }: RebalanceDeps): PlanningInput {
  return { state: state.get(), observations: observations.get(), now: clock.now() };
}

/** A move lasts until its old task has exited and no longer counts toward its node's load. */
function findCurrentMove(input: PlanningInput): Move | undefined {
  const view = createDryRunView(input);
  return listMoves(input.state).find(
    ({ original }) =>
      original.desired === "running" ||
      (hasCurrentReport(input.observations, original.nodeId, input.now) &&
        !view.hasEnded(original)),
  );
}

async function collectMoves(
  { clock }: RebalanceDeps,
  input: PlanningInput,
  limit: number,
  { signal }: Abortable,
) {
  const moves: PlannedMove[] = [];
  const reasons = new Map<string, string>();
  let sliceEndMs = clock.monotonic() + sliceMs;
  for (const { move, skipped } of planMoves(input)) {
    if (skipped) reasons.set(skipped.service, skipped.reason);
    if (move) moves.push(move);
    if (moves.length === limit) break;
    if (clock.monotonic() < sliceEndMs) continue;
    await clock.sleep(1, { signal });
    sliceEndMs = clock.monotonic() + sliceMs;
  }
  return { moves, skipped: [...reasons].map(([service, reason]) => ({ service, reason })) };
}

function toView(state: ClusterState, task: Task, to: NodeId): MoveView {
  return {
    task: fullTaskName(state, task),
    from: nodeName(state, task.nodeId),
    to: nodeName(state, to),
  };
}
