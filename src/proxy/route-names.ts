import { atAddress, isLoopback, type PortSpec, type ServiceSpec } from "../model/spec/index.ts";

/** What figures call the way by a host name: `shop.example/api`. */
export function hostRouteName({ host, path }: { readonly host: string; readonly path: string }) {
  return host + path;
}

/** What they call the way by a published port: `:8080`, or `10.0.0.1:8080`. */
export function portRouteName(address: string | undefined, port: number): string {
  return atAddress(address ?? "", port);
}

/** Datagrams and long ranges travel as calls do, by the table of names. */
export function isRoutedPort({ mode, protocol, published, count }: PortSpec): boolean {
  return mode === "ingress" && protocol === "tcp" && published !== undefined && count === undefined;
}

/** Who calls on loopback is often the machine's own web server, whose X-Forwarded-For has to arrive. */
export function isRelayedPort({ appProtocol, address, proxyProtocol }: PortSpec): boolean {
  return (appProtocol === "auto" && isLoopback(address)) || proxyProtocol !== undefined;
}

/** The ways to a service on which proxies read requests, and so can count them. */
export function countedRoutesOf({ ingress, ports }: ServiceSpec): readonly string[] {
  const isRead = (port: PortSpec) =>
    port.isH2c ? !port.proxyProtocol : port.appProtocol !== "tcp" && !isRelayedPort(port);
  return [
    ...ingress.map(hostRouteName),
    ...ports
      .filter((port) => isRoutedPort(port) && isRead(port))
      .map(({ address, published = 0 }) => portRouteName(address, published)),
  ];
}
