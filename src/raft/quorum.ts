import type { NodeId } from "../lib/index.ts";

/** The voter sets that must each reach a majority: one, or two in a joint configuration. */
export type QuorumSets = readonly (readonly NodeId[])[];

/**
 * Returns the highest value that a majority of every set has reached, or 0 without voters. For
 * match indexes this is the commit index (paper §5.3); for read contexts, the confirmed round.
 */
export function quorumValue(sets: QuorumSets, getValue: (node: NodeId) => number): number {
  let lowest = Number.POSITIVE_INFINITY;
  for (const voters of sets) {
    const values = voters.map(getValue).sort((a, b) => b - a);
    lowest = Math.min(lowest, values[Math.floor(values.length / 2)] ?? 0);
  }
  return Number.isFinite(lowest) ? lowest : 0;
}

/** Whether `holds` is true of a majority of every set. */
export function hasQuorum(sets: QuorumSets, holds: (node: NodeId) => boolean): boolean {
  return quorumValue(sets, (node) => (holds(node) ? 1 : 0)) === 1;
}

/** Returns the state of an election. It is lost as soon as a quorum becomes impossible. */
export function voteResult(
  sets: QuorumSets,
  votes: ReadonlyMap<NodeId, boolean>,
): "won" | "lost" | "pending" {
  if (hasQuorum(sets, (node) => votes.get(node) === true)) return "won";
  return hasQuorum(sets, (node) => votes.get(node) !== false) ? "pending" : "lost";
}
