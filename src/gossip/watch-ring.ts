// Assigns each member the peers that it pings, using a hash ring.

import type { NodeId } from "../lib/index.ts";

/** Watchers per member. With several, one overloaded watcher cannot decide alone. */
const watchersPerMember = 3;

/** Returns the number of watchers per member in a cluster of this size. */
export function countWatchers(members: number): number {
  return Math.min(watchersPerMember, members - 1);
}

/**
 * Returns the members that `self` watches: its successors on a ring ordered by id hash. Every
 * member has the same number of watchers, and the cost per node is constant.
 */
export function selectWatchTargets(self: NodeId, members: Iterable<NodeId>): readonly NodeId[] {
  return selectSuccessors(self, sortIntoRing([self, ...members]));
}

/** Returns the members that `node` watches or is watched by. They are connected to it. */
export function selectNeighbours(node: NodeId, members: Iterable<NodeId>): ReadonlySet<NodeId> {
  const ring = sortIntoRing([node, ...members]);
  return new Set([...selectSuccessors(node, ring), ...selectSuccessors(node, ring.toReversed())]);
}

function sortIntoRing(members: readonly NodeId[]): readonly NodeId[] {
  return [...new Set(members)]
    .map((node) => ({ node, position: hash(node) }))
    .sort((a, b) => a.position - b.position || (a.node < b.node ? -1 : 1))
    .map(({ node }) => node);
}

function selectSuccessors(node: NodeId, ring: readonly NodeId[]): readonly NodeId[] {
  const start = ring.indexOf(node);
  const count = countWatchers(ring.length);
  return Array.from({ length: count }, (_, i) => ring[(start + 1 + i) % ring.length] as NodeId);
}

/** 32-bit FNV-1a, which spreads ids with a common prefix. */
function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i += 1) {
    value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  }
  return value >>> 0;
}
