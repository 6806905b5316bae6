import { nodeWarning } from "../model/reasons/warning.ts";
import { atAddress, portsText } from "../model/spec/index.ts";
import type { PortProblem } from "./control-protocol.ts";
import type { HostRoute, NarrowPort, RoutePlan } from "./route-table.ts";
import { isGuarded, movesPath } from "./rules/kinds.ts";

/** The first that knows ports on one address, long ranges, and how to share its HTTP port. */
const narrowPortsRevision = 4;

/** The first that serves HTTPS. */
export const httpsRevision = 4;

/** The first that knows the rules of routes, and the PROXY protocol. */
const rulesRevision = 4;

type Process = { readonly revision: number; readonly socketPath: string };

/** Its socket is for the daemon's user alone. */
export function toStopProxy(socketPath: string): string {
  return `sudo skein proxy --stop --socket ${socketPath}`;
}

/** The ports that a proxy leaves closed without a word, since it does not know their kind. */
export function portsUnknownTo(
  { revision, socketPath }: Process,
  plan: RoutePlan | undefined,
): readonly PortProblem[] {
  if (revision >= narrowPortsRevision || plan === undefined) return [];
  const tcp: readonly NarrowPort[] = [
    ...(plan.narrowPorts ?? []),
    ...plan.publishedPorts.filter((each) => each.proxyProtocol),
  ];
  const ports = [
    ...tcp.map((each) => ({ ...each, protocol: "tcp", count: 1 })),
    ...(plan.names?.services ?? []).flatMap(({ openings = [] }) => openings),
  ];
  return ports.map(({ port, count, address, protocol }) => ({
    port,
    ...(protocol === "udp" && { protocol }),
    ...(address && { address }),
    ...nodeWarning(
      "port_closed",
      `Port ${atAddress(address, portsText(port, count))}/${protocol} is closed: the proxy runs since before the upgrade`,
      { remedy: `Have it replaced: ${toStopProxy(socketPath)}` },
    ),
  }));
}

/** Hosts with rules that it would skip. It knows one spelling of a path, so all their paths count. */
export function hostsClosedAt(revision: number, plan: RoutePlan | undefined): ReadonlySet<string> {
  const routes = revision >= rulesRevision ? [] : (plan?.hostRoutes ?? []);
  const ruled = routes.filter(({ options = {} }) => isGuarded(options) || movesPath(options));
  return new Set(ruled.map(({ host }) => host));
}

/** What a proxy can be trusted with: where it would let in who must stay out, it finds no replica. */
export function planFor(revision: number, plan: RoutePlan): RoutePlan {
  if (revision >= rulesRevision) return plan;
  const closed = hostsClosedAt(revision, plan);
  const hostRoutes = heaviestOnly(plan.hostRoutes).map((route) =>
    closed.has(route.host)
      ? { host: route.host, path: "/", backend: { ...route.backend, endpoints: [] } }
      : route,
  );
  // A client would write the header that the replica believes.
  const publishedPorts = plan.publishedPorts.filter((port) => port.proxyProtocol === undefined);
  return { ...plan, hostRoutes, publishedPorts };
}

/** It knows one service for a route, and might take the one that only stands by. */
function heaviestOnly(routes: readonly HostRoute[]): readonly HostRoute[] {
  const rising = routes.toSorted((a, b) => (a.options?.weight ?? 0) - (b.options?.weight ?? 0));
  return [...new Map(rising.map((route) => [route.host + route.path, route])).values()];
}
