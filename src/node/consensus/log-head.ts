// Lets a log follower notice that its replication source lags behind the cluster.

import type { Cell, NodeId, ReadableCell } from "../../lib/index.ts";
import { deriveFromMap } from "../../lib/map-index.ts";
import { memberStatus, type NodeReport, type Observations } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";

const indexOf = (report: NodeReport | undefined) => report?.logIndex ?? 0;

const highestIndex = deriveFromMap<NodeId, NodeReport, number>(0, (highest, changes, reports) =>
  changes.some(({ before, after }) => indexOf(after) < indexOf(before))
    ? Math.max(0, ...reports.values().map(indexOf))
    : Math.max(highest, ...changes.map(({ after }) => indexOf(after))),
);

/** Tracks the highest log index that any node reports. Returns a function that unsubscribes. */
export function trackLogHead(
  head: Cell<number>,
  observations: ReadableCell<Observations>,
): () => void {
  const update = () => head.set(highestIndex(observations.get().reports));
  update();
  return observations.subscribe(update);
}

/**
 * Returns a periodic check. On the leader, it is true if a live node has not acknowledged the
 * entries that were applied at the previous call. The leader then gossips its log index.
 */
export function createLagCheck({
  state,
  observations,
  isLeader,
}: Pick<NodeContext, "state" | "observations" | "isLeader">): () => boolean {
  let previousIndex = 0;
  return () => {
    const [expected, observed] = [previousIndex, observations.get()];
    previousIndex = state.get().index;
    const lags = (report: NodeReport) =>
      indexOf(report) < expected && memberStatus(observed, report.nodeId) === "alive";
    return isLeader.get() && observed.reports.values().some(lags);
  };
}
