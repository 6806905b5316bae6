// Finds the removed resources that cannot wait for the rollout, because their successors need what
// they hold.

import { codeOf } from "../../../lib/index.ts";

const refusalCodes = ["conflict", "forbidden", "invalid", "port_taken", "quota_exceeded"];

/**
 * Finds the candidates without whose removal a change is refused, as for a published port, a route
 * or a quota. It bisects, since each attempt is a dry run of the whole change.
 * @throws the refusal, if removing all of them does not help.
 */
export async function findObstacles<Resource, Result>(
  candidates: readonly Resource[],
  dryRun: (removed: readonly Resource[]) => Promise<Result>,
): Promise<{ readonly obstacles: readonly Resource[]; readonly result: Result }> {
  const attempt = async (obstacles: readonly Resource[]) => ({
    obstacles,
    result: await dryRun(obstacles),
  });
  if (candidates.length === 0) return await attempt([]);
  let best = (await attempt([]).catch(ignoreRefusal)) ?? (await attempt(candidates));
  const groups = halve(best.obstacles);
  for (const group of groups) {
    const fewer = best.obstacles.filter((resource) => !group.includes(resource));
    const better = await attempt(fewer).catch(ignoreRefusal);
    if (better) best = better;
    else groups.push(...halve(group));
  }
  return best;
}

function halve<Item>(items: readonly Item[]): (readonly Item[])[] {
  const middle = Math.floor(items.length / 2);
  return middle === 0 ? [] : [items.slice(0, middle), items.slice(middle)];
}

function ignoreRefusal(error: unknown): undefined {
  if (refusalCodes.includes(codeOf(error) ?? "")) return undefined;
  throw error;
}
