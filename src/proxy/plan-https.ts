// Decides how ingress TLS coexists with services that publish the HTTPS port.

import type { NodeId, ServiceKey } from "../lib/index.ts";
import { countIndex, filterIndex } from "../lib/map-index.ts";
import { coversPort, type PortSpec } from "../model/spec/index.ts";
import { type ClusterState, type Service, tasksOnNode, templateOf } from "../model/state/index.ts";
import type { OwnedRoute } from "../model/state/routes/backends.ts";

const servicesWithRanges = filterIndex<ServiceKey, Service>(({ spec }) =>
  spec.ports.some(({ count }) => count),
);
const publisherCounts = countIndex(listPublishedTcpPorts);

function listPublishedTcpPorts({ spec }: Service): readonly number[] {
  return spec.ports.flatMap(({ protocol, published }) => (protocol === "tcp" && published) || []);
}

/**
 * Finds the service that holds a node's HTTPS port exclusively: as a `host` mode port bound by the
 * engine, or within a large range, whose connections the proxy does not inspect.
 */
export function findHttpsPortHolder(
  state: ClusterState,
  node: NodeId,
  httpsPort: number,
): ServiceKey | undefined {
  const isHttpsPort = (port: PortSpec) => port.protocol === "tcp" && coversPort(port, httpsPort);
  for (const task of tasksOnNode(state, node)) {
    if (task.result !== undefined) continue;
    if (templateOf(state, task)?.hostPorts.some(isHttpsPort)) return task.service;
  }
  for (const [key, { spec }] of servicesWithRanges(state.services)) {
    if (spec.ports.some((port) => port.mode === "ingress" && port.count && isHttpsPort(port)))
      return key;
  }
  return undefined;
}

export function isHttpsPortPublished({ services }: ClusterState, httpsPort = 0): boolean {
  return publisherCounts(services).has(httpsPort);
}

/**
 * Whether the proxy leaves an ingress rule's TLS alone. Besides `tls: off`, that holds for hosts
 * served by a service that publishes the HTTPS port: its own hosts, and those that predate HTTPS
 * support in the cluster.
 */
export function hasNoTls(state: ClusterState, { key, rule }: OwnedRoute, httpsPort = 0): boolean {
  if (rule.https !== undefined) return rule.https.mode === "off";
  if (!isHttpsPortPublished(state, httpsPort)) return false;
  const service = state.services.get(key);
  return (
    (service !== undefined && listPublishedTcpPorts(service).includes(httpsPort)) ||
    state.https?.plainHosts?.includes(rule.host) === true
  );
}
