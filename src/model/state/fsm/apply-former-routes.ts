// The pass of `apply` that keeps a port private when the restricted route that it bypassed no longer
// leads there. That has many causes, such as a deleted object, other labels or a rollback, and some
// take effect long after the request. So the pass compares states, whatever the command.

import type { ServiceKey } from "../../../lib/index.ts";
import { diffMaps, type MapChange, withEntry } from "../../../lib/persistent-map.ts";
import type { PortSpec } from "../../spec/index.ts";
import type { PortRoute } from "../../spec/network/ingress-spec.ts";
import type { ApplyResult } from "../apply-result.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import { type Frontend, findFrontend, frontendKey } from "../frontends/frontend.ts";
import { listCandidateServices } from "../frontends/select-pods.ts";
import {
  bypasses,
  type CurrentRoute,
  frontendBypasses,
  listLastingRoutes,
  listPortRoutes,
} from "../network/port-routes.ts";
import {
  hasPrivatePorts,
  listLimitedFrontendPorts,
  listLimitedPorts,
  listOwnPorts,
} from "../network/private-ports.ts";
import { withSameVersion } from "../objects/edit-objects.ts";
import type { RecordType } from "../objects/records.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { activeRules, backendKeyOf } from "../routes/active-rules.ts";
import { listBackends, listFrontendKeys } from "../routes/backends.ts";
import { sameValue } from "../same-value.ts";

export function reconcileFormerRoutes(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state: after, outcome } = applied;
  if (outcome.kind === "rejected" || !hasPrivatePorts(before)) return applied;
  let state = after;
  for (const key of listAffected(before, after)) {
    const [service, frontend] = [after.services.get(key), findFrontend(after, key)];
    if (service !== undefined) {
      const { formerRoutes: stored = [], ...rest } = service;
      const formerRoutes = listForService(before, after, service);
      if (sameValue(formerRoutes, stored)) continue;
      const next = { ...rest, ...(formerRoutes.length > 0 && { formerRoutes }) };
      state = { ...state, services: withEntry(state.services, key, next) };
    } else if (frontend !== undefined) {
      const { formerRoutes: stored = [], ...rest } = frontend.record;
      const formerRoutes = listForFrontend(before, after, frontend);
      if (sameValue(formerRoutes, stored)) continue;
      const record = { ...rest, ...(formerRoutes.length > 0 && { formerRoutes }) };
      state = withSameVersion(state, { ...frontend, record });
    }
  }
  return state === after ? applied : { outcome, state };
}

/** Lists the keys of services and frontends. */
function listAffected(before: ClusterState, after: ClusterState): ReadonlySet<ServiceKey> {
  const keys = new Set(listChangedFrontends(before, after));
  const services = [...keys].flatMap((key) =>
    [before, after].flatMap((state) =>
      listBackends(state, key).map(({ spec }) => serviceKeyOf(spec)),
    ),
  );
  for (const { key, before: old, after: now } of diffMaps(before.services, after.services))
    if (old?.spec !== now?.spec || old?.templates !== now?.templates) services.push(key);
  for (const change of after.objects ? diffMaps(before.tasks, after.tasks) : []) {
    const task = change.before?.labelOverlay ? change.before : change.after;
    if (task?.labelOverlay) services.push(task.service);
  }
  for (const key of new Set(services)) {
    keys.add(key);
    for (const state of [before, after])
      for (const frontend of listFrontendKeys(state, key)) keys.add(frontend);
  }
  return keys;
}

/** Lists the frontends whose records have changed, or the rules and placeholders that name them. */
function listChangedFrontends(before: ClusterState, after: ClusterState): readonly ServiceKey[] {
  const listVersions = <T>(changes: readonly MapChange<unknown, T>[]) =>
    changes.flatMap((change) => [change.before, change.after].filter((each) => each !== undefined));
  const listChanged = <Type extends RecordType>(type: Type) =>
    listVersions(diffMaps(recordsOf(before, type), recordsOf(after, type)));
  const keys = listChanged("frontend").map(({ namespace, name }) => frontendKey(namespace, name));
  const routes = listChanged("route");
  if (routes.length + listChanged("gateway").length + listChanged("namespace").length === 0)
    return keys;
  // By value, since the identity of a rule depends on what this node has cached.
  const rules = diffMaps(activeRules(before), activeRules(after)).filter(
    (change) => !sameValue(change.before, change.after),
  );
  return [
    ...keys,
    ...listVersions(rules).flatMap((rule) => rule.targets.map((each) => backendKeyOf(rule, each))),
    ...routes.flatMap(({ namespace, record: { heldBackends = [] } }) =>
      heldBackends.map(({ name }) => frontendKey(namespace, name)),
    ),
  ];
}

/** Old tasks still listen on the host ports of their templates, and a rollback brings them back. */
function listAllPorts({ spec, templates }: Service) {
  return [...listOwnPorts(spec), ...templates.values().flatMap(({ hostPorts }) => hostPorts)];
}

/** Stands for one port, and tells whether it bypasses a route. */
type Bypass = (route: PortRoute) => boolean;

function listForService(before: ClusterState, after: ClusterState, service: Service) {
  const { spec } = service;
  const toBypass =
    (port: PortSpec): Bypass =>
    (route) =>
      bypasses(port, route);
  const known = [before, after].flatMap((state) => {
    const version = state.services.get(serviceKeyOf(spec));
    if (version === undefined) return [];
    const ports = listLimitedPorts(state, version, listAllPorts(version)).map(({ port }) => port);
    const routes = ports.length > 0 ? listPortRoutes(state, version) : [];
    return [...(version.formerRoutes ?? []), ...selectBypassed(routes, ports.map(toBypass))];
  });
  // A restored spec brings its own.
  known.push(...(spec.formerRoutes ?? []));
  if (known.length === 0) return [];
  const ports = withAbsentPorts(listAllPorts(service).map(toBypass), service.formerRoutes);
  return selectNeeded(known, listLastingRoutes(after, service), ports);
}

function listForFrontend(before: ClusterState, after: ClusterState, frontend: Frontend) {
  const key = frontendKey(frontend.namespace, frontend.name);
  const listPorts = ({ record }: Frontend) =>
    record.ports.flatMap((own) =>
      [own.nodePort, own.publication && own.port].map(
        (published): Bypass =>
          (route) =>
            frontendBypasses(own, published, route),
      ),
    );
  const known = [before, after].flatMap((state) => {
    const version = findFrontend(state, key);
    if (version === undefined) return [];
    const isLimited = listLimitedFrontendPorts(state, version).length > 0;
    const services = isLimited ? listCandidateServices(state, version) : [];
    const routes = services.flatMap((each) => listPortRoutes(state, each));
    return [...(version.record.formerRoutes ?? []), ...selectBypassed(routes, listPorts(version))];
  });
  if (known.length === 0) return [];
  const services = listCandidateServices(after, frontend);
  const current = services.flatMap((each) => listLastingRoutes(after, each));
  const stored = (findFrontend(before, key) ?? frontend).record.formerRoutes;
  return selectNeeded(known, current, withAbsentPorts(listPorts(frontend), stored));
}

/** A former route outlasts its port, or the opening of it, because a rollback may undo that. */
function withAbsentPorts(ports: readonly Bypass[], stored: readonly PortRoute[] = []): Bypass[] {
  const unused = stored.filter((route) => !ports.some((isBypassed) => isBypassed(route)));
  const absent = new Set(unused.map(({ port }) => port));
  return [...ports, ...absent.values().map((port) => (route: PortRoute) => route.port === port)];
}

function selectBypassed(routes: readonly CurrentRoute[], ports: readonly Bypass[]): PortRoute[] {
  return routes.flatMap(({ isRestricted, ...route }) =>
    isRestricted && ports.some((isBypassed) => isBypassed(route)) ? route : [],
  );
}

/**
 * A port needs no former route if a restricted one leads there, or an open one of the same name,
 * which says that everyone is meant. The result is sorted, since nodes find routes in other orders.
 */
function selectNeeded(
  known: readonly PortRoute[],
  current: readonly CurrentRoute[],
  ports: readonly Bypass[],
): PortRoute[] {
  const allNames = new Set(current.map(({ name }) => name));
  const needed = new Map<string, PortRoute>();
  for (const isBypassed of ports) {
    // A route that names a missing port replaces none, as it may be corrected to any other.
    const successors = current.filter((route) => route.port !== undefined && isBypassed(route));
    if (successors.some(({ isRestricted }) => isRestricted)) continue;
    const names = new Set(successors.map(({ name }) => name));
    for (const route of known.filter(isBypassed)) {
      const { name, port, portName } = route;
      if (!(port === undefined ? allNames : names).has(name))
        needed.set(`${name} ${port} ${portName}`, route);
    }
  }
  return [...needed].sort(([a], [b]) => compareText(a, b)).map(([, route]) => route);
}
