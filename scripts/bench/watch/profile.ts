// Computes the watch stream's share of a daemon's CPU profile.

import type { Profiler } from "node:inspector";

/** Code that runs only for a watcher: rows, alerts, event queries and HTTP writes. */
const watchCode =
  /\/src\/(?:api\/|features\/(?:watch\/|alerts\/|events\/io\/(?:cluster-events|events-protocol|events-backend)))|^node:_http_/;

/** Returns the fraction of JavaScript samples with watch code on their stack. */
export function computeWatchShare({ nodes, samples = [] }: Profiler.Profile): number {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const inside = new Set<number>();
  const visit = (id: number, isInside: boolean) => {
    const node = byId.get(id);
    const isWatch = isInside || watchCode.test(node?.callFrame.url ?? "");
    if (isWatch) inside.add(id);
    for (const child of node?.children ?? []) visit(child, isWatch);
  };
  visit(nodes[0]?.id ?? 0, false);
  // Excluding these spreads GC and Node's own work proportionally.
  const unattributed = new Set(["(idle)", "(garbage collector)", "(program)"]);
  const working = samples.filter(
    (id) => !unattributed.has(byId.get(id)?.callFrame.functionName ?? ""),
  );
  return working.filter((id) => inside.has(id)).length / Math.max(1, working.length);
}
