import {
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  type ReadableCell,
  runReconcileLoop,
  type ServiceKey,
  Wakeup,
} from "../../../lib/index.ts";
import {
  type ClusterState,
  isAsleep,
  nodeName,
  sameValue,
  scalingVersion,
} from "../../../model/state/index.ts";
import type { Submit } from "../../../node/context.ts";
import type { ProxyClient } from "../../../proxy/io/control/proxy-client.ts";

type WakeLoopOptions = {
  readonly self: NodeId;
  readonly state: ReadableCell<ClusterState>;
  readonly proxy: Pick<ProxyClient, "wanted">;
  readonly submit: Submit;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Wakes a service as soon as this node's proxy holds something for it: no round is waited for. */
export function startWakeLoop(options: WakeLoopOptions): AsyncDisposable {
  const { self, state, proxy, submit, clock, logger } = options;
  const wakeup = new Wakeup();
  const stopping = new AbortController();
  let asleep = sleepersOf(state.get());
  /** Aborts when others sleep than the proxy was asked about. */
  let outdated = new AbortController();
  const undo = state.subscribe(() => {
    const now = sleepersOf(state.get());
    if (sameValue(now, asleep)) return;
    asleep = now;
    outdated.abort();
    wakeup.wake();
  });

  /** Of several nodes that do so at once, all but one are rejected as stale. */
  async function wake(key: ServiceKey, signal: AbortSignal): Promise<void> {
    const service = state.get().services.get(key);
    if (service === undefined || !isAsleep(service)) return;
    const reason = `Somebody asked for it on ${nodeName(state.get(), self)}.`;
    const basedOn = scalingVersion(service);
    const outcome = await submit(
      { kind: "autoscale_service", service: key, basedOn, replicas: 1, reason },
      { signal },
    );
    if (outcome.kind === "rejected" && outcome.code !== "stale") throw new Error(outcome.message);
  }

  async function reconcile({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    if (asleep.length === 0) return;
    outdated = new AbortController();
    const wanted = await proxy
      .wanted(asleep, { signal: outdated.signal })
      .catch((error: unknown) => {
        if (outdated.signal.aborted) return [];
        throw error;
      });
    await Promise.all(wanted.map((key) => wake(key, signal)));
    wakeup.wake();
  }

  const done = runReconcileLoop(
    wakeup,
    {
      reconcile,
      onError: (error, retryInMs) =>
        logger.warn({ error: messageOf(error), retryInMs }, "services cannot be woken"),
      clock,
      resyncMs: 3_600_000,
      retryMaxMs: 2_000,
    },
    stopping.signal,
  );
  return {
    [Symbol.asyncDispose]: async () => {
      undo();
      stopping.abort();
      outdated.abort();
      await done;
    },
  };
}

function sleepersOf({ services }: ClusterState): readonly ServiceKey[] {
  const keys: ServiceKey[] = [];
  for (const [key, service] of services) if (isAsleep(service)) keys.push(key);
  return keys;
}
