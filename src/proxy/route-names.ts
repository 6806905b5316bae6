// Names routes for metrics, and classifies published ports by how the proxy handles them.

import { formatBindAddress, isLoopback, type PortSpec } from "../model/spec/index.ts";
import { hostRouteName } from "../model/spec/network/ingress-patterns.ts";
import type { HostRule } from "../model/state/routes/active-rules.ts";

export { hostRouteName };

/** Formats the metrics name of a published port: `:8080` or `10.0.0.1:8080`. */
export function portRouteName(address: string | undefined, port: number): string {
  return formatBindAddress(address ?? "", port);
}

/** Whether the port has a route. UDP ports and large ranges use the discovery table instead. */
export function isRoutedPort({ mode, protocol, published, count }: PortSpec): boolean {
  return mode === "ingress" && protocol === "tcp" && published !== undefined && count === undefined;
}

/**
 * Whether the port is relayed as raw TCP. A loopback client is often the host's own web server,
 * whose X-Forwarded-For must be preserved.
 */
export function isRelayedPort({ appProtocol, address, proxyProtocol }: PortSpec): boolean {
  return (appProtocol === "auto" && isLoopback(address)) || proxyProtocol !== undefined;
}

/** Lists the routes of a service on which proxies parse HTTP and can therefore count requests. */
export function listHttpRouteNames(
  routes: readonly HostRule[],
  ports: readonly PortSpec[],
): readonly string[] {
  const isParsed = (port: PortSpec) =>
    port.isH2c ? !port.proxyProtocol : port.appProtocol !== "tcp" && !isRelayedPort(port);
  return [
    ...routes.map(hostRouteName),
    ...ports
      .filter((port) => isRoutedPort(port) && isParsed(port))
      .map(({ address, published = 0 }) => portRouteName(address, published)),
  ];
}
