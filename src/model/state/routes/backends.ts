// Relates the rules of route records to the services behind them.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findFrontend, frontendKey, parseFrontendKey } from "../frontends/frontend.ts";
import { listCandidateFrontends } from "../frontends/select-pods.ts";
import { activeRules, type HostRule, rulesByBackend } from "./active-rules.ts";

/** Finds the Compose service that stands in for a missing frontend of the same name. */
export function findServiceBackend(state: ClusterState, key: ServiceKey): Service | undefined {
  const name = findFrontend(state, key) ? undefined : parseFrontendKey(key);
  const service = name && state.services.get(serviceKey(name.namespace, name.name));
  return service?.spec.template.sandbox ? undefined : service;
}

/** Lists the frontends through which requests may reach a service. */
export function listFrontendKeys(state: ClusterState, key: ServiceKey): readonly ServiceKey[] {
  const own = splitServiceKey(key);
  const names = findServiceBackend(state, frontendKey(own.namespace, own.name))
    ? [own]
    : listCandidateFrontends(state, key);
  return names.map(({ namespace, name }) => frontendKey(namespace, name));
}

/** Lists the rules that lead to a service: its own, and those of route records. */
export function listRulesOf(state: ClusterState, { spec }: Service): readonly HostRule[] {
  const byBackend = rulesByBackend(activeRules(state));
  if (byBackend.size === 0) return spec.ingress;
  const rules = listFrontendKeys(state, serviceKeyOf(spec)).flatMap(
    (key) => byBackend.get(key) ?? [],
  );
  return [...spec.ingress, ...new Set(rules)];
}
