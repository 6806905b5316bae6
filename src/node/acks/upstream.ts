// The path to the leader along the replication tree. It consists of connections that are already
// open, so it also serves outbound-only nodes, and the leader needs no connection to each node.

import { z } from "zod";
import { deadline } from "../../lib/async.ts";
import { abortOnChange } from "../../lib/cell.ts";
import { type Abortable, Cell, type NodeId, type ReadableCell, whenCell } from "../../lib/index.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { NodeContext } from "../context.ts";

export type ReplicationStatus = Pick<
  RaftStatus,
  "leader" | "term" | "appliedIndex" | "voters" | "learners" | "feeder"
>;

export type UpstreamOptions = Pick<NodeContext, "self" | "isLeader" | "clock"> & {
  readonly log: ReadableCell<ReplicationStatus>;
};

/** Leaves time for retries within the 10 s for which drains and rollouts wait. */
export const upstreamTimeoutMs = 3_000;

/** The limit ends a request that circles between followers which briefly replicate from each other. */
export const hopsSchema = z.int().nonnegative().max(16);

export type Upstream = Disposable & {
  /**
   * Waits for a next hop, and runs `work` with it. On the leader that is the node itself. The work
   * is aborted if the hop changes, or after {@link upstreamTimeoutMs}.
   */
  call<T>(work: (hop: NodeId, options: Abortable) => Promise<T>, options: Abortable): Promise<T>;
};

export function watchUpstream(options: UpstreamOptions): Upstream {
  const { isLeader, log, clock } = options;
  const nextHop = new Cell(findNextHop(options));
  const subscriptions = new DisposableStack();
  for (const cell of [isLeader, log])
    subscriptions.defer(cell.subscribe(() => nextHop.set(findNextHop(options))));
  return {
    call: async (work, { signal }) => {
      using limit = deadline(clock, { timeoutMs: upstreamTimeoutMs, signal });
      let hop = nextHop.get();
      while (hop === undefined) {
        await whenCell(nextHop, (next) => next !== undefined, limit);
        hop = nextHop.get();
      }
      using current = abortOnChange([nextHop], limit);
      return await work(hop, { signal: current.signal });
    },
    [Symbol.dispose]: () => subscriptions.dispose(),
  };
}

function findNextHop({ self, isLeader, log }: UpstreamOptions): NodeId | undefined {
  if (isLeader.get()) return self;
  const { leader, voters, learners, feeder } = log.get();
  // A log follower without a source waits for the next. All of them would dial the leader at once.
  const isMember = voters.includes(self) || learners.includes(self);
  return feeder ?? (isMember && leader !== self ? leader : undefined);
}
