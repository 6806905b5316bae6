import type { StatusView } from "../contract/index.ts";

/** Describes a cluster that has no known leader, with or without a quorum, and the remedy. */
export function describeMissingLeader({ voters, votersAlive }: StatusView["quorum"]): string {
  const reachable = `${votersAlive} of ${voters} voters`;
  return votersAlive > voters / 2
    ? `${reachable}, but no leader; changes wait until one is elected. If this persists: skein doctor`
    : `${reachable}, no quorum; containers keep running on live nodes unless they are fenced, but changes must wait. If the other voters are permanently lost: skein recover`;
}
