import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  type NodeId,
  type ReadableCell,
  startController,
  type TaskId,
} from "../../lib/index.ts";
import type { ClusterState, Observations, Task } from "../../model/state/index.ts";
import { isStillUsed, type ReadCallers } from "./open-calls.ts";

type DrainWatchOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  /** How many requests are under way at each of these tasks on this node. */
  readonly inUse: (
    tasks: readonly TaskId[],
    options: Abortable,
  ) => Promise<ReadonlyMap<TaskId, number>>;
  /** Absent where all traffic passes the proxy. */
  readonly readCallers?: ReadCallers;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type DrainWatch = AsyncDisposable & {
  /** Tasks of this node that should stop and that no request can reach any more. */
  readonly drained: ReadableCell<ReadonlySet<TaskId>>;
};

/** How often the proxy is asked while something drains. */
const pollMs = 100;
const idleMs = 60_000;

/**
 * Says when a task may be stopped without dropping a request: every live node's proxy has
 * confirmed routes without it, and the requests that were under way have ended.
 */
export function startDrainWatch(options: DrainWatchOptions): DrainWatch {
  const { self, state, observations, inUse, readCallers, clock, logger } = options;
  const drained = new Cell<ReadonlySet<TaskId>>(new Set());
  /** Since when nothing new reaches a task, monotonic, ms. */
  let sinceMs: ReadonlyMap<TaskId, number> = new Map();

  async function unusedOf(tasks: readonly Task[], signal: AbortSignal): Promise<Set<TaskId>> {
    const now = clock.monotonic();
    sinceMs = new Map(tasks.map(({ id }) => [id, sinceMs.get(id) ?? now]));
    const unused = new Set<TaskId>();
    if (tasks.length === 0) return unused;
    const counts = await inUse([...sinceMs.keys()], { signal });
    const facts = { state: state.get(), observations: observations.get() };
    for (const task of tasks) {
      const waitedMs = now - (sinceMs.get(task.id) ?? now);
      const use = { proxied: counts.get(task.id) ?? 0, waitedMs, readCallers };
      if (!(await isStillUsed(task, facts, use))) unused.add(task.id);
    }
    return unused;
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    for (;;) {
      const draining = [...state.get().tasks.values()].filter(
        (task) => task.nodeId === self && task.desired === "stopped",
      );
      const unreachable = draining.filter((task) => isConfirmed(task, observations.get()));
      const next = await unusedOf(unreachable, signal);
      if (next.symmetricDifference(drained.get()).size > 0) drained.set(next);
      if (draining.length === next.size) return;
      await clock.sleep(pollMs, { signal });
    }
  }

  const controller = startController({
    watch: [state, observations],
    reconcile,
    resyncMs: idleMs,
    retryMaxMs: 1_000,
    failureMessage: "requests under way not known",
    clock,
    logger,
  });
  return {
    drained,
    [Symbol.asyncDispose]: () => controller[Symbol.asyncDispose](),
  };
}

/**
 * Whether every node that may still send traffic has confirmed routes without the task. The
 * proxy of one whose daemon is down cannot; where it asks for the task it gets another one.
 */
function isConfirmed(task: Task, { members, reports }: Observations): boolean {
  const stoppedAt = task.stoppedAtIndex ?? 0;
  for (const [node, { status }] of members) {
    if (status !== "alive") continue;
    if ((reports.get(node)?.routesIndex ?? 0) < stoppedAt) return false;
  }
  return true;
}
