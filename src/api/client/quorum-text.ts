import type { StatusView } from "../contract/index.ts";

/** What it means that no leader is known, and what to do where the voters for one are missing. */
export function withoutQuorum({ voters, votersAlive }: StatusView["quorum"]): string {
  const reachable = `${votersAlive} of ${voters} voters`;
  return votersAlive > voters / 2
    ? `${reachable}, but no leader is heard; changes wait until one is. If this lasts: skein doctor`
    : `${reachable}, no quorum; containers run on where machines answer, changes have to wait. If the others are gone for good: skein recover`;
}
