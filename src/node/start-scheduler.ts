// Runs the scheduler while this node is the leader, and publishes its pending reasons.

import { Cell, type ReadableCell, type ServiceKey } from "../lib/index.ts";
import type { PendingReason } from "../model/reasons/schemas.ts";
import { type Explanations, startSchedulerLoop } from "../scheduler/index.ts";
import type { NodeContext } from "./context.ts";

export type Scheduling = {
  readonly explanations: ReadableCell<Explanations>;
  /** Why services have pending replicas. Empty unless this node leads. */
  readonly pending: ReadableCell<ReadonlyMap<ServiceKey, readonly PendingReason[]>>;
};

export async function startScheduler(context: NodeContext): Promise<Scheduling> {
  const { isLeader, state, observations, raft, clock, random, logger, resources } = context;
  const { explanations } = resources.use(
    await startSchedulerLoop({
      isLeader,
      state,
      observations,
      submit: async (command, options) => {
        const outcome = await context.submit(command, options);
        raft.announce();
        return outcome;
      },
      clock,
      expiryClock: context.expiryClock,
      random,
      logger: logger.child({ part: "scheduler" }),
    }),
  );
  const pending = new Cell(toPendingReasons(explanations.get()));
  resources.defer(explanations.subscribe(() => pending.set(toPendingReasons(explanations.get()))));
  return { explanations, pending };
}

/** Omits replicas that only wait for another task to stop. */
export function toPendingReasons(
  explanations: Explanations,
): Map<ServiceKey, readonly PendingReason[]> {
  const reasons = new Map<ServiceKey, readonly PendingReason[]>();
  for (const [key, pending] of explanations) {
    const stuck = pending.filter(({ cause }) => cause !== "waiting_for_stop");
    if (stuck.length > 0) {
      reasons.set(
        key,
        stuck.map(({ reason, message, details }) => ({ reason, message, details })),
      );
    }
  }
  return reasons;
}
