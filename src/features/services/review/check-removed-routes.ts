// Refuses a file that keeps a private port and drops the restricted route that makes it private.

import type { PortSpec } from "../../../model/spec/index.ts";
import { coversTarget, portsConflict } from "../../../model/spec/network/port-claims.ts";
import { formatPublicEntry, namesAddress } from "../../../model/spec/network/public-ports.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../../../model/state/index.ts";
import { bypasses, listPortRoutes } from "../../../model/state/network/port-routes.ts";
import { listLimitedPorts, listOwnPorts } from "../../../model/state/network/private-ports.ts";
import { isProjectRollback } from "../../../model/state/releases/release-commands.ts";
import type { Finding } from "./finding.ts";
import { listClientSpecs, type ProposedChange } from "./proposed-change.ts";

export function checkRemovedRoutes(change: ProposedChange): readonly Finding[] {
  const { before, after, commands } = change;
  if (commands.some(isProjectRollback)) return [];
  const keys = listClientSpecs(change).map(serviceKeyOf);
  const removed = commands.flatMap((each) => (each.kind === "put_services" && each.remove) || []);
  const earlier = [...keys, ...removed].flatMap((key) => before.services.get(key) ?? []);
  const findings: Finding[] = [];
  for (const key of keys) {
    const service = after.services.get(key);
    if (service === undefined) continue;
    for (const port of listPublicByDefault(after, service)) {
      const route = findEarlierRoute(before, earlier, service, port);
      if (route === undefined) continue;
      // The route itself is now open, which needs a confirmation of its own.
      const routes = listPortRoutes(after, service);
      if (routes.some((each) => each.name === route && bypasses(port, each))) continue;
      const message = `Port ${port.published ?? port.target}/${port.protocol} of ${key} is private because of ${route}, and this change would open it to everyone. Stop publishing it, or confirm by writing \`${formatPublicEntry(service.spec, port)}\`.`;
      findings.push({ kind: "error", code: "conflict", message });
    }
  }
  return findings;
}

function listPublicByDefault(state: ClusterState, service: Service): readonly PortSpec[] {
  const { spec } = service;
  if (spec.keepsPortsOpen) return [];
  const limited = listLimitedPorts(state, service)
    .filter(({ limit }) => !("isFormer" in limit))
    .map(({ port }) => port);
  return listOwnPorts(spec).filter(
    (port) => port.protocol === "tcp" && !limited.includes(port) && !namesAddress(spec, port),
  );
}

/**
 * Finds the route that kept a port private. Within a service, one of the port's two numbers may have
 * changed. A port that passes to another service, as in a rename, has kept both.
 */
function findEarlierRoute(
  state: ClusterState,
  services: readonly Service[],
  { spec }: Service,
  port: PortSpec,
): string | undefined {
  for (const service of services) {
    const isSameService = serviceKeyOf(service.spec) === serviceKeyOf(spec);
    const wasPublic = (other: PortSpec) =>
      other.published === port.published && other.target === port.target;
    if (isSameService && listPublicByDefault(state, service).some(wasPublic)) return undefined;
    for (const { port: old, limit } of listLimitedPorts(state, service)) {
      if (limit.kind !== "route" || limit.isFormer) continue;
      const keepsPublished = portsConflict(port, old);
      const keepsTarget = coversTarget(port, old.target) || coversTarget(old, port.target);
      if (keepsPublished && keepsTarget) return limit.route;
      if (isSameService && (keepsPublished || keepsTarget)) return limit.route;
    }
  }
  return undefined;
}
