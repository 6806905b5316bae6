import { Cell, type Clock, type NodeId, type ReadableCell } from "../../lib/index.ts";
import type { RaftRunner } from "../../raft/index.ts";

/** After a failure to learn what is agreed, which takes its time already. */
const retryMs = 100;

/**
 * Whether this node leads and has applied all that was agreed before: a new leader that decided by
 * an older state would do again what the one before it has done. Until `signal` aborts.
 */
export function followLeader(
  raft: Pick<RaftRunner, "status" | "barrier">,
  {
    self,
    clock,
    signal,
  }: { readonly self: NodeId; readonly clock: Clock; readonly signal: AbortSignal },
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
  const look = (): void => {
    const { leader, term } = raft.status.get();
    const next = leader === self ? term : undefined;
    if (next === leadingTerm) return;
    leadingTerm = next;
    isLeader.set(false);
    if (next !== undefined) void catchUp(next);
  };
  signal.addEventListener("abort", raft.status.subscribe(look), { once: true });
  look();
  return isLeader;
}
