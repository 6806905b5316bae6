import type { IContainerPort } from "kubernetes-models/v1/ContainerPort";
import type { PortSpec, TaskTemplate } from "../../../model/spec/index.ts";
import { findDatabaseName } from "../../../model/spec/network/database-ports.ts";
import type { Part, PodContext } from "./pod-context.ts";

/** Collects the ports of all long-running containers, which share the pod's network. */
export function compilePorts({ spec, path, findings }: PodContext): Part<TaskTemplate> {
  const sidecars = spec.initContainers?.filter((each) => each.restartPolicy === "Always") ?? [];
  const declared = [...spec.containers, ...sidecars].flatMap(({ ports = [] }) => ports);
  const ports = declared.map((port) => ({
    ...(port.name && { name: port.name }),
    port: port.containerPort,
    protocol: protocolOf(port),
  }));
  // On the host's network, the program chooses its own addresses.
  const warnings = spec.hostNetwork ? [] : declared.flatMap(describeExposedDatabase);
  for (const warning of warnings) findings.warn(path, warning);
  const tcpPorts = ports.filter(({ protocol }) => protocol === "tcp").map(({ port }) => port);
  return {
    sandbox: { ports },
    exposedPorts: [...new Set(tcpPorts)].sort((a, b) => a - b),
    // On the host's network, every declared port is taken on the node.
    hostPorts: declared.filter(({ hostPort }) => hostPort || spec.hostNetwork).map(toHostPort),
  };
}

function describeExposedDatabase(port: IContainerPort): readonly string[] {
  const { containerPort, hostPort, hostIP } = port;
  const database = findDatabaseName(containerPort);
  if (database === undefined || !hostPort || hostIP || protocolOf(port) !== "tcp") return [];
  return [
    `the ${database} port ${containerPort} is published on all addresses of the pod's node. Remove hostPort, or keep it private with hostIP: 127.0.0.1. If it is meant to be public, set hostIP: 0.0.0.0`,
  ];
}

function toHostPort(port: IContainerPort): PortSpec {
  const { containerPort, hostPort, hostIP } = port;
  return {
    target: containerPort,
    published: hostPort || containerPort,
    ...(hostIP && hostIP !== "0.0.0.0" && { address: hostIP }),
    protocol: protocolOf(port),
    mode: "host",
    appProtocol: "tcp",
  };
}

function protocolOf({ protocol }: IContainerPort): "tcp" | "udp" {
  return protocol === "UDP" ? "udp" : "tcp";
}
