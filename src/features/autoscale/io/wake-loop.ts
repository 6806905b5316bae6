import {
  type Abortable,
  onAbort,
  type ServiceKey,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import {
  type ClusterState,
  isScaledToZero,
  nodeName,
  scalingVersion,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";

type WakeLoopOptions = Pick<NodeContext, "self" | "state" | "submit" | "clock" | "logger"> & {
  readonly proxy: Pick<ProxyClient, "pollHeldServices">;
};

/**
 * Wakes a service from zero replicas as soon as this node's proxy holds traffic for it, without
 * waiting for the leader's next poll.
 */
export function startWakeLoop(options: WakeLoopOptions): AsyncDisposable {
  const { self, state, proxy, submit, clock, logger } = options;
  const sleeping = selectChanges(state, listSleepingServices);

  /** If several nodes wake a service at once, all but one are rejected as stale. */
  async function wake(key: ServiceKey, signal: AbortSignal): Promise<void> {
    const service = state.get().services.get(key);
    if (service === undefined || !isScaledToZero(service)) return;
    const reason = `Woken by a request on ${nodeName(state.get(), self)}.`;
    const basedOn = scalingVersion(service);
    const outcome = await submit(
      { kind: "autoscale_service", service: key, basedOn, replicas: 1, reason },
      { signal },
    );
    if (outcome.kind === "rejected" && outcome.code !== "stale") throw new Error(outcome.message);
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    const asleep = listSleepingServices(state.get());
    if (asleep.length === 0) return;
    // The request is a long poll, which is out of date once the set of sleeping services changes.
    const outdated = new AbortController();
    using subscriptions = new DisposableStack();
    subscriptions.defer(sleeping.subscribe(() => outdated.abort()));
    subscriptions.use(onAbort(signal, () => outdated.abort()));
    const requested = await proxy
      .pollHeldServices(asleep, { signal: outdated.signal })
      .catch((error: unknown) => {
        if (outdated.signal.aborted) return [];
        throw error;
      });
    await Promise.all(requested.map((key) => wake(key, signal)));
    controller.wake();
  }

  const controller = startController({
    watch: [sleeping],
    reconcile,
    resyncMs: 3_600_000,
    retryMaxMs: 2_000,
    failureMessage: "failed to wake services",
    clock,
    logger,
  });
  return controller;
}

function listSleepingServices({ services }: ClusterState): readonly ServiceKey[] {
  const keys: ServiceKey[] = [];
  for (const [key, service] of services) if (isScaledToZero(service)) keys.push(key);
  return keys;
}
