import type { NodeId, ServiceKey } from "../lib/index.ts";
import { covers, type IngressRule, type PortSpec } from "../model/spec/index.ts";
import { type ClusterState, templateOf } from "../model/state/index.ts";

/**
 * The service that has a node's HTTPS port in a way that cannot be shared: by the engine, for a task
 * in mode `host`, or within a long range, whose connections nobody reads.
 */
export function httpsPortHolder(
  state: ClusterState,
  node: NodeId,
  httpsPort: number,
): ServiceKey | undefined {
  const isIt = (port: PortSpec) => port.protocol === "tcp" && covers(port, httpsPort);
  for (const task of state.tasks.values()) {
    if (task.nodeId !== node || task.result !== undefined) continue;
    if (templateOf(state, task)?.hostPorts.some(isIt)) return task.service;
  }
  for (const [key, { spec }] of state.services) {
    if (spec.ports.some((port) => port.mode === "ingress" && port.count && isIt(port))) return key;
  }
  return undefined;
}

/**
 * Tells the rules for which the proxy ends no TLS. Besides `tls: off`, these are names that get it
 * from a service that publishes the port: its own, and all that it had before there was HTTPS here.
 */
export function withoutTls(
  { services, https }: ClusterState,
  httpsPort: number | undefined,
): (service: ServiceKey, rule: IngressRule) => boolean {
  const isIt = ({ protocol, published }: PortSpec) =>
    protocol === "tcp" && published === (httpsPort ?? 0);
  const publishers = [...services].flatMap(([key, { spec }]) => (spec.ports.some(isIt) ? key : []));
  const older = new Set(publishers.length > 0 ? https?.plainHosts : []);
  return (service, rule) =>
    rule.https === undefined
      ? publishers.includes(service) || older.has(rule.host)
      : rule.https.mode === "off";
}
