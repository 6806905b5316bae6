// Lease-based fencing: stops a node's fenced tasks when it can no longer reach the quorum.

import {
  type Abortable,
  Cell,
  CodedError,
  deadline,
  filterChanges,
  type NodeId,
  type ReadableCell,
  startController,
  type TaskId,
  whenCell,
} from "../../lib/index.ts";
import { fenceMarginMs, leaseMs, stopTimeMs } from "../../model/spec/index.ts";
import { clusterVersionOf, storageMinVersion } from "../../model/state/fsm/cluster-version.ts";
import type { ClusterState, Task } from "../../model/state/index.ts";
import { tasksOnNode, templateOf } from "../../model/state/index.ts";
import { settleTimeoutMs } from "../consensus/settled.ts";
import type { NodeContext } from "../context.ts";
import type { WatchdogClient } from "./watchdog.ts";

type FenceWatchOptions = Pick<NodeContext, "self" | "state" | "clock" | "logger"> & {
  /** Resolves once this node has applied everything that was committed before the call. */
  readonly barrier: (options: Abortable) => Promise<unknown>;
  readonly watchdog: WatchdogClient;
  /** The monotonic time at which this daemon began to wait for a leader. Default: now. */
  readonly sinceMs?: number;
};

export type FenceWatch = AsyncDisposable & {
  /** Tasks of this node that must not run here now, because another node may run them. */
  readonly fencedOff: ReadableCell<ReadonlySet<TaskId>>;
  /**
   * Resolves when a container of the task may start: it is not fenced, or the watchdog holds its lease.
   * @throws CodedError `no_lease`
   */
  confirmLease(id: TaskId, options: Abortable): Promise<void>;
};

/** The lease renewal interval. */
const renewMs = 1_000;
const renewTimeoutMs = 2_000;
/**
 * How long a new daemon waits for its first lease. It must end before the agent falls back to the
 * last committed state, or the agent would start tasks without a lease.
 */
const firstLeaseTimeoutMs = settleTimeoutMs - 1_000;
const defaultGraceMs = 10_000;
/** The deadline of a forgotten task is enforced for as long as a start may be in flight. */
const retentionMs = 120_000;

/**
 * Renews the leases of this node's fenced tasks. A lease counts, in monotonic time, from the start
 * of the last successful barrier. A task is fenced off early enough to stop before its lease
 * expires. Stopping tasks get no renewal. The watchdog receives each deadline too, and enforces it
 * if this daemon does not.
 */
export function startFenceWatch(options: FenceWatchOptions): FenceWatch {
  const { self, state, barrier, watchdog, clock, logger } = options;
  const fencedOff = new Cell<ReadonlySet<TaskId>>(new Set());
  const renewedAtMs = new Map<TaskId, number>();
  const startedAtMs = options.sinceMs ?? clock.monotonic();
  const needsLease = () => fencedTasks(state.get(), self).some(({ id }) => !renewedAtMs.has(id));
  const deadlines = new Cell(watchdog.found);
  /** The deadlines that the watchdog has acknowledged. */
  const held = new Cell(watchdog.found);
  /** Until the first barrier succeeds, the state may be older than the previous daemon's. */
  let hasRenewed = false;
  // Below this cluster version, the node may roll back to a daemon that does not renew the
  // deadlines.
  const usesWatchdog = () => clusterVersionOf(state.get()) >= storageMinVersion;

  /** When the task must have stopped. Undefined if this daemon has not obtained a lease for it. */
  function killAtMs(task: Task): number | undefined {
    const service = state.get().services.get(task.service);
    const lease = service === undefined ? 0 : (leaseMs(service.spec) ?? 0);
    const renewedAt = renewedAtMs.get(task.id);
    return renewedAt === undefined ? undefined : renewedAt + lease - fenceMarginMs;
  }

  /** When the task must begin to stop. */
  function stopAtMs(task: Task): number {
    const atMs = killAtMs(task);
    if (atMs === undefined) return startedAtMs + firstLeaseTimeoutMs;
    const template = templateOf(state.get(), task);
    return atMs - (template === undefined ? defaultGraceMs : stopTimeMs(template));
  }

  function isObsolete(id: TaskId, atMs: number): boolean {
    const task = state.get().tasks.get(id);
    const service = task && state.get().services.get(task.service);
    if (service === undefined) return clock.monotonic() > atMs + retentionMs;
    return leaseMs(service.spec) === undefined;
  }

  function updateDeadlines(): void {
    const next = new Map([...deadlines.get()].filter(([id, atMs]) => !isObsolete(id, atMs)));
    for (const task of fencedTasks(state.get(), self)) {
      const atMs = killAtMs(task);
      if (atMs !== undefined) next.set(task.id, atMs);
    }
    deadlines.set(next);
  }

  async function confirmLease(id: TaskId, { signal }: Abortable): Promise<void> {
    for (;;) {
      const task = fencedTasks(state.get(), self).find((each) => each.id === id);
      if (task === undefined) return;
      // Do not use `fencedOff`, which is stale in a daemon that has just resumed.
      if (!renewedAtMs.has(id) || stopAtMs(task) <= clock.monotonic()) {
        throw new CodedError(
          "no_lease",
          `The fenced task ${id} has no valid lease. Its start is retried once this node reaches the quorum.`,
        );
      }
      const known = held.get();
      if (!usesWatchdog() || (known.get(id) ?? -Infinity) > clock.monotonic()) return;
      await whenCell(held, (next) => next !== known, { signal });
    }
  }

  /** Updates `fencedOff`, and returns the time of the next check. */
  function updateFencedOff(): number {
    const now = clock.monotonic();
    const tasks = fencedTasks(state.get(), self);
    const expired = tasks.filter((task) => stopAtMs(task) <= now).map(({ id }) => id);
    const next = new Set(expired);
    if (next.symmetricDifference(fencedOff.get()).size > 0) {
      const newlyExpired = expired.filter((id) => renewedAtMs.has(id) && !fencedOff.get().has(id));
      if (newlyExpired.length > 0)
        logger.warn(
          { tasks: newlyExpired },
          "lease not renewed, stopping fenced tasks; check this node's connection to the voters",
        );
      fencedOff.set(next);
    }
    const later = tasks.map(stopAtMs).filter((atMs) => atMs > now);
    return Math.min(now + renewTimeoutMs, ...later);
  }

  async function renewLeases(untilMs: number, signal: AbortSignal): Promise<void> {
    const before = clock.monotonic();
    using limit = deadline(clock, { timeoutMs: Math.max(1, untilMs - before), signal });
    try {
      await barrier({ signal: limit.signal });
      hasRenewed = true;
      for (const task of fencedTasks(state.get(), self)) {
        if (task.desired === "running") renewedAtMs.set(task.id, before);
      }
    } catch {
      // The leases are not renewed, and keep running out.
    }
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    const known = new Set(fencedTasks(state.get(), self).map(({ id }) => id));
    for (const id of renewedAtMs.keys()) if (!known.has(id)) renewedAtMs.delete(id);
    if (known.size > 0 || deadlines.get().size > 0) {
      await renewLeases(updateFencedOff(), signal);
      if (hasRenewed && usesWatchdog()) updateDeadlines();
      controller.wakeAfter(Math.min(renewMs, updateFencedOff() - clock.monotonic()));
    } else if (fencedOff.get().size > 0) {
      fencedOff.set(new Set());
    }
  }

  // The agent must see expired leases from its very first pass.
  updateFencedOff();
  const controller = startController({
    watch: [filterChanges([state], needsLease)],
    reconcile,
    resyncMs: idleMs,
    retryMaxMs: renewMs,
    failureMessage: "fencing failed; will retry",
    failureLevel: "error",
    clock,
    logger,
  });
  // A separate loop, so that a slow watchdog never delays a graceful stop.
  const sender = startController({
    watch: [deadlines],
    reconcile: async (pass) => {
      const next = deadlines.get();
      if (next === held.get()) return;
      await watchdog.hold(next, pass);
      held.set(next);
    },
    retryMaxMs: 5_000,
    failureMessage: "the fence watchdog could not be updated; will retry",
    failureLevel: "error",
    clock,
    logger,
  });
  return {
    fencedOff,
    confirmLease,
    [Symbol.asyncDispose]: async () => {
      await Promise.all([controller, sender].map((each) => each[Symbol.asyncDispose]()));
    },
  };
}

const idleMs = 60_000;

/** Lists this node's tasks that need a lease, including those that are stopping. */
function fencedTasks({ tasks, services }: ClusterState, self: NodeId): readonly Task[] {
  return tasksOnNode({ tasks }, self).filter((task) => {
    const service = services.get(task.service);
    return service !== undefined && leaseMs(service.spec) !== undefined;
  });
}
