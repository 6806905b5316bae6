// Decides which service connections are held while a service scales up from zero.

import { isMetered, type Service } from "../../model/state/index.ts";
import { type DiscoveryService, ranks } from "./discovery-table.ts";
import type { ServiceAddressPort } from "./nat-plan.ts";
import { isPublished } from "./published-ranges.ts";
import type { DirectoryEntry } from "./service-directory.ts";

export function planScaleFromZero(
  service: Service,
): Pick<DiscoveryService, "isMetered" | "wakesAt"> {
  if (!isMetered(service)) return {};
  if (service.spec.autoscale?.min !== 0) return { isMetered: true };
  return { isMetered: true, wakesAt: service.scaling?.slept?.ports ?? { tcp: [], udp: [] } };
}

/** Whether a connection must still be held. A starting task may listen before it can respond. */
export function isStillWaking(
  { service, tasks }: DirectoryEntry,
  { protocol, port }: ServiceAddressPort,
): boolean {
  if (service.wakesAt === undefined) return false;
  const serving = tasks.filter(({ rank }) => rank !== undefined && rank < ranks.starting);
  if (service.wakesAt[protocol].includes(port))
    return !serving.some((task) => task[protocol].includes(port));
  return serving.length === 0 && isPublished(service, protocol, port);
}
