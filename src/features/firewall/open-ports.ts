import type { FirewallPort } from "../../api/contract/index.ts";
import type { NodeId } from "../../lib/index.ts";
import { isLoopback, type PortSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  compareText,
  isFinal,
  type Observations,
  statusOf,
  tasksOnNode,
  templateOf,
} from "../../model/state/index.ts";
import { listAllPublishedPorts } from "../../model/state/network/published-ports.ts";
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
    ...listAllPublishedPorts(inputs.state).flatMap(({ key, port }) =>
      isIncluded(key) ? toOpenPorts(port, key) : [],
    ),
    ...(omitsHostMode
      ? []
      : listTaskHostPorts(inputs).filter(({ purpose }) => isIncluded(purpose))),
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

/**
 * Returns the ports published in `host` mode. Dynamically assigned ones come from the task's
 * status.
 */
function listTaskHostPorts({ state, observations, self }: PortInputs): readonly FirewallPort[] {
  return tasksOnNode(state, self).flatMap((task) => {
    const status = statusOf(observations, task);
    if (status === undefined || isFinal(status)) return [];
    const ports = templateOf(state, task)?.hostPorts ?? [];
    const chosen = status.hostPorts.filter(
      ({ hostPort, protocol }) =>
        !ports.some((port) => port.published === hostPort && port.protocol === protocol),
    );
    return ports.flatMap((port) =>
      port.published === undefined
        ? chosen
            .filter(({ target, protocol }) => target === port.target && protocol === port.protocol)
            .flatMap(({ hostPort }) => toOpenPorts({ ...port, published: hostPort }, task.service))
        : toOpenPorts(port, task.service),
    );
  });
}

function toOpenPorts(port: PortSpec, purpose: string): readonly FirewallPort[] {
  const { protocol, published: first, count = 1, address } = port;
  if (first === undefined || isLoopback(address)) return [];
  return [{ protocol, first, last: first + count - 1, ...(address && { address }), purpose }];
}

/** Merges adjacent ranges, because cloud firewalls allow only a few rules. */
function mergeRanges(ports: readonly FirewallPort[]): readonly FirewallPort[] {
  const groupKey = ({ protocol, address, purpose }: FirewallPort) =>
    `${protocol} ${address} ${purpose}`;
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
