// Lists the published ports of a route table, and keeps the proxy from binding some of them.

import type { ServiceKey } from "../../lib/index.ts";
import { type PortClaim, splitRange } from "../../model/spec/network/port-claims.ts";
import { listPublishedRanges, type PublishedRange, selectPublishers } from "../discovery/index.ts";
import { type IndexedTable, type PortRoute, updateEntries } from "./indexed-table.ts";

export type TablePort = PortClaim & { readonly service: ServiceKey };

/** The ports that a proxy with this table tries to bind for services. */
export function listTablePorts({ ports, services }: IndexedTable): readonly TablePort[] {
  const ranges = [...selectPublishers(services).values()].flatMap((service) =>
    listPublishedRanges(service)
      .filter(({ isWithheld }) => !isWithheld)
      .map((range) => portOfRange(service.key, range)),
  );
  return [...ports.values().map(portOfRoute), ...ranges];
}

/** `select` returns the numbers to withhold. The rest of a range stays open. */
export function withholdPorts(
  table: IndexedTable,
  select: (port: TablePort) => readonly number[],
): IndexedTable {
  const closed = [...table.ports].filter(([, route]) => select(portOfRoute(route)).length > 0);
  const changed = [...selectPublishers(table.services).values()].flatMap((service) => {
    const openings = listPublishedRanges(service).flatMap((range) =>
      markWithheld(range, select(portOfRange(service.key, range))),
    );
    return openings.some(({ isWithheld }) => isWithheld)
      ? { ...service, published: [], openings }
      : [];
  });
  if (closed.length === 0 && changed.length === 0) return table;
  return {
    ...table,
    ports: updateEntries(
      table.ports,
      closed.map(([key]) => [key, undefined]),
    ),
    services: updateEntries(
      table.services,
      changed.map((service) => [service.key, service]),
    ),
  };
}

function markWithheld(
  range: PublishedRange,
  withheld: readonly number[],
): readonly PublishedRange[] {
  const toPart = (port: number, count: number) => ({
    ...range,
    port,
    target: range.target + port - range.port,
    count,
  });
  const open = splitRange({ first: range.port, last: range.port + range.count - 1 }, withheld);
  return [
    ...open.map(({ first, last }) => toPart(first, last - first + 1)),
    ...withheld.map((port) => ({ ...toPart(port, 1), isWithheld: true }) as const),
  ];
}

function portOfRoute({ port, address, backend }: PortRoute): TablePort {
  return { service: backend.service, protocol: "tcp", address, published: port };
}

function portOfRange(
  service: ServiceKey,
  { protocol, address, port, count }: PublishedRange,
): TablePort {
  return { service, protocol, address, published: port, count };
}
