// Refuses a file that keeps a private port and drops the restricted route that makes it private.

import type { ServiceKey } from "../../../lib/index.ts";
import { formatPortSpec, type PortSpec } from "../../../model/spec/index.ts";
import {
  coversTarget,
  describePort,
  portsConflict,
} from "../../../model/spec/network/port-claims.ts";
import { formatPublicEntry } from "../../../model/spec/network/public-ports.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import {
  type ExposedPort,
  type Exposure,
  exposureOf,
} from "../../../model/state/network/exposure.ts";
import { bypasses, listPortRoutes } from "../../../model/state/network/port-routes.ts";
import { isProjectRollback } from "../../../model/state/releases/release-commands.ts";
import type { Finding } from "./finding.ts";
import { listClientSpecs, type ProposedChange } from "./proposed-change.ts";

export function checkRemovedRoutes(change: ProposedChange): readonly Finding[] {
  const { before, after, commands } = change;
  if (commands.some(isProjectRollback)) return [];
  const keys = listClientSpecs(change).map(serviceKeyOf);
  const removed = commands.flatMap((each) => (each.kind === "put_services" && each.remove) || []);
  const earlier = [...keys, ...removed].map((key) => exposureOf(before, key));
  const findings: Finding[] = [];
  for (const key of keys) {
    const service = after.services.get(key);
    if (service === undefined) continue;
    for (const { port } of exposureOf(after, key).ports.filter(isPublicByDefault)) {
      const route = findEarlierRoute(earlier, key, port);
      if (route === undefined) continue;
      // The route itself is now open, which needs a confirmation of its own.
      const routes = listPortRoutes(after, service);
      if (routes.some((each) => each.name === route && bypasses(port, each))) continue;
      const message = `${describePort(port, key)} is private because of ${route}, and this change would open it to everyone. Stop publishing it, or confirm by writing \`${formatPublicEntry(service.spec, port)}\`.`;
      findings.push({ kind: "error", code: "conflict", message });
    }
  }
  return findings;
}

function isPublicByDefault({ namesClients, limit }: ExposedPort): boolean {
  return !namesClients && (limit === undefined || "isFormer" in limit);
}

/**
 * Finds the route that kept a port private. Within a service, one of the port's two numbers may have
 * changed. A port that passes to another service, as in a rename, has kept both.
 */
function findEarlierRoute(
  exposures: readonly Exposure[],
  key: ServiceKey,
  port: PortSpec,
): string | undefined {
  if (port.protocol !== "tcp") return undefined;
  const isSamePort = (other: ExposedPort) => formatPortSpec(other.port) === formatPortSpec(port);
  for (const { key: owner, ports } of exposures) {
    const isSameService = owner === key;
    if (isSameService && ports.filter(isPublicByDefault).some(isSamePort)) return undefined;
    for (const { port: old, limit } of ports) {
      if (limit?.kind !== "route" || limit.isFormer) continue;
      const keepsPublished = portsConflict(port, old);
      const keepsTarget = coversTarget(port, old.target) || coversTarget(old, port.target);
      if (keepsPublished && keepsTarget) return limit.route;
      if (isSameService && (keepsPublished || keepsTarget)) return limit.route;
    }
  }
  return undefined;
}
