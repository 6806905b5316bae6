// The pass of `apply` that keeps a host port private after it has left its service's spec. Old tasks
// still listen on it, and a rollback brings it back without the route that had restricted it.

import { diffMaps, editMap } from "../../../lib/persistent-map.ts";
import type { RetiredPort } from "../../spec/network/public-ports.ts";
import type { ApplyResult } from "../apply-result.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { listLimitedPorts } from "../network/private-ports.ts";
import { sameValue } from "../same-value.ts";

export function reconcileRetiredPorts(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state, outcome } = applied;
  const changes = diffMaps(before.services, state.services).flatMap(
    ({ key, before: old, after: service }) => {
      if (service === undefined) return [];
      if (old?.templates === service.templates && old.spec === service.spec) return [];
      const ports = listRetiredPorts(before, old ?? service, service);
      return sameValue(ports, service.retiredPorts ?? []) ? [] : { key, service, ports };
    },
  );
  if (changes.length === 0) return applied;
  const services = editMap(state.services);
  for (const { key, service, ports } of changes) {
    const { retiredPorts: _replaced, ...rest } = service;
    services.set(key, ports.length === 0 ? rest : { ...rest, retiredPorts: ports });
  }
  return { outcome, state: { ...state, services: services.finish() } };
}

/** An entry ends with the last template that has its port. A restored spec brings its own. */
function listRetiredPorts(before: ClusterState, old: Service, service: Service): RetiredPort[] {
  const current = service.spec.template.hostPorts.map(({ target }) => target);
  const dropped = old.spec.template.hostPorts.filter(({ target }) => !current.includes(target));
  const added = listLimitedPorts(before, old, dropped).flatMap(({ port, limit }) =>
    limit.kind === "route" ? { name: limit.route, port: port.target } : [],
  );
  const known = [old, service.spec].flatMap(({ retiredPorts = [] }) => retiredPorts);
  const byPort = new Map([...known, ...added].map((each) => [each.port, each]));
  return [...byPort.values()].filter(({ port }) =>
    service.templates
      .values()
      .some(({ hostPorts }) => hostPorts.some(({ target }) => target === port)),
  );
}
