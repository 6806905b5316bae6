import type { FirewallPort } from "../../api/contract/index.ts";
import type { NodeId } from "../../lib/index.ts";
import { isLoopback } from "../../model/spec/index.ts";
import { type PortClaim, portsConflict } from "../../model/spec/network/port-claims.ts";
import { publishedByFrontends } from "../../model/state/frontends/frontend.ts";
import {
  type ClusterState,
  compareText,
  type Observations,
  statusOf,
} from "../../model/state/index.ts";
import { createClientFinder, listPrivateClients } from "../../model/state/network/port-clients.ts";
import { isClosed, listLimitedFrontendPorts } from "../../model/state/network/private-ports.ts";
import { listAllPublishedPorts } from "../../model/state/network/published-ports.ts";
import { listTaskHostPorts } from "../../model/state/network/task-host-ports.ts";
import { listAllRules } from "../../model/state/routes/backends.ts";

type PortInputs = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly self: NodeId;
  readonly clusterPort: number;
  readonly httpPort: number;
  readonly httpsPort?: number | undefined;
};

export function tcpPort(port: number, purpose: string): FirewallPort {
  return { protocol: "tcp", first: port, last: port, purpose };
}

type PortFilter = { readonly namespace?: string | undefined; readonly omitsHostMode?: boolean };

/** Returns the ports that the cluster needs open on one node, in a deterministic order. */
export function planOpenPorts(
  inputs: PortInputs,
  { namespace, omitsHostMode }: PortFilter = {},
): readonly FirewallPort[] {
  const isIncluded = (key: string) => namespace === undefined || key.startsWith(`${namespace}/`);
  const hasHosts = listAllRules(inputs.state).some(({ key }) => isIncluded(key));
  return mergeRanges([
    tcpPort(inputs.clusterPort, "cluster"),
    ...(hasHosts ? [tcpPort(inputs.httpPort, "http")] : []),
    ...(hasHosts && inputs.httpsPort !== undefined ? [tcpPort(inputs.httpsPort, "https")] : []),
    ...listIngressModePorts(inputs).filter(({ purpose }) => isIncluded(purpose)),
    ...(omitsHostMode
      ? []
      : listHostModePorts(inputs).filter(({ purpose }) => isIncluded(purpose))),
  ]);
}

/** Whether a namespace takes any traffic from outside the cluster. */
export function needsOpenPorts(state: ClusterState, namespace: string): boolean {
  const isIncluded = (key: string) => key.startsWith(`${namespace}/`);
  return (
    listAllRules(state).some(({ key }) => isIncluded(key)) ||
    listAllPublishedPorts(state).some(({ key }) => isIncluded(key)) ||
    state.services
      .entries()
      .some(([key, { spec }]) => isIncluded(key) && spec.template.hostPorts.length > 0)
  );
}

/** A port in mode `host` is open while its task is on the node. */
function listHostModePorts(inputs: PortInputs): readonly FirewallPort[] {
  return listTaskHostPorts(inputs)
    .filter(({ task }) => statusOf(inputs.observations, task) !== undefined)
    .flatMap((port) => toOpenPorts(port, port.task.service, port.allow));
}

function listIngressModePorts(inputs: PortInputs): readonly FirewallPort[] {
  const { state } = inputs;
  const ofServices = [...state.services].flatMap(([key, service]) => {
    const findClients = createClientFinder(inputs, service);
    return service.spec.ports.flatMap((port) => toOpenPorts(port, key, findClients(port)));
  });
  const ofFrontends = publishedByFrontends(state).flatMap(({ key, frontend, port }) => {
    const limited = listLimitedFrontendPorts(state, frontend).find((each) =>
      portsConflict(each.port, port),
    );
    if (limited === undefined) return toOpenPorts(port, key, undefined);
    return isClosed(limited, [inputs]) ? [] : toOpenPorts(port, key, listPrivateClients(state));
  });
  return [...ofServices, ...ofFrontends];
}

function toOpenPorts(
  { protocol, published: first, count = 1, address }: PortClaim,
  purpose: string,
  sources: FirewallPort["sources"],
): readonly FirewallPort[] {
  if (first === undefined || isLoopback(address) || sources?.length === 0) return [];
  const last = first + count - 1;
  return [
    { protocol, first, last, ...(address && { address }), ...(sources && { sources }), purpose },
  ];
}

/** Merges adjacent ranges, because cloud firewalls allow only a few rules. */
function mergeRanges(ports: readonly FirewallPort[]): readonly FirewallPort[] {
  const groupKey = ({ protocol, address, sources, purpose }: FirewallPort) =>
    `${protocol} ${address} ${sources} ${purpose}`;
  const ranges: FirewallPort[] = [];
  const latest = new Map<string, FirewallPort>();
  const sorted = ports.toSorted(
    (a, b) => a.first - b.first || compareText(groupKey(a), groupKey(b)),
  );
  for (const port of sorted) {
    const before = latest.get(groupKey(port));
    if (before !== undefined && port.first <= before.last + 1) {
      before.last = Math.max(before.last, port.last);
    } else {
      const range = { ...port };
      latest.set(groupKey(port), range);
      ranges.push(range);
    }
  }
  return ranges;
}
