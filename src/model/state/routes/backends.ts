// Relates routes to services, whether a service's spec declares them or a route record does.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { filterIndex, groupIndex } from "../../../lib/map-index.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import { listRestrictions } from "../../spec/network/restrictions.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";
import {
  type Frontend,
  findFrontend,
  findFrontendPort,
  frontendKey,
  parseFrontendKey,
} from "../frontends/frontend.ts";
import {
  listCandidateFrontends,
  listCandidateServices,
  resolveTargetPort,
} from "../frontends/select-pods.ts";
import { describeObject, type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import {
  type ActiveRule,
  activeRules,
  backendKeyOf,
  type HostRule,
  rulesByBackend,
  rulesByHost,
} from "./active-rules.ts";
import type { RouteTarget } from "./route-record.ts";
import { listWebhookRules, webhookBackend } from "./webhook-rules.ts";

export const servicesByHost = groupIndex(
  ({ spec }: Service) => spec.ingress.map(({ host }) => host),
  (a, b) => compareText(serviceKeyOf(a.spec), serviceKeyOf(b.spec)),
);

/** Finds the Compose service that stands in for a missing frontend of the same name. */
export function findServiceBackend(state: ClusterState, key: ServiceKey): Service | undefined {
  const name = findFrontend(state, key) ? undefined : parseFrontendKey(key);
  const service = name && state.services.get(serviceKey(name.namespace, name.name));
  return service?.spec.template.sandbox ? undefined : service;
}

/** Lists the services to which requests for a frontend may go. */
export function listBackends(state: ClusterState, key: ServiceKey): readonly Service[] {
  const frontend = findFrontend(state, key);
  if (frontend !== undefined) return listCandidateServices(state, frontend);
  const standIn = findServiceBackend(state, key);
  return standIn ? [standIn] : [];
}

/** Lists the frontends through which requests may reach a service. */
export function listFrontendKeys(state: ClusterState, key: ServiceKey): readonly ServiceKey[] {
  const own = splitServiceKey(key);
  const names = findServiceBackend(state, frontendKey(own.namespace, own.name))
    ? [own]
    : listCandidateFrontends(state, key);
  return names.map(({ namespace, name }) => frontendKey(namespace, name));
}

/** One destination of a host and path. A rule that splits its traffic has several. */
export type Route = HostRule &
  Partial<Pick<ActiveRule, "object" | "isExact" | "isFallback" | "usersSecret">> & {
    readonly options?: RouteTarget["options"];
    /** The container port, which a service's own rule names. */
    readonly port?: number | undefined;
    /** The frontend's port, which the rule of an object names. */
    readonly backendPort?: number | string | undefined;
    /** Its place among the targets of an object's rule. */
    readonly targetIndex?: number;
  };

/** A route, and the service or frontend behind it. That need not exist. */
export type OwnedRoute = { readonly key: ServiceKey; readonly rule: Route };

/** Lists the routes that name a service or frontend. */
export function listRoutesTo(state: ClusterState, key: ServiceKey): readonly Route[] {
  const own = state.services.get(key)?.spec.ingress;
  if (own !== undefined) return own;
  return (rulesByBackend(activeRules(state)).get(key) ?? [])
    .flatMap(splitTargets)
    .flatMap((route) => (route.key === key ? route.rule : []));
}

/** Lists the routes of one host pattern. */
export function listRoutesOn(state: ClusterState, host: string): readonly OwnedRoute[] {
  const ofServices = (servicesByHost(state.services).get(host) ?? []).flatMap(({ spec }) =>
    spec.ingress.flatMap((rule) => (rule.host === host ? { key: serviceKeyOf(spec), rule } : [])),
  );
  const ofObjects = rulesByHost(activeRules(state)).get(host) ?? [];
  return [...ofServices, ...ofObjects.flatMap(splitTargets)];
}

function splitTargets(rule: ActiveRule): readonly OwnedRoute[] {
  return rule.targets.map(({ options, backend }, targetIndex) => ({
    key: backendKeyOf(rule, { backend }),
    rule: { ...rule, options, backendPort: backend?.port, targetIndex },
  }));
}

/**
 * Lists the routes that lead to a service: its own, and those through all or some frontends. Each
 * has the container port, unless it names a port that its frontend or pods lack.
 */
export function listRulesOf(
  state: ClusterState,
  { spec }: Service,
  through?: readonly ServiceKey[],
): readonly Route[] {
  if (activeRules(state).size === 0) return spec.ingress;
  const routes: Route[] = [...spec.ingress];
  for (const key of through ?? listFrontendKeys(state, serviceKeyOf(spec))) {
    const frontend = findFrontend(state, key);
    for (const route of listRoutesTo(state, key))
      routes.push({ ...route, port: findContainerPort(frontend, spec, route.backendPort) });
  }
  return routes;
}

const holdersByBackend = groupIndex(
  ({ namespace, record }: ObjectWith<"route">) =>
    (record.heldBackends ?? []).map(({ name }) => frontendKey(namespace, name)),
  (a, b) => compareText(a.name, b.name),
);

/** Groups the placeholders by the frontends that they hold. Cheap to diff. */
export function placeholdersByBackend(state: ClusterState) {
  return holdersByBackend(recordsOf(state, "route"));
}

/** Lists the container ports of a service that a placeholder holds, each with a path that it closes. */
export function listHeldPorts(
  state: ClusterState,
  { spec }: Service,
  through: readonly ServiceKey[],
) {
  const byBackend = placeholdersByBackend(state);
  const held: { readonly name: string; readonly port: number | undefined }[] = [];
  for (const key of through) {
    for (const placeholder of byBackend.get(key) ?? []) {
      const {
        rules: [rule],
        heldBackends = [],
      } = placeholder.record;
      const name = rule ? hostRouteName(rule) : describeObject(placeholder);
      for (const backend of heldBackends) {
        if (frontendKey(placeholder.namespace, backend.name) !== key) continue;
        held.push({ name, port: findContainerPort(findFrontend(state, key), spec, backend.port) });
      }
    }
  }
  return held;
}

function findContainerPort(
  frontend: Frontend | undefined,
  { template }: ServiceSpec,
  wanted: Route["backendPort"],
): number | undefined {
  if (wanted === undefined) return undefined;
  if (frontend === undefined) return typeof wanted === "number" ? wanted : undefined;
  const port = findFrontendPort(frontend.record, wanted);
  return port && template.sandbox && resolveTargetPort(port, template.sandbox);
}

/** Lists every route in force. */
export function* listAllRules(state: ClusterState): Generator<OwnedRoute> {
  for (const [key, { spec }] of state.services) {
    for (const rule of spec.ingress) yield { key, rule };
  }
  for (const rule of activeRules(state).values()) yield* splitTargets(rule);
  for (const rule of listWebhookRules(state)) yield { key: webhookBackend, rule };
}

const isRestricted = ({ options }: Pick<Route, "options">) => listRestrictions(options).length > 0;
const restrictedServices = filterIndex<ServiceKey, Service>(({ spec }) =>
  spec.ingress.some(isRestricted),
);
const restrictedRules = filterIndex(({ targets }: ActiveRule) => targets.some(isRestricted));

/** Like {@link listAllRules}, but visits only the rules that have a restriction. */
export function* listRestrictedRules(state: ClusterState): Generator<OwnedRoute> {
  for (const [key, { spec }] of restrictedServices(state.services)) {
    for (const rule of spec.ingress.filter(isRestricted)) yield { key, rule };
  }
  for (const rule of restrictedRules(activeRules(state)).values()) {
    yield* splitTargets(rule).filter((route) => isRestricted(route.rule));
  }
}
