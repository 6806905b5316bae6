import type { FirewallPort } from "../../api/contract/index.ts";
import type { NodeId } from "../../lib/index.ts";
import { isLoopback } from "../../model/spec/index.ts";
import type { PortClaim } from "../../model/spec/network/port-claims.ts";
import {
  type ClusterState,
  compareText,
  type Observations,
  statusOf,
} from "../../model/state/index.ts";
import { listExposures } from "../../model/state/network/exposure.ts";
import { findClients } from "../../model/state/network/port-clients.ts";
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
    listExposures(state).some(({ key, ports }) => isIncluded(key) && ports.length > 0)
  );
}

/** A port in mode `host` is open while its task is on the node. */
function listHostModePorts(inputs: PortInputs): readonly FirewallPort[] {
  return listTaskHostPorts(inputs)
    .filter(({ task }) => statusOf(inputs.observations, task) !== undefined)
    .flatMap((port) => toOpenPorts(port, port.task.service, port.allow));
}

/** The proxy enforces a manifest's own list, since it may see the clients behind a load balancer. */
function listIngressModePorts(inputs: PortInputs): readonly FirewallPort[] {
  return listAllPublishedPorts(inputs.state).flatMap((exposed) =>
    toOpenPorts(exposed.port, exposed.key, exposed.limit && findClients(inputs, exposed)),
  );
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
