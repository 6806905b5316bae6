// Selects the published ports that the kernel refuses while the proxy keeps them bound.

import { isIPv4 } from "node:net";
import { filterIndex } from "../../../lib/map-index.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import type { ClosedPort } from "../../discovery/index.ts";
import type { IndexedTable, PortRoute } from "../../table/indexed-table.ts";
import { dualStackWildcard } from "../sockets/bind.ts";
import { toBinding, withPublicAddress } from "./bindings.ts";
import type { ListenerSet } from "./listener-set.ts";

const selectClosed = filterIndex(({ isClosed }: PortRoute) => isClosed === true);

/** Omits a port that another process holds, and the ports that also serve ingress hosts or nodes. */
export function planClosedPorts(
  { ports, head }: IndexedTable,
  configuration: ProxyConfiguration,
  listeners: Pick<ListenerSet, "isOpen">,
): readonly ClosedPort[] {
  const shared = [configuration.edgePort, configuration.httpPort, configuration.httpsPort];
  const bindings = [...selectClosed(ports).values()]
    .filter(({ port }) => !shared.includes(port))
    .map((route) => toBinding(configuration, route));
  return withPublicAddress(bindings, head.publicAddress)
    .filter(({ port, address }) => listeners.isOpen(port, address))
    .flatMap(({ host, port }): ClosedPort[] => {
      if ([dualStackWildcard, "0.0.0.0", "::"].includes(host)) return [{ port }];
      return isIPv4(host) ? [{ address: host, port }] : [];
    });
}
