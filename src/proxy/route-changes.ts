// Finds the services and nodes whose routes may differ between two sets of planner inputs.
// Everything that `planOwner` reads must be compared here.

import { type NodeId, type ServiceKey, splitServiceKey } from "../lib/index.ts";
import { diffMaps } from "../lib/persistent-map.ts";
import { automationsOf } from "../model/state/automation/records.ts";
import type { ClusterView } from "../model/state/cluster-view.ts";
import { type Frontend, frontendKey } from "../model/state/frontends/frontend.ts";
import { listCandidateFrontends } from "../model/state/frontends/select-pods.ts";
import {
  availabilityOf,
  changedServices,
  isScaledToZero,
  routeToNode,
  sameValue,
  serviceKeyOf,
  tasksOf,
  tasksOnNode,
} from "../model/state/index.ts";
import { listPrivateClients } from "../model/state/network/port-clients.ts";
import { recordsOf } from "../model/state/objects/stored-object.ts";
import { listServicesWithChangedPolicies } from "../model/state/policies/task-policy.ts";
import { listServicesWithChangedReleases } from "../model/state/releases/outgoing-restrictions.ts";
import { activeRules, backendKeyOf, rulesByBackend } from "../model/state/routes/active-rules.ts";
import { findServiceBackend, listRoutesOn } from "../model/state/routes/backends.ts";
import {
  listEditedFrontends,
  listServicesWithChangedRoutes,
} from "../model/state/routes/changed-routes.ts";
import { rulesWithUsersSecret } from "../model/state/routes/users-secrets.ts";
import { hasWebhookRules, webhookBackend } from "../model/state/routes/webhook-rules.ts";
import { findDependencies } from "../model/state/scheduling/stop-order.ts";
import { listDependentServices } from "./discovery/index.ts";
import { listWithChangedAuthenticators } from "./plan-authenticators.ts";
import { isHttpsPortPublished } from "./plan-https.ts";
import type { RoutingInputs } from "./plan-routes.ts";

type RouteChanges = {
  readonly services: ReadonlySet<ServiceKey>;
  readonly nodes: ReadonlySet<NodeId>;
};

/** Without `before`, everything has changed. */
export function findChanges(before: RoutingInputs | undefined, after: RoutingInputs): RouteChanges {
  if (before === undefined) return listEverything([after]);
  if (
    before.previous !== after.previous ||
    !sameValue(selectSharedInputs(before), selectSharedInputs(after))
  )
    return listEverything([before, after]);
  const nodes = findChangedNodes(before, after);
  const changed = changedServices(before, after);
  const services = new Set([
    ...changed,
    ...listServicesWithChangedRoutes(before.state, after.state),
    ...listServicesWithChangedReleases(before.state, after.state),
    ...listDependentServices(before.state, after.state, changed),
    ...listStoppingDependencies(before.state, after.state, changed),
    ...nodes
      .values()
      .flatMap((node) => tasksOnNode(after.state, node).map(({ service }) => service)),
    ...listServicesWithChangedCertificates(before, after),
    ...listFrontendsWithChangedUsers(before, after),
    ...listServicesWithChangedPolicies(before.state, after.state),
  ]);
  const frontends = findChangedFrontends(before, after, services);
  const sleeping = listSleepingBackends(before, after, frontends);
  const webhooks = mayChangeWebhooks(before, after) ? [webhookBackend] : [];
  const all = new Set([...services, ...frontends, ...sleeping, ...webhooks]);
  for (const key of listWithChangedAuthenticators(before.state, after.state, all)) all.add(key);
  return { services: all, nodes };
}

/** Whether their stopped tasks take connections depends on the tasks of the changed services. */
function listStoppingDependencies(
  before: RoutingInputs["state"],
  after: RoutingInputs["state"],
  changed: ReadonlySet<ServiceKey>,
): readonly ServiceKey[] {
  if (before === after) return [];
  const dependencies = new Set<ServiceKey>();
  for (const state of [before, after]) {
    for (const key of changed)
      for (const each of findDependencies(state, key)) dependencies.add(each);
  }
  return [...dependencies].filter((key) =>
    tasksOf(after, key).some(({ desired }) => desired === "stopped"),
  );
}

/** Their routes also depend on the other rules of their hosts. */
function mayChangeWebhooks(before: RoutingInputs, after: RoutingInputs): boolean {
  const hasChanged =
    before.webhookPort !== after.webhookPort ||
    before.state.automations !== after.state.automations ||
    before.state.services !== after.state.services ||
    routesOf(before) !== routesOf(after);
  return hasChanged && (hasWebhookRules(before.state) || hasWebhookRules(after.state));
}

/** The metering of a service at zero replicas depends on the route records that lead to it. */
function listSleepingBackends(
  before: RoutingInputs,
  after: RoutingInputs,
  frontends: ReadonlySet<ServiceKey>,
): readonly ServiceKey[] {
  return [...frontends].flatMap((key) => {
    const service = findServiceBackend(after.state, key) ?? findServiceBackend(before.state, key);
    return service && isScaledToZero(service) ? serviceKeyOf(service.spec) : [];
  });
}

const frontendsOf = ({ state }: RoutingInputs) => recordsOf(state, "frontend");
const routesOf = ({ state }: RoutingInputs) => rulesByBackend(activeRules(state));
const keyOf = ({ namespace, name }: Pick<Frontend, "namespace" | "name">) =>
  frontendKey(namespace, name);

/** A frontend changes with its record and routes, and with the services that were or are behind it. */
function findChangedFrontends(
  before: RoutingInputs,
  after: RoutingInputs,
  services: ReadonlySet<ServiceKey>,
): ReadonlySet<ServiceKey> {
  const edited = listEditedFrontends(before.state, after.state);
  const selecting = [before, after].flatMap(({ state }) =>
    [...services].flatMap((key) => listCandidateFrontends(state, key)),
  );
  const namesakes = [...services]
    .map((key) => keyOf(splitServiceKey(key)))
    .filter((key) => routesOf(after).has(key));
  return new Set([...edited, ...selecting.map(keyOf), ...namesakes]);
}

function listFrontendsWithChangedUsers(
  before: RoutingInputs,
  after: RoutingInputs,
): readonly ServiceKey[] {
  if (before.routeUsers === after.routeUsers) return [];
  return [...rulesWithUsersSecret(after.state).values()].flatMap((rule) =>
    rule.targets.map((target) => backendKeyOf(rule, target)),
  );
}

function listEverything(versions: readonly RoutingInputs[]): RouteChanges {
  const states = versions.map(({ state }) => state);
  return {
    services: new Set(
      versions.flatMap((inputs) => [
        ...inputs.state.services.keys(),
        ...(inputs.state.addresses?.services.keys() ?? []),
        ...frontendsOf(inputs).values().map(keyOf),
        ...routesOf(inputs).keys(),
        ...(hasWebhookRules(inputs.state) ? [webhookBackend] : []),
      ]),
    ),
    nodes: new Set(states.flatMap(({ nodes, removedNodes }) => [...nodes.keys(), ...removedNodes])),
  };
}

/** Selects the inputs on which any service may depend. They rarely change. */
function selectSharedInputs({ state, self, httpPort, httpsPort }: RoutingInputs) {
  return {
    self,
    httpPort,
    httpsPort,
    zone: state.nodes.get(self)?.labels["zone"],
    range: state.addresses?.range,
    privateClients: listPrivateClients(state),
    classes: automationsOf(state, "routeClass"),
    issuer: state.https?.issuer,
    plainHosts: state.https?.plainHosts,
    isHttpsPortPublished: isHttpsPortPublished(state, httpsPort),
  };
}

export function findChangedNodes(before: ClusterView, after: ClusterView): ReadonlySet<NodeId> {
  const changed = [
    ...diffMaps(before.state.nodes, after.state.nodes),
    ...diffMaps(before.observations.members, after.observations.members),
    ...diffMaps(before.observations.reports, after.observations.reports),
  ].flatMap(({ key }) =>
    sameValue(selectNodeInputs(before, key), selectNodeInputs(after, key)) ? [] : key,
  );
  const [was, is] = [before.state.removedNodes, after.state.removedNodes];
  return new Set([...changed, ...(was === is ? [] : was.symmetricDifference(is))]);
}

/** Most reports differ only in fields that routing ignores, such as resource usage. */
function selectNodeInputs(inputs: ClusterView, node: NodeId) {
  const { members, reports } = inputs.observations;
  return {
    record: inputs.state.nodes.get(node),
    route: routeToNode(inputs, node),
    status: members.get(node)?.status,
    availability: availabilityOf(members.get(node)),
    hasReported: reports.has(node),
    platform: reports.get(node)?.platform,
  };
}

/** A redirect to HTTPS begins with its certificate, and ends when that expires. */
function listServicesWithChangedCertificates(
  before: RoutingInputs,
  after: RoutingInputs,
): readonly ServiceKey[] {
  const hostsOf = ({ state }: RoutingInputs) => state.https?.hosts ?? new Map<string, never>();
  const hosts = diffMaps(hostsOf(before), hostsOf(after)).map(({ key }) => key);
  const isValid = (untilMs: number, { nowMs = Infinity }: RoutingInputs) => untilMs > nowMs;
  for (const [host, { record }] of hostsOf(after)) {
    const untilMs = record.certificate?.untilMs ?? 0;
    if (isValid(untilMs, before) !== isValid(untilMs, after)) hosts.push(host);
  }
  return hosts.flatMap((host) => listRoutesOn(after.state, host)).map(({ key }) => key);
}
