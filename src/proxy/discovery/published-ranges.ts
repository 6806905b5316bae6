import { codeOf, type ServiceKey } from "../../lib/index.ts";
import { filterIndex } from "../../lib/map-index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { exposureOf } from "../../model/state/network/exposure.ts";
import { findClients } from "../../model/state/network/port-clients.ts";
import type { DiscoveryService, IpProtocol, PublishedRange } from "./discovery-table.ts";

type Published = Pick<DiscoveryService, "published" | "openings">;

/** Plans the published ports that are forwarded like service connections: UDP and large ranges. */
export function planPublishedRanges(state: ClusterState, key: ServiceKey): Published {
  const all: PublishedRange[] = [];
  for (const exposed of exposureOf(state, key).ports) {
    const { mode, protocol, address, published: port, target, count } = exposed.port;
    if (mode !== "ingress" || port === undefined) continue;
    if (protocol === "tcp" && count === undefined) continue;
    const allow = findClients({ state }, exposed);
    if (allow?.length === 0) continue;
    all.push({
      protocol,
      ...(address && { address }),
      port,
      target,
      count: count ?? 1,
      ...(allow && { allow }),
    });
  }
  const { plain, openings } = Object.groupBy(all, ({ protocol, address, count, allow }) =>
    protocol === "udp" && address === undefined && count === 1 && !allow ? "plain" : "openings",
  );
  return {
    ...(plain && { published: plain.map(({ port, target }) => ({ port, target })) }),
    ...(openings && { openings }),
  };
}

export function listPublishedRanges({
  published = [],
  openings = [],
}: Published): readonly PublishedRange[] {
  return [
    ...published.map((each) => ({ ...each, protocol: "udp", count: 1 }) as const),
    ...openings,
  ];
}

export const selectPublishers = filterIndex(
  (service: DiscoveryService) => listPublishedRanges(service).length > 0,
);

/** Whether a published port maps to this container port. */
export function isPublished(service: Published, protocol: IpProtocol, port: number): boolean {
  return listPublishedRanges(service).some(
    (each) => each.protocol === protocol && each.target <= port && port < each.target + each.count,
  );
}

/** Whether a bind failed because the host lacks the address, or lacks IPv6. */
export function isAddressUnavailable(error: unknown): boolean {
  return ["EADDRNOTAVAIL", "EAFNOSUPPORT"].includes(codeOf(error) ?? "");
}
