// Finds the leader for an API request that has to ask it.

import { ApiError } from "../../api/contract/problem.ts";
import { type Abortable, type NodeId, whenCell, withTimeout } from "../../lib/index.ts";
import type { NodeContext } from "../context.ts";

const electionWaitMs = 5_000;

export function noLeaderError(): ApiError {
  return new ApiError(
    "no_quorum",
    "The cluster has no leader, or it has just changed. Try again, or see: skein status",
  );
}

/** @throws ApiError `no_quorum` if no election ends in time. */
export async function waitForLeader(
  { raft, clock }: Pick<NodeContext, "raft" | "clock">,
  { signal }: Abortable,
): Promise<NodeId> {
  const reason = noLeaderError();
  const { leader } = await withTimeout(
    clock,
    { timeoutMs: electionWaitMs, reason, signal },
    (limit) => whenCell(raft.status, (status) => status.leader !== undefined, { signal: limit }),
  );
  if (leader === undefined) throw reason;
  return leader;
}
