import type { Profiler } from "node:inspector";

/** What runs only because somebody watches: rows, attention, asking for events, and writing. */
const ofWatch =
  /\/src\/(?:api\/|features\/(?:watch\/|alerts\/|events\/io\/(?:cluster-events|event-exchange|events-backend)))|^node:_http_/;

/** Of the samples in which code runs, those with such code on their stack: from 0 to 1. */
export function watchShareOf({ nodes, samples = [] }: Profiler.Profile): number {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const inside = new Set<number>();
  const visit = (id: number, isInside: boolean) => {
    const node = byId.get(id);
    const is = isInside || ofWatch.test(node?.callFrame.url ?? "");
    if (is) inside.add(id);
    for (const child of node?.children ?? []) visit(child, is);
  };
  visit(nodes[0]?.id ?? 0, false);
  // Collecting garbage, and the work of Node itself, are then shared out alike.
  const ofNobody = new Set(["(idle)", "(garbage collector)", "(program)"]);
  const working = samples.filter((id) => !ofNobody.has(byId.get(id)?.callFrame.functionName ?? ""));
  return working.filter((id) => inside.has(id)).length / Math.max(1, working.length);
}
