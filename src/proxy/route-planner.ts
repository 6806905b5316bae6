// Keeps a node's route table up to date by replanning only the services whose inputs changed.

import type { NodeId, ServiceKey } from "../lib/index.ts";
import { countIndex, groupIndex } from "../lib/map-index.ts";
import { diffMaps, editMap } from "../lib/persistent-map.ts";
import { compareText, routeToNode, sameValue, tasksOf, tasksOnNode } from "../model/state/index.ts";
import {
  findActiveAddress,
  listAddressCandidates,
} from "../model/state/network/address-holders.ts";
import { splitAddress } from "../model/state/node-routes.ts";
import { webhookBackend } from "../model/state/routes/webhook-rules.ts";
import {
  type DiscoveryService,
  planDiscoverySettings,
  planStartupIsolation,
} from "./discovery/index.ts";
import { withAuthenticators } from "./plan-authenticators.ts";
import { findHttpsPortHolder } from "./plan-https.ts";
import { planOwner } from "./plan-owner.ts";
import { planPrivateHostPorts } from "./plan-private-ports.ts";
import {
  mergeHostRoutes,
  planHostModeHttpPorts,
  planLocalEndpoints,
  planNodeStatus,
  type RoutingInputs,
  type ServicePlan,
} from "./plan-routes.ts";
import { planWebhooks } from "./plan-webhooks.ts";
import type { ProxyAddress, UnreadyReason } from "./readiness.ts";
import { findChanges } from "./route-changes.ts";
import { hostRouteName } from "./route-names.ts";
import type { RoutePlan } from "./route-table.ts";
import {
  emptyTable,
  flattenTable,
  formatPortKey,
  type IndexedTable,
  type PortRoute,
  replaceEntries,
  sections,
  type TableHead,
  updateEntries,
} from "./table/indexed-table.ts";

/** A route table, with what the next pass needs to update it. */
type PlannedRoutes = {
  /** Keeps its identity, and its `stateIndex`, until a route changes. */
  readonly table: IndexedTable;
  readonly inputs: RoutingInputs | undefined;
  readonly plans: ReadonlyMap<ServiceKey, ServicePlan>;
  readonly hostModePorts: ReadonlyMap<string, PortRoute>;
  readonly nodeStatus: ReturnType<typeof planNodeStatus>;
};

export const nothingPlanned: PlannedRoutes = {
  table: emptyTable,
  inputs: undefined,
  plans: new Map(),
  hostModePorts: new Map(),
  nodeStatus: { silentNodes: [] },
};

/** Services and tasks that are planned without a pause. */
const sliceWeight = 500;

const byKey = (a: ServicePlan, b: ServicePlan) => compareText(a.key, b.key);
const plansByPort = groupIndex((plan: ServicePlan) => plan.ports.map(formatPortKey), byKey);
const plansByHostRoute = groupIndex(
  (plan: ServicePlan) => plan.hostRoutes.map(hostRouteName),
  byKey,
);
const taskCountsByNode = countIndex(({ tasks }: DiscoveryService) =>
  tasks.map(({ nodeId }) => nodeId),
);

/** Splits services into groups that each take a few milliseconds to plan. */
export function* sliceServices(
  { state }: RoutingInputs,
  keys: Iterable<ServiceKey>,
): Generator<readonly ServiceKey[]> {
  let slice: ServiceKey[] = [];
  let weight = 0;
  for (const key of keys) {
    if (weight >= sliceWeight) {
      yield slice;
      [slice, weight] = [[], 0];
    }
    slice.push(key);
    weight += 1 + tasksOf(state, key).length;
  }
  yield slice;
}

/**
 * Replans the services that the new inputs affect, and those in `resync`. Yields between slices,
 * so that the caller can let other work run.
 */
export function* replanRoutes(
  before: PlannedRoutes,
  inputs: RoutingInputs,
  resync?: readonly ServiceKey[],
): Generator<undefined, PlannedRoutes> {
  const changed = findChanges(before.inputs, inputs);
  const draft = editMap(before.plans);
  const slices = [...sliceServices(inputs, changed.services.union(new Set(resync)))];
  for (const slice of slices) {
    for (const key of slice) {
      const plan = planKey(inputs, key);
      if (plan === undefined) draft.delete(key);
      else if (!sameValue(plan, draft.get(key))) draft.set(key, plan);
    }
    if (slices.length > 1) yield;
  }
  const nodes = resync ? changed.nodes.union(inputs.state.nodes) : changed.nodes;
  const next = {
    inputs,
    plans: draft.finish(),
    hostModePorts: replaceEntries(
      before.hostModePorts,
      planHostModeHttpPorts(inputs).map((port) => [formatPortKey(port), port]),
    ),
    nodeStatus: nodes.size > 0 ? planNodeStatus(inputs) : before.nodeStatus,
  };
  const table = assembleTable(before, next, nodes);
  const isSame = before.inputs !== undefined && haveSameRoutes(before.table, table);
  return { ...next, table: isSame ? before.table : table };
}

function planKey(inputs: RoutingInputs, key: ServiceKey): ServicePlan | undefined {
  if (key === webhookBackend) return planWebhooks(inputs);
  const plan = planOwner(inputs, key);
  return plan && withAuthenticators(inputs, plan);
}

/** Plans a whole table at once. */
export function planTable(inputs: RoutingInputs): IndexedTable {
  const planning = replanRoutes(nothingPlanned, inputs);
  for (;;) {
    const step = planning.next();
    if (step.done) return step.value.table;
  }
}

/** Plans a whole table in its flat form. */
export function planRoutes(inputs: RoutingInputs): RoutePlan {
  return flattenTable(planTable(inputs));
}

type NextPlans = Omit<PlannedRoutes, "table"> & { readonly inputs: RoutingInputs };

function assembleTable(
  before: PlannedRoutes,
  next: NextPlans,
  changedNodes: ReadonlySet<NodeId>,
): IndexedTable {
  const { table } = before;
  const { inputs, plans } = next;
  const changes = diffMaps(before.plans, plans);
  const services = updateEntries(
    table.services,
    changes.map(({ key, after }) => [key, after?.discovery]),
  );
  const [countsBefore, counts] = [taskCountsByNode(table.services), taskCountsByNode(services)];
  const nodes = [...changedNodes, ...diffMaps(countsBefore, counts).map(({ key }) => key)];
  const planNodeRoute = (node: NodeId) =>
    node !== inputs.self && counts.has(node) ? routeToNode(inputs, node) : undefined;
  return {
    head: planHead(next, services),
    ports: assemblePorts(before, next),
    hostRoutes: assembleHostRoutes(before, next),
    local: replaceEntries(table.local, planLocalEndpoints(inputs)),
    metered: updateEntries(
      table.metered,
      changes.map(({ key, after }) => [key, after?.metered]),
    ),
    services,
    nodes: updateEntries(
      table.nodes,
      nodes.map((node) => [node, planNodeRoute(node)]),
    ),
  };
}

function assemblePorts(before: PlannedRoutes, { plans, hostModePorts }: NextPlans) {
  const changes = [
    ...diffMaps(plansByPort(before.plans), plansByPort(plans)),
    ...diffMaps(before.hostModePorts, hostModePorts),
  ];
  // The cluster rejects duplicate claims. If one exists anyway, all nodes pick the same winner.
  const findPublished = (key: string) =>
    plansByPort(plans)
      .get(key)?.[0]
      ?.ports.find((port) => formatPortKey(port) === key);
  return updateEntries(
    before.table.ports,
    changes.map(({ key }) => [key, hostModePorts.get(key) ?? findPublished(key)]),
  );
}

function assembleHostRoutes(before: PlannedRoutes, { plans }: NextPlans) {
  const changes = diffMaps(plansByHostRoute(before.plans), plansByHostRoute(plans));
  return updateEntries(
    before.table.hostRoutes,
    changes.map(({ key, after }) => {
      const routes = after?.flatMap(({ hostRoutes }) => hostRoutes);
      return [key, routes && mergeHostRoutes(routes.filter((each) => hostRouteName(each) === key))];
    }),
  );
}

function planHead({ inputs, nodeStatus }: NextPlans, all: IndexedTable["services"]): TableHead {
  const { state, self, httpsPort, starting } = inputs;
  const holder = httpsPort && findHttpsPortHolder(state, self, httpsPort);
  const names = planDiscoverySettings(inputs);
  const local = starting?.size ? tasksOnNode(state, self) : [];
  const services = [...new Set(local.flatMap(({ service }) => all.get(service) ?? []))];
  const expects = starting && planStartupIsolation({ services, self }, starting);
  const privatePorts = planPrivateHostPorts(inputs);
  const unready = findUnreadyReason(inputs);
  const readinessPeers = listReadinessPeers(inputs);
  const publicAddress = findActiveAddress(state)?.spec.address;
  return {
    stateIndex: state.index,
    ...(unready && { unready }),
    ...(readinessPeers.length > 0 && { readinessPeers }),
    ...(publicAddress && { publicAddress }),
    ...(holder && { httpsPortHolder: holder }),
    ...nodeStatus,
    ...(names && {
      names: {
        ...names,
        ...(expects && { expects }),
        ...(privatePorts.length > 0 && { privatePorts }),
      },
    }),
  };
}

function findUnreadyReason(inputs: RoutingInputs): UnreadyReason | undefined {
  const { state, self, previous } = inputs;
  if (inputs.isShuttingDown) return "shutting-down";
  // A proxy that has outlived its daemon has current routes. After a boot, they may be days old.
  const hadCurrentRoutes = previous !== undefined && previous.head.unready !== "starting";
  if (inputs.isCatchingUp && !hadCurrentRoutes) return "starting";
  return state.nodes.get(self)?.eligibility === "drain" ? "drained" : undefined;
}

/** Without a public address, a load balancer may use any node. */
function listReadinessPeers({ state, self }: RoutingInputs): readonly ProxyAddress[] {
  return listAddressCandidates(state, findActiveAddress(state)?.spec ?? { constraints: [] })
    .filter(({ id }) => id !== self)
    .flatMap(({ address }) => splitAddress(address) ?? []);
}

function haveSameRoutes(a: IndexedTable, b: IndexedTable): boolean {
  return (
    sections.every((section) => a[section] === b[section]) &&
    sameValue({ ...a.head, stateIndex: b.head.stateIndex }, b.head)
  );
}
