// Selects the nodes that can notify receivers of a lost quorum.

import type { NodeId } from "../../../lib/index.ts";
import { type ClusterState, compareText, defaultMaxVoters } from "../cluster-state.ts";

const byAge = new WeakMap<ClusterState["nodes"], readonly NodeId[]>();

/**
 * The oldest nodes, which may open the credentials of receivers without being voters. They outnumber
 * the voters, so one is left when all voters are lost, as in a two-node cluster.
 */
export function fallbackReporters({ nodes, maxVoters }: ClusterState): readonly NodeId[] {
  const ids = byAge.getOrInsertComputed(nodes, () =>
    [...nodes.values()]
      .sort((a, b) => a.admittedAtMs - b.admittedAtMs || compareText(a.id, b.id))
      .map(({ id }) => id),
  );
  return ids.slice(0, (maxVoters ?? defaultMaxVoters) + 1);
}

/** The first of these that is alive reports a lost quorum. */
export function quorumReporters(state: ClusterState, voters: readonly NodeId[]): readonly NodeId[] {
  return [...voters.toSorted(compareText), ...fallbackReporters(state)];
}
