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
import { type ClusterNode, type ClusterState, sameValue } from "../../model/state/index.ts";
import {
  findActiveAddress,
  hostOf,
  listAddressCandidates,
  type PublicAddress,
} from "../../model/state/network/address-holders.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";
import type { NodeContext } from "../../node/context.ts";
import type { Readiness } from "../../proxy/readiness.ts";

const probeIntervalMs = 1_000;
/** The consecutive results that change a node's readiness. A proxy restarts in less time. */
const probesToChange = 3;
const maxErrorLength = 500;

export type ProbeNode = (
  node: ClusterNode,
  options: Abortable,
) => Promise<Readiness | "unreachable">;

type Deps = Pick<NodeContext, "state" | "submit" | "clock" | "logger"> & {
  readonly probe: ProbeNode;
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
  let history = new Map<NodeId, readonly boolean[]>();
  const probeNode = async (node: ClusterNode, options: Abortable) => {
    const results = [...(history.get(node.id) ?? []), (await probe(node, options)) === "ready"];
    return [node.id, results.slice(-probesToChange)] as const;
  };
  return startController({
    reconcile: async (options) => {
      const candidates = listAddressCandidates(state.get());
      history = new Map(await Promise.all(candidates.map((node) => probeNode(node, options))));
      // A new leader starts from the last call, and makes none before it has checked those nodes.
      const isFirst = ready.get() === undefined;
      if (isFirst && history.values().some(isUndecided)) return;
      const before: readonly string[] =
        ready.get() ?? findActiveAddress(state.get())?.status?.nodes.map(({ id }) => id) ?? [];
      const next = [...history].flatMap(([id, results]) => {
        const isReady = before.includes(id) ? results.includes(true) : !results.includes(false);
        return isReady ? id : [];
      });
      if (!sameValue(next, ready.get())) ready.set(next);
    },
    resyncMs: probeIntervalMs,
    retryMaxMs: probeIntervalMs,
    failureMessage: "cannot check the readiness of nodes; will retry",
    clock,
    logger,
  });
}

function isUndecided(results: readonly boolean[]): boolean {
  return results.length < probesToChange && !results.includes(true);
}

/** Returns undefined if no node is ready: stale targets may recover, but an empty set cannot. */
function planCall(state: ClusterState, record: PublicAddress, ready: readonly NodeId[]) {
  const nodes = listAddressCandidates(state)
    .filter((node) => ready.includes(node.id) && isInService(node))
    .map((node) => ({ id: node.id, name: node.name, address: hostOf(node), labels: node.labels }));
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
