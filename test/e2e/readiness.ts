// What it means for a test cluster to be ready, on every kind of host.

import type { NodeView } from "../../src/api/contract/index.ts";
import { defaultMaxVoters } from "../../src/model/state/cluster-state.ts";
import { until, type WaitOptions } from "../until.ts";

export type NodeList = readonly Pick<NodeView, "name" | "status" | "role">[];

export type Member = {
  readonly name: string;
  /** The nodes as this member's API lists them. Empty while the API does not answer. */
  listNodes(): Promise<NodeList>;
};

/**
 * Waits until every member's API answers, and lists all members as ready, with one leader and the
 * final number of voters. Each is asked, because the others see a starting daemon as a ready voter
 * shortly before its own API opens.
 */
export async function untilMembersReady(
  members: readonly Member[],
  options: WaitOptions = {},
): Promise<void> {
  let problems: readonly string[] = [];
  const probe = async () => {
    const found = await Promise.all(
      members.map(async (member) => {
        const problem = findProblem(await member.listNodes(), members.length);
        return problem === undefined ? [] : [`${member.name} ${problem}`];
      }),
    );
    problems = found.flat();
    return problems.length === 0;
  };
  const describe = async () => [...problems, (await options.describe?.()) ?? ""].join("\n");
  const names = members.map(({ name }) => name).join(", ");
  await until(`the cluster of ${names} is ready`, probe, { ...options, describe });
}

function findProblem(nodes: NodeList, size: number): string | undefined {
  if (nodes.length === 0) return "does not answer";
  const leaders = nodes.filter(({ role }) => role === "leader").length;
  const voters = leaders + nodes.filter(({ role }) => role === "voter").length;
  const areAllReady = nodes.length === size && nodes.every(({ status }) => status === "ready");
  if (areAllReady && leaders === 1 && voters === finalVoterCount(size)) return undefined;
  return `lists ${nodes.map(({ name, status, role }) => `${name} (${status}, ${role})`).join(", ")}`;
}

/** The leader promotes nodes until the largest possible odd number of them votes. */
function finalVoterCount(size: number): number {
  const possible = Math.min(size, defaultMaxVoters);
  return possible % 2 === 1 ? possible : possible - 1;
}
