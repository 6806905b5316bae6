// Predicts which services lose connections when the proxies of some nodes close theirs.

import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { networksOf } from "../../model/spec/network/network-names.ts";

type RunningService = {
  readonly key: string;
  /** The nodes of all its running tasks, and of those that listen on a TCP port. */
  readonly nodes: Set<string>;
  readonly listeningNodes: Set<string>;
};

export type Workloads = {
  readonly services: readonly Pick<ServiceView, "namespace" | "name" | "spec">[];
  readonly tasks: readonly Pick<
    TaskView,
    "namespace" | "service" | "node" | "status" | "listens"
  >[];
};

/**
 * Lists the services that may be an end of a connection that `isCut` selects by its nodes. No node
 * reports its connections, so any two services count that share a network, if one of them listens.
 */
export function listAffectedServices(
  workloads: Workloads,
  isCut: (clientNode: string, serverNode: string) => boolean,
): readonly string[] {
  const affected = new Set<string>();
  for (const members of groupByNetwork(workloads).values()) {
    const clientNodes = [...new Set(members.flatMap(({ nodes }) => [...nodes]))];
    const serverNodes = [...new Set(members.flatMap(({ listeningNodes }) => [...listeningNodes]))];
    const cutClients = new Set(
      clientNodes.filter((from) => serverNodes.some((to) => isCut(from, to))),
    );
    const cutServers = new Set(
      serverNodes.filter((to) => clientNodes.some((from) => isCut(from, to))),
    );
    for (const { key, nodes, listeningNodes } of members) {
      const isClient = !nodes.isDisjointFrom(cutClients);
      const isServer = !listeningNodes.isDisjointFrom(cutServers);
      if (isClient || isServer) affected.add(key);
    }
  }
  return [...affected].sort();
}

function groupByNetwork({ services, tasks }: Workloads): ReadonlyMap<string, RunningService[]> {
  const byKey = new Map<string, RunningService>();
  const byNetwork = new Map<string, RunningService[]>();
  for (const { namespace, name, spec } of services) {
    const key = `${namespace}/${name}`;
    const service = { key, nodes: new Set<string>(), listeningNodes: new Set<string>() };
    byKey.set(key, service);
    for (const network of networksOf(spec)) byNetwork.getOrInsert(network, []).push(service);
  }
  for (const { namespace, service: name, node, status, listens } of tasks) {
    const service = byKey.get(`${namespace}/${name}`);
    if (service === undefined || status !== "running") continue;
    service.nodes.add(node);
    const mayListen = listens === undefined || listens.some((port) => !port.endsWith("/udp"));
    if (mayListen) service.listeningNodes.add(node);
  }
  return byNetwork;
}
