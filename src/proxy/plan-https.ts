// Decides how ingress TLS coexists with services that publish the HTTPS port.

import type { NodeId, ServiceKey } from "../lib/index.ts";
import { coversPort, type IngressRule, type PortSpec } from "../model/spec/index.ts";
import { type ClusterState, templateOf } from "../model/state/index.ts";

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
  for (const task of state.tasks.values()) {
    if (task.nodeId !== node || task.result !== undefined) continue;
    if (templateOf(state, task)?.hostPorts.some(isHttpsPort)) return task.service;
  }
  for (const [key, { spec }] of state.services) {
    if (spec.ports.some((port) => port.mode === "ingress" && port.count && isHttpsPort(port)))
      return key;
  }
  return undefined;
}

/**
 * Returns a predicate for the ingress rules whose TLS the proxy does not terminate. Besides `tls:
 * off`, these are hosts served by a service that publishes the HTTPS port: its own hosts, and those
 * that predate HTTPS support in the cluster.
 */
export function createNoTlsPredicate(
  { services, https }: ClusterState,
  httpsPort: number | undefined,
): (service: ServiceKey, rule: IngressRule) => boolean {
  const isHttpsPort = ({ protocol, published }: PortSpec) =>
    protocol === "tcp" && published === (httpsPort ?? 0);
  const publishers = [...services].flatMap(([key, { spec }]) =>
    spec.ports.some(isHttpsPort) ? key : [],
  );
  const legacyHosts = new Set(publishers.length > 0 ? https?.plainHosts : []);
  return (service, rule) =>
    rule.https === undefined
      ? publishers.includes(service) || legacyHosts.has(rule.host)
      : rule.https.mode === "off";
}
