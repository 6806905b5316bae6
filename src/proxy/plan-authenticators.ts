// Adds the backends of forward authentication to planned routes, and tracks what they depend on.

import type { ServiceKey } from "../lib/index.ts";
import { listIdentityHeaders } from "../model/spec/network/restrictions.ts";
import { type ClusterState, sameValue } from "../model/state/index.ts";
import { recordsOf } from "../model/state/objects/stored-object.ts";
import { activeRules } from "../model/state/routes/active-rules.ts";
import { listRestrictedRules } from "../model/state/routes/backends.ts";
import { type Authenticator, findAuthenticator } from "./find-authenticator.ts";
import { planFrontendBackend } from "./plan-frontend.ts";
import { createBackendPlanner, type RoutingInputs, type ServicePlan } from "./plan-routes.ts";
import type { Backend, HostRoute } from "./route-table.ts";

export function withAuthenticators(inputs: RoutingInputs, plan: ServicePlan): ServicePlan {
  const settings = plan.hostRoutes.flatMap(({ options }) => options?.forwardAuth ?? []);
  if (settings.length === 0) return plan;
  // A replica cannot tell which route a request took, so none may let a client name its identity.
  const identityHeaders = [...new Set(settings.flatMap(listIdentityHeaders))];
  const hostRoutes = plan.hostRoutes.map((route) => {
    const found = findAuthenticator(inputs.state, plan.key, route);
    return {
      ...withoutHeaders(route, identityHeaders),
      ...(found && { authenticator: planBackend(inputs, found) }),
    };
  });
  return { ...plan, hostRoutes };
}

function withoutHeaders(route: HostRoute, names: readonly string[]): HostRoute {
  if (names.length === 0) return route;
  const removals = names.map((name) => ({ name, value: "" }));
  const requestHeaders = [...removals, ...(route.options?.requestHeaders ?? [])];
  return { ...route, options: { ...route.options, requestHeaders } };
}

function planBackend(inputs: RoutingInputs, { key, port, clients }: Authenticator): Backend {
  const service = inputs.state.services.get(key);
  return service && typeof port === "number"
    ? createBackendPlanner(inputs, key, service)(port, undefined)
    : planFrontendBackend(inputs, key, port, { clients, affinity: undefined });
}

/** Lists the services and frontends whose authenticator is among `changed`, or is now another. */
export function listWithChangedAuthenticators(
  before: ClusterState,
  after: ClusterState,
  changed: ReadonlySet<ServiceKey>,
): readonly ServiceKey[] {
  const earlier = resolveAll(before);
  return [...resolveAll(after)].flatMap(([key, authenticators]) => {
    const hasChanged = authenticators.some((found) => found && changed.has(found.key));
    return hasChanged || !sameValue(authenticators, earlier.get(key)) ? key : [];
  });
}

/** The authenticator of each route that asks for one, by the key of the route's backend. */
type Resolved = Map<ServiceKey, (Authenticator | undefined)[]>;

const cache = new WeakMap<
  object,
  { readonly inputs: readonly unknown[]; readonly all: Resolved }
>();

function resolveAll(state: ClusterState): Resolved {
  const inputs = [activeRules(state), recordsOf(state, "frontend"), recordsOf(state, "namespace")];
  const cached = cache.get(state.services);
  if (cached?.inputs.every((input, i) => input === inputs[i])) return cached.all;
  const all: Resolved = new Map();
  for (const { key, rule } of listRestrictedRules(state)) {
    if (rule.options?.forwardAuth === undefined) continue;
    all.getOrInsertComputed(key, () => []).push(findAuthenticator(state, key, rule));
  }
  cache.set(state.services, { inputs, all });
  return all;
}
