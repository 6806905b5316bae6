/**
 * How a published message spreads. The author sends it to all its peers. The gossipsub mesh carries
 * it around broken links, and to members that the author has no connection to.
 */
export const broadcastSettings = {
  /** A node adds mesh links until it has this many, so a mesh has at most as many per node. */
  meshDegree: 3,
  /** High, because all outbound-only nodes may depend on one reachable node. */
  maxMeshDegree: 64,
  /** Peers outside the mesh that get the ids of new messages (IHAVE) at the next heartbeat. */
  lazyDegree: 2,
  heartbeatMs: 1_000,
} as const;

/**
 * Upper bound of the random delay before a message from its author is forwarded, while `waiting`
 * others wait too. A busy node reads its peers' copies late, and would send them its own meanwhile.
 */
export function maxForwardDelayMs(waiting: number): number {
  return Math.min(2_000, 100 * (1 + waiting));
}
