// Runs the action of a probe or hook against a container.

import { type Clock, codeOf, messageOf, withTimeout } from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { ActionSpec } from "../../model/spec/pods/lifecycle-spec.ts";
import type { HealthProbeResult, Probes } from "../health/health.ts";
import { ignorePausedFailure, toCommandResult, toFailedProbe } from "../health/health-monitor.ts";
import type { ContainerRuntime } from "../runtime/index.ts";

export type ActionDependencies = {
  readonly runtime: Pick<ContainerRuntime, "exec" | "pauses">;
  readonly probes: Probes;
  readonly clock: Clock;
};

export type ActionTarget = {
  readonly id: string;
  readonly name: string;
  /** Where the node reaches the pod. Undefined if its sandbox does not run. */
  readonly address: string | undefined;
  /** The address by which the pod knows itself, for the Host header. */
  readonly podAddress?: string | undefined;
  readonly followsRedirects?: boolean | undefined;
};

type Limits = { readonly timeoutMs: number; readonly signal: AbortSignal };

/** Returns undefined if the engine is unreachable, or a pause has interfered. Rejects only when aborted. */
export async function runAction(
  deps: ActionDependencies,
  target: ActionTarget,
  action: ActionSpec,
  limits: Limits,
): Promise<HealthProbeResult | undefined> {
  const result = await ignorePausedFailure(deps, () =>
    withTimeout(deps.clock, limits, (signal) => perform(deps, target, action, signal)).catch(
      (error: unknown) =>
        codeOf(error) === "engine_unreachable" ? undefined : toFailedProbe(messageOf(error)),
    ),
  );
  limits.signal.throwIfAborted();
  return result;
}

async function perform(
  { runtime, probes, clock }: ActionDependencies,
  target: ActionTarget,
  action: ActionSpec,
  signal: AbortSignal,
): Promise<HealthProbeResult> {
  if (action.kind === "command")
    return toCommandResult(await runtime.exec(target.id, action.argv, { signal }));
  if (action.kind === "sleep") {
    await clock.sleep(action.durationMs, { signal });
    return { kind: "passed" };
  }
  const { address = target.address, port } = action;
  if (address === undefined) return toFailedProbe("The pod has no network.");
  switch (action.kind) {
    case "tcp":
      return await probes.tcp({ address, port }, { signal });
    case "http": {
      const host = `${action.address ?? target.podAddress ?? address}:${port}`;
      const { followsRedirects = false } = target;
      return await probes.http({ ...action, address, host, followsRedirects }, { signal });
    }
    case "grpc":
      return (
        (await probes.grpc?.({ ...action, address }, { signal })) ??
        toFailedProbe("This node cannot run gRPC probes.")
      );
  }
}

/** Returns undefined if the hook succeeded. An HTTP hook only has to be delivered. */
export function findHookFailure(
  hook: "post_start" | "pre_stop",
  container: string,
  result: HealthProbeResult,
): TaskFailure | undefined {
  if (result.kind === "passed" || result.details?.httpStatus !== undefined) return undefined;
  const { message: summary, details, output } = result;
  return {
    reason: "hook_failed",
    message: `The ${hook === "pre_stop" ? "preStop" : "postStart"} hook of container ${container} failed: ${summary}`,
    details: { ...details, container, hook, hookNumber: 1, summary },
    ...(output && { output }),
  };
}
