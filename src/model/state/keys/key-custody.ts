// Decides which nodes should hold the cluster's private keys.

import type { NodeId } from "../../../lib/index.ts";
import { type ClusterState, defaultMaxVoters } from "../cluster-state.ts";
import type { LogStatus } from "../fsm/log-interfaces.ts";

/**
 * The voters and learners. Two nodes have only one voter, so the second holds the keys without a
 * vote, or one lost disk would take all secrets with it. That is not so for a node that may never
 * vote: one that is drained, or in a cluster that is limited to one voter.
 */
export function listKeyCustodians(
  { nodes, maxVoters = defaultMaxVoters }: ClusterState,
  { voters, learners }: Pick<LogStatus, "voters" | "learners">,
): readonly NodeId[] {
  const members = [...voters, ...learners];
  if (voters.length !== 1 || maxVoters === 1) return members;
  const others = nodes
    .values()
    .filter(({ id, eligibility }) => eligibility !== "drain" && !voters.includes(id))
    .take(2)
    .map(({ id }) => id)
    .toArray();
  return others.length === 1 ? [...new Set([...members, ...others])] : members;
}
