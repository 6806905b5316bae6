// Stops containers of a sandboxed pod within one grace period.

import { withTimeout } from "../../lib/index.ts";
import type { TaskIncident } from "../incident.ts";
import type { NodeAction } from "../node-plan.ts";
import type { ContainerRuntime } from "../runtime/index.ts";
import { type ActionDependencies, findHookFailure, runAction } from "./run-action.ts";

/** A container gets this long after its signal, even if hooks have used up the grace period. */
const minGraceMs = 2_000;
/** Time allowed for the engine's own work, in addition to the grace period. */
export const stopSlackMs = 30_000;

type Dependencies = ActionDependencies & {
  readonly runtime: Pick<ContainerRuntime, "stop" | "remove">;
  readonly onIncident?: ((incident: TaskIncident) => void) | undefined;
};

type Stop = Extract<NodeAction, { readonly kind: "stop_in_order" }>;

/**
 * All stop hooks begin at once, and each container is signalled after its own. A sidecar also waits
 * for the containers that started after it.
 */
export async function stopInOrder(
  deps: Dependencies,
  { taskId, containers, graceMs, address, removals }: Stop,
  signal: AbortSignal,
): Promise<void> {
  const { runtime, clock, onIncident } = deps;
  const deadlineMs = clock.monotonic() + graceMs;
  const stop = async (
    { id, name, template }: Stop["containers"][number],
    later: Promise<void>[],
  ) => {
    const { lifecycle: { preStop, isSidecar } = {}, stopSignal } = template;
    if (preStop !== undefined && graceMs > 0) {
      const limits = { timeoutMs: graceMs, signal };
      const result = await runAction(deps, { id, name, address }, preStop, limits);
      const failure = result && findHookFailure("pre_stop", name, result);
      if (failure)
        onIncident?.({ taskId, reason: "HookFailed", message: failure.message, failure });
    }
    if (isSidecar) await Promise.all(later);
    const leftMs = Math.max(
      Math.min(minGraceMs, graceMs),
      Math.ceil(deadlineMs - clock.monotonic()),
    );
    await withTimeout(clock, { timeoutMs: leftMs + stopSlackMs, signal }, (signal) =>
      runtime.stop(id, { graceMs: leftMs, ...(stopSignal && { stopSignal }), signal }),
    );
  };
  const stops: Promise<void>[] = [];
  for (const each of containers.toReversed()) stops.push(stop(each, [...stops]));
  // If one fails, the others must end before the task's next action begins.
  await Promise.allSettled(stops);
  await Promise.all(stops);
  for (const id of removals) await runtime.remove(id, { onlyIfStopped: true, signal });
}
