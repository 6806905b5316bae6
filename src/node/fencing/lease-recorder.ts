// Records the leases that this node's running tasks gain or lose, as after an upgrade, a deploy
// that replaces no container, or the arrival of a third node.

import {
  type Abortable,
  CodedError,
  filterChanges,
  type ReadableCell,
  startController,
} from "../../lib/index.ts";
import { type Task, tasksOnNode } from "../../model/state/index.ts";
import { hasOutdatedLease, storageLeaseOf } from "../../model/state/task-lease.ts";
import type { NodeContext } from "../context.ts";
import type { Deadlines } from "./watchdog.ts";

type Options = Pick<NodeContext, "self" | "state" | "submit" | "clock" | "logger"> & {
  /** The deadlines that the watchdog has acknowledged. */
  readonly held: ReadableCell<Deadlines>;
  readonly isEnforced: (task: Task, leaseMs: number) => boolean;
};

/** The leader relies on a recorded lease, so one is recorded only once the watchdog enforces it. */
export function startLeaseRecorder(options: Options): AsyncDisposable {
  const { self, state, submit, held, isEnforced, clock, logger } = options;
  const listOutdated = () =>
    tasksOnNode(state.get(), self).filter((task) => hasOutdatedLease(state.get(), task));

  async function reconcile(pass: Abortable): Promise<void> {
    for (const task of listOutdated()) {
      const leaseMs = storageLeaseOf(state.get(), task);
      if (leaseMs !== undefined && !isEnforced(task, leaseMs)) continue;
      const command = { kind: "record_lease", taskId: task.id } as const;
      const outcome = await submit(leaseMs ? { ...command, leaseMs } : command, pass);
      if (outcome.kind === "rejected") throw new CodedError(outcome.code, outcome.message);
    }
  }

  return startController({
    watch: [filterChanges([state, held], () => listOutdated().length > 0)],
    reconcile,
    retryMaxMs: 5_000,
    failureMessage: "recording a task's lease failed; will retry",
    failureLevel: "debug",
    clock,
    logger,
  });
}
