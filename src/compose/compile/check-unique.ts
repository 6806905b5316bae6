import { formatPortClaim, PortClaims } from "../../model/spec/network/port-claims.ts";
import { mayShareRoute, type RouteClaim } from "../../model/spec/service-queries.ts";
import type { Position } from "../../model/spec/service-spec.ts";
import type { Diagnostics } from "../load/diagnostics.ts";
import type { CompiledService } from "./compile-service.ts";

type Owner = { readonly name: string; readonly position: Position; readonly isOnHost?: boolean };

/** Rejects published ports and unweighted routes that more than one service claims. */
export function checkUnique(services: readonly CompiledService[], diagnostics: Diagnostics): void {
  const claims = new PortClaims<Owner>();
  const routes = new Map<string, Owner & RouteClaim>();
  const reportConflict = (
    at: Position,
    resource: string,
    { name, position: { file, line } }: Owner,
  ) =>
    diagnostics.problem(
      at,
      `the ${resource} is already used by \`${name}\`, at ${file}:${line}`,
      "change one of them",
    );
  for (const { spec, ports, rules } of services) {
    const { name } = spec;
    for (const { port, position } of ports) {
      const isOnHost = port.mode === "host";
      // Tasks of two services may bind the same port on different nodes.
      const conflictsWith = (other: Owner) => other.name === name || !(isOnHost && other.isOnHost);
      const owner = claims.findConflicts(port).find(conflictsWith);
      if (owner === undefined) claims.add(port, { name, position, isOnHost });
      else reportConflict(position, `port ${formatPortClaim(port)}`, owner);
    }
    for (const { rule, position } of rules) {
      const route = `route ${rule.host}${rule.path}`;
      const owner = routes.get(route);
      const claim = { name, position, spec, rule };
      if (owner === undefined || mayShareRoute(owner, claim)) routes.set(route, claim);
      else reportConflict(position, route, owner);
    }
  }
}
