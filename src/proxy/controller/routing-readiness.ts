// Decides when a daemon that has just started knows enough to replace its proxy's route table.

import { withQuietChanges } from "../../lib/cell.ts";
import { Cell, type Clock, type NodeId, type ReadableCell } from "../../lib/index.ts";
import type { ClusterState, Observations } from "../../model/state/index.ts";
import { isDownStatus } from "../../model/state/observations.ts";

/** An unresponsive member must not block routing on this node. */
const maxWaitMs = 3_000;

/**
 * Becomes true once the local agent and every other member have reported, or after a short
 * timeout. A proxy that outlived the previous daemon keeps its table until then, and also while
 * that table is newer than this node's committed state.
 */
export function watchRoutingReadiness(options: {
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
  const ready = new Cell(false);
  let hasTimedOut = false;
  const check = () => {
    if (ready.get()) return;
    const isUpToDate = isSettled.get() || (hasTimedOut && state.get().index >= tableIndex);
    if (isUpToDate && (hasTimedOut || haveAllReported(self, state.get(), observations.get())))
      ready.set(true);
  };
  const stops = [withQuietChanges(state), observations, isSettled].map((cell) =>
    cell.subscribe(check),
  );
  clock.sleep(maxWaitMs, { signal }).then(
    () => {
      hasTimedOut = true;
      check();
    },
    () => undefined,
  );
  check();
  return {
    get: () => ready.get(),
    subscribe: (listener) => ready.subscribe(listener),
    [Symbol.dispose]: () => {
      for (const stop of stops) stop();
    },
  };
}

function haveAllReported(
  self: NodeId,
  state: ClusterState,
  { members, reports }: Observations,
): boolean {
  for (const node of state.nodes.keys()) {
    const status = members.get(node)?.status;
    if (!isDownStatus(status) && !reports.has(node)) return false;
  }
  // A container with a health check counts as starting until this daemon has probed it once.
  const own = reports.get(self)?.tasks.filter(({ health }) => health !== "starting");
  const reported = new Set(own?.map(({ taskId }) => taskId));
  for (const task of state.tasks.values()) {
    if (task.nodeId === self && task.desired === "running" && !reported.has(task.id)) return false;
  }
  return reports.has(self);
}
