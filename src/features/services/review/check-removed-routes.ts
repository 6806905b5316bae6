// Refuses a file that keeps a private port without its route. The port would be public after `down`,
// or at once if its service is renamed.

import type { PortSpec } from "../../../model/spec/index.ts";
import { formatPublicEntry, namesAddress } from "../../../model/spec/network/public-ports.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import { listLimitedPorts, listOwnPorts } from "../../../model/state/network/private-ports.ts";
import { isProjectRollback } from "../../../model/state/releases/release-commands.ts";
import type { Finding } from "./finding.ts";
import { listClientSpecs, type ProposedChange } from "./proposed-change.ts";

export function checkRemovedRoutes(change: ProposedChange): readonly Finding[] {
  const { before, after, commands } = change;
  const keys = commands.some(isProjectRollback) ? [] : listClientSpecs(change).map(serviceKeyOf);
  const removed = commands.flatMap((each) => (each.kind === "put_services" && each.remove) || []);
  const identify = (port: PortSpec) => `${port.published} ${port.target} ${port.protocol}`;
  const earlier = new Map<string, { readonly key: string; readonly route: string }>();
  for (const key of [...keys, ...removed]) {
    const old = before.services.get(key);
    for (const { port, limit } of old ? listLimitedPorts(before, old) : [])
      if (limit.kind === "route" && port.published)
        earlier.set(identify(port), { key, route: limit.route });
  }
  return keys.flatMap((key) => {
    const service = after.services.get(key);
    if (service === undefined) return [];
    const limits = new Map(
      listLimitedPorts(after, service).map(({ port, limit }) => [port, limit]),
    );
    const known = (before.services.get(key) ?? service).formerRoutes ?? [];
    const findLostRoute = (port: PortSpec) => {
      const limit = limits.get(port);
      const holder = earlier.get(identify(port));
      const hasMovedHere = holder !== undefined && holder.key !== key;
      if (limit === undefined) return hasMovedHere ? holder.route : undefined;
      if (limit.kind !== "route" || !limit.isFormer) return undefined;
      const wasRemovedEarlier = known.some(({ name }) => name === limit.route);
      return wasRemovedEarlier ? undefined : limit.route;
    };
    const { spec } = service;
    return listOwnPorts(spec).flatMap((port): Finding | [] => {
      const route = namesAddress(spec, port) ? undefined : findLostRoute(port);
      if (route === undefined) return [];
      const message = `Port ${port.published ?? port.target}/${port.protocol} of ${key} is private because of ${route}, and this change would open it to everyone. Stop publishing it, or confirm by writing \`${formatPublicEntry(spec, port)}\`.`;
      return { kind: "error", code: "conflict", message };
    });
  });
}
