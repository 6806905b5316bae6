// Computes the addresses and ports that a proxy binds for a configuration and route table.

import type { ProxyConfiguration } from "../../control-protocol.ts";
import type { ScopedPort } from "../../route-table.ts";
import type { IndexedTable } from "../../table/indexed-table.ts";
import { dualStackWildcard, type PortSharing } from "../sockets/bind.ts";

/** A port as a service requests it: on one address, or on the node's listen address. */
export type RequestedPort = Pick<ScopedPort, "port" | "address">;
/** A requested port with the address that is bound for it. */
export type Binding = RequestedPort & {
  readonly host: string;
  readonly sharing?: PortSharing | undefined;
};

export function toBinding(
  { listenAddress, isEverywhere }: ProxyConfiguration,
  { port, address }: RequestedPort,
): Binding {
  return {
    port,
    address,
    host: address ?? (isEverywhere === true ? dualStackWildcard : listenAddress),
  };
}

/** Repeats the bindings of a specific listen address on the cluster's public address. */
export function withPublicAddress<Some extends Binding>(
  bindings: readonly Some[],
  publicAddress: string | undefined,
): readonly Some[] {
  if (publicAddress === undefined) return bindings;
  const taken = new Set(
    bindings.filter(({ host }) => host === publicAddress).map(({ port }) => port),
  );
  const repeated = bindings
    .filter(({ address, port }) => address === undefined && !taken.has(port))
    .filter(({ host }) => ![dualStackWildcard, "0.0.0.0", "::"].includes(host))
    .map((binding) => ({ ...binding, address: publicAddress, host: publicAddress }));
  return [...bindings, ...repeated];
}

/** Returns the HTTPS port, or undefined while no route uses TLS. */
export function desiredHttpsPort(
  { httpsPort }: ProxyConfiguration,
  { hostRoutes }: IndexedTable,
): number | undefined {
  return hostRoutes.values().some((routes) => routes.some(({ hasNoTls }) => !hasNoTls))
    ? httpsPort
    : undefined;
}

/** Whether a published port overlaps an ingress listener, and so must be served through it. */
export function sharesIngressPort(
  configuration: ProxyConfiguration,
  httpsPort: number | undefined,
  { port, address }: RequestedPort,
): boolean {
  if (port !== configuration.httpPort && port !== httpsPort) return false;
  const { host } = toBinding(configuration, { port });
  if (address === undefined || [address, dualStackWildcard, "::"].includes(host)) return true;
  return host === "0.0.0.0" && !address.includes(":");
}

/** Lists everything that a proxy with this table listens on. */
export function listBindings(
  configuration: ProxyConfiguration,
  table: IndexedTable | undefined,
): readonly Binding[] {
  const httpsPort =
    table && !table.head.httpsPortHolder ? desiredHttpsPort(configuration, table) : undefined;
  const published = [...(table?.ports.values() ?? [])].filter(
    (port) => !sharesIngressPort(configuration, httpsPort, port),
  );
  const own = [configuration.edgePort, configuration.httpPort, httpsPort].flatMap((port) =>
    port === undefined ? [] : { port },
  );
  return [...own, ...published].map((port) => {
    const isShared = configuration.workers !== undefined && port.port !== configuration.edgePort;
    return { ...toBinding(configuration, port), ...(isShared && { sharing: "first" }) };
  });
}
