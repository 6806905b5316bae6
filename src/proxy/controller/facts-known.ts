import { Cell, type Clock, type NodeId, type ReadableCell } from "../../lib/index.ts";
import type { ClusterState, Observations } from "../../model/state/index.ts";

/** A member that never answers must not keep this node from routing. */
const atMostMs = 3_000;

/**
 * Becomes true once this node has heard from its own agent and from every other member, or
 * after {@link atMostMs}. A proxy that outlived the last daemon goes on with its table until
 * then, and also while that was made from more than this node knows to be agreed.
 */
export function watchFactsKnown(options: {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly isSettled: ReadableCell<boolean>;
  /** Index of the agreed state from which the proxy's present table was made. */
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
  // A container that is checked counts as starting until this daemon has asked it once.
  const own = reports.get(self)?.tasks.filter(({ health }) => health !== "starting");
  const said = new Set(own?.map(({ taskId }) => taskId));
  for (const task of state.tasks.values()) {
    if (task.nodeId === self && task.desired === "running" && !said.has(task.id)) return false;
  }
  return reports.has(self);
}
