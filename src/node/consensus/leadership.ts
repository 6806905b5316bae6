// Tracks whether this node is an up-to-date Raft leader, and transfers leadership on shutdown.

import { Cell, type ReadableCell } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import type { RaftRunner } from "../../raft/index.ts";
import type { NodeContext } from "../context.ts";

/** The delay after a failed barrier. Short, because the barrier itself takes time to fail. */
const retryMs = 100;

/**
 * Returns a cell that is true while this node leads and has applied all earlier entries. A new
 * leader that acted on older state would repeat its predecessor's decisions. Updated until `signal`
 * aborts.
 */
export function watchLeadership(
  raft: Pick<RaftRunner, "status" | "barrier">,
  { self, clock, signal }: Pick<NodeContext, "self" | "clock" | "signal">,
): ReadableCell<boolean> {
  const isLeader = new Cell(false);
  let leadingTerm: number | undefined;
  const catchUp = async (term: number): Promise<void> => {
    while (leadingTerm === term && !signal.aborted) {
      try {
        await raft.barrier({ signal });
        if (leadingTerm === term) isLeader.set(true);
        return;
      } catch {
        await clock.sleep(retryMs, { signal }).catch(() => undefined);
      }
    }
  };
  const update = (): void => {
    const { leader, term } = raft.status.get();
    const next = leader === self ? term : undefined;
    if (next === leadingTerm) return;
    leadingTerm = next;
    isLeader.set(false);
    if (next !== undefined) void catchUp(next);
  };
  signal.addEventListener("abort", raft.status.subscribe(update), { once: true });
  update();
  return isLeader;
}

const transferTimeoutMs = 1_500;

/** Tries to hand leadership to another voter, so that stopping this node causes no election. */
export async function resignLeadership({
  self,
  raft,
}: Pick<NodeContext, "self" | "raft">): Promise<void> {
  if (raft.status.get().leader !== self) return;
  const signal = timeoutSignal(transferTimeoutMs);
  await raft.transferLeadership({ signal }).catch(() => undefined);
}
