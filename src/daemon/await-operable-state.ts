// The start barrier: holds the daemon's start until its state has a version that controllers know.
// See docs/design/consensus.md#the-start-barrier.

import { deadline, whenCell } from "../lib/index.ts";
import { isOperable } from "../model/state/fsm/upgrade-path.ts";
import type { BarrierContext } from "./wait-at-barrier.ts";

/** A joining node nearly always has the state by then, and so never loads the barrier's code. */
const joinMs = 3_000;

/** Resolves at once for a node that has run this release or the previous one. */
export async function awaitOperableState(context: BarrierContext): Promise<void> {
  const { state, membership, isLeader, clock, signal } = context;
  const isEmpty = () => state.get().clusterId === "";
  if (isOperable(state.get()) || membership.kind === "created") return;
  if (isEmpty()) {
    using limit = deadline(clock, { timeoutMs: joinMs, signal });
    await whenCell(state, isOperable, limit).catch(() => signal.throwIfAborted());
  }
  // A founder whose first start was interrupted has yet to propose the bootstrap.
  const isPassable = () =>
    isOperable(state.get()) || (membership.isFounder && isLeader.get() && isEmpty());
  if (isPassable()) return;
  await (await import("./wait-at-barrier.ts")).waitAtBarrier(context, isPassable);
}
