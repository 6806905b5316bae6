// Session affinity without shared state. Every version must pick the same replica for a client.

import { hash32 } from "./text-hash.ts";

/** Picks a replica by rendezvous hashing: adding or removing one does not reshuffle the others. */
export function pickByRendezvous<E extends { readonly taskId: string }>(
  client: number,
  replicas: readonly E[],
  isUsable: (replica: E) => boolean,
): E | undefined {
  let best: E | undefined;
  let bestScore = -1;
  for (const replica of replicas) {
    const score = hash32(replica.taskId, client);
    if (score <= bestScore || !isUsable(replica)) continue;
    best = replica;
    bestScore = score;
  }
  return best;
}
