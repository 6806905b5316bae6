// On the leader: checks the readiness of the candidates, and tells the hook whenever it changes.

import {
  type Abortable,
  Cell,
  messageOf,
  type NodeId,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import type { AddressHookCall } from "../../model/state/automation/public-address.ts";
import { toUpdateCommand } from "../../model/state/automation/records.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import {
  findActiveAddress,
  hostOf,
  listAddressCandidates,
  type PublicAddress,
} from "../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../node/context.ts";
import {
  type ProbeProxy,
  probeIntervalMs,
  probeProxies,
  ReadinessTracker,
  selectServingNodes,
} from "../../proxy/readiness-tracker.ts";

const maxErrorLength = 500;

type Deps = Pick<NodeContext, "state" | "submit" | "clock" | "logger"> & {
  readonly probe: ProbeProxy;
  readonly callHook: (
    record: PublicAddress,
    message: object,
    options: Abortable,
  ) => Promise<unknown>;
};

export function startAddressHook(deps: Deps): AsyncDisposable {
  const { state, clock, logger } = deps;
  const ready = new Cell<readonly NodeId[] | undefined>(undefined);
  const resources = new AsyncDisposableStack();
  resources.use(startProbing(deps, ready));
  const delivery = resources.use(
    startController({
      watch: [
        ready,
        selectChanges(state, (current) => [current.nodes, findActiveAddress(current)]),
      ],
      reconcile: (options) => deliver(deps, ready.get() ?? [], options),
      retryMaxMs: 30_000,
      failureMessage: "the address hook failed; will retry",
      clock,
      logger,
    }),
  );
  // Other nodes or another hook may succeed where the last call has failed.
  const settings = selectChanges(state, (current) => [findActiveAddress(current)?.generation]);
  for (const source of [ready, settings])
    resources.defer(source.subscribe(() => delivery.retryNow()));
  return resources;
}

function startProbing(deps: Deps, ready: Cell<readonly NodeId[] | undefined>): AsyncDisposable {
  const { state, probe, clock, logger } = deps;
  // A new leader starts from the last call, and makes none before it has checked those nodes.
  const lastCall = findActiveAddress(state.get())?.status;
  const tracker = new ReadinessTracker(lastCall?.nodes.map(({ id }) => id));
  return startController({
    reconcile: async (options) => {
      const candidates = listAddressCandidates(state.get());
      const next = tracker.record(await probeProxies(candidates, probe, options));
      if (!sameValue(next, ready.get())) ready.set(next);
    },
    resyncMs: probeIntervalMs,
    retryMaxMs: probeIntervalMs,
    failureMessage: "cannot check the readiness of nodes; will retry",
    clock,
    logger,
  });
}

/** Returns undefined if no node is ready: stale targets may recover, but an empty set cannot. */
function planCall(state: ClusterState, record: PublicAddress, ready: readonly NodeId[]) {
  const nodes = selectServingNodes(listAddressCandidates(state), ready).map((node) => ({
    id: node.id,
    name: node.name,
    address: hostOf(node),
    labels: node.labels,
  }));
  const preferred = nodes.find(({ id }) => id === record.status?.preferred.id) ?? nodes[0];
  return preferred && { generation: record.generation, nodes, preferred };
}

async function deliver(deps: Deps, ready: readonly NodeId[], options: Abortable): Promise<void> {
  const state = deps.state.get();
  const record = findActiveAddress(state);
  const call = record?.spec.hook && planCall(state, record, ready);
  if (!(record && call) || sameValue(record.status, { ...call, isDelivered: true })) return;
  const { status, generation, spec } = record;
  const lastError = status?.generation === generation ? status.error : undefined;
  const pending = { ...call, isDelivered: false, ...(lastError && { error: lastError }) };
  // Committing before every call also keeps a deposed leader from making one.
  const recorded = await writeStatus(deps, record, pending, options);
  const { nodes, preferred } = call;
  const message = { version: 1, event: "ready-nodes", clusterId: state.clusterId };
  try {
    const address = spec.address ?? null;
    await deps.callHook(record, { ...message, address, preferred, nodes }, options);
  } catch (cause) {
    options.signal.throwIfAborted();
    const error = messageOf(cause).slice(0, maxErrorLength);
    if (error !== lastError) await writeStatus(deps, recorded, { ...pending, error }, options);
    throw cause;
  }
  await writeStatus(deps, recorded, { ...call, isDelivered: true }, options);
  deps.logger.info({ preferred: preferred.name, ready: nodes.length }, "called the address hook");
}

async function writeStatus(
  { submit }: Deps,
  record: PublicAddress,
  status: AddressHookCall,
  options: Abortable,
): Promise<PublicAddress> {
  const outcome = await submit(toUpdateCommand(record, { status }), options);
  if (outcome.kind !== "accepted") throw new Error(outcome.message);
  return { ...record, status, version: outcome.index };
}
