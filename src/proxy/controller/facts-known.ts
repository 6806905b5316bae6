// Decides when a daemon that has just started knows enough to replace its proxy's route table.

import { Cell, type Clock, type NodeId, type ReadableCell } from "../../lib/index.ts";
import type { ClusterState, Observations } from "../../model/state/index.ts";

/** An unresponsive member must not block routing on this node. */
const atMostMs = 3_000;

/**
 * Becomes true once the local agent and every other member have reported, or after {@link
 * maxWaitMs}. A proxy that outlived the previous daemon keeps its table until then, and also while
 * that table is newer than this node's committed state.
 */
export function watchFactsKnown(options: {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly isSettled: ReadableCell<boolean>;
  /** Index of the cluster state that the proxy's current table was planned from. */
  readonly tableIndex: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}): ReadableCell<boolean> & Disposable {
  const { self, state, observations, isSettled, tableIndex, clock, signal } = options;
  const known = new Cell(false);
  let isLate = false;
  const look = () => {
    if (known.get()) return;
    const isUpToDate = isSettled.get() || (isLate && state.get().index >= tableIndex);
    if (isUpToDate && (isLate || areKnown(self, state.get(), observations.get()))) known.set(true);
  };
  const stops = [state, observations, isSettled].map((cell) => cell.subscribe(look));
  clock.sleep(atMostMs, { signal }).then(
    () => {
      isLate = true;
      look();
    },
    () => undefined,
  );
  look();
  return {
    get: () => known.get(),
    subscribe: (listener) => known.subscribe(listener),
    [Symbol.dispose]: () => {
      for (const stop of stops) stop();
    },
  };
}

function areKnown(self: NodeId, state: ClusterState, { members, reports }: Observations): boolean {
  for (const node of state.nodes.keys()) {
    const status = members.get(node)?.status;
    if (status !== "failed" && status !== "left" && !reports.has(node)) return false;
  }
  // A container with a health check counts as starting until this daemon has probed it once.
  const own = reports.get(self)?.tasks.filter(({ health }) => health !== "starting");
  const said = new Set(own?.map(({ taskId }) => taskId));
  for (const task of state.tasks.values()) {
    if (task.nodeId === self && task.desired === "running" && !said.has(task.id)) return false;
  }
  return reports.has(self);
}
