// Applies network policies to the tasks of a discovery table: to single connections in the proxy,
// and as packet filters to the traffic that does not pass through it.

import { splitServiceKey } from "../../lib/index.ts";
import {
  externalClient,
  findDeniedDirection,
  matchesPeers,
  type Party,
  resolvePort,
  type TargetPort,
} from "../../model/state/policies/evaluate-policy.ts";
import {
  type Direction,
  directions,
  type PolicyPort,
  type PolicyRule,
} from "../../model/state/policies/policy-record.ts";
import type { DiscoveryTask } from "./discovery-table.ts";
import type { FilterRule, PodFilter } from "./nat-plan.ts";
import { type ServiceDirectory, type ServiceTask, targetPortOf } from "./service-directory.ts";

function toParty({ service, task: { address, policy } }: ServiceTask): Party {
  return { namespace: splitServiceKey(service.key).namespace, address, policy };
}

/**
 * Returns why a connection to the port of a virtual IP may not go to this task behind it. A source
 * that is no task counts as an external client.
 */
export function findPodDenial(
  directory: ServiceDirectory,
  from: ServiceTask | undefined,
  task: DiscoveryTask,
  { protocol, port }: TargetPort,
) {
  // Behind a frontend, `task` is a copy without the policy.
  const to = directory.tasks.get(task.id);
  if ((from?.task.policy ?? to?.task.policy) === undefined || from?.task.id === task.id)
    return undefined;
  const target = { protocol, port: targetPortOf(task, protocol, port) ?? port };
  const direction = findDeniedDirection(
    from ? toParty(from) : externalClient,
    to ? toParty(to) : {},
    target,
  );
  return (
    direction &&
    ({
      from: from?.service.key ?? "machine",
      to: to?.service.key ?? "",
      why: `${direction}_policy`,
    } as const)
  );
}

/** Like `findPodDenial`, on the client's node. A node may always reach its own pods, as probes do. */
export function checkPodPolicy(
  directory: ServiceDirectory,
  origin: ServiceTask | "machine" | "outside",
  task: DiscoveryTask,
  port: TargetPort,
) {
  if (origin === "machine" && task.nodeId === directory.table.self) return undefined;
  return findPodDenial(directory, typeof origin === "string" ? undefined : origin, task, port);
}

/** A local container, by its bridge address. */
type Neighbour = Party & { readonly bridgeAddress: string };

/** Plans one filter for each distinct set of rules among the local pods. */
export function planPodFilters({ containers }: ServiceDirectory): readonly PodFilter[] {
  const local = [...containers].map(([bridgeAddress, each]) => ({
    ...toParty(each),
    bridgeAddress,
  }));
  return directions.flatMap((direction) => {
    const groups = Map.groupBy(
      local.filter(({ policy }) => policy?.[direction]),
      ({ policy }) => JSON.stringify([policy?.[direction], policy?.ports]),
    );
    return [...groups.values()].map((members) => ({
      direction,
      members: addressesOf(members),
      rules: planFilterRules(direction, members[0] ?? {}, local),
    }));
  });
}

function planFilterRules(
  direction: Direction,
  pod: Party,
  local: readonly Neighbour[],
): readonly FilterRule[] {
  const clauses = (pod.policy?.[direction] ?? []).flatMap((rule) =>
    (rule.ports ?? [undefined]).map((port) => ({ rule, port })),
  );
  const allow = (
    peers: readonly string[] | undefined,
    port: PolicyPort | undefined,
    peer: Party = {},
  ): FilterRule[] => {
    const ports = port && resolvePort(port, direction === "ingress" ? pod : peer);
    return peers?.length === 0 || (port && !ports) ? [] : [{ isAllowed: true, peers, ports }];
  };
  const neighbours = clauses.flatMap(({ rule, port }) => {
    const matching = local.filter((peer) => matchesPeers(rule, peer));
    if (direction === "egress" && port && "name" in port)
      return matching.flatMap((peer) => allow([peer.bridgeAddress], port, peer));
    return allow(rule.peers && addressesOf(matching), port);
  });
  const blocks = clauses.flatMap(({ rule, port }) =>
    listCidrs(rule).flatMap((cidr) => allow([cidr], port)),
  );
  // A block matches a container by its virtual IP, never by its bridge address.
  return blocks.length === 0
    ? neighbours
    : [...neighbours, { isAllowed: false, peers: addressesOf(local) }, ...blocks];
}

function listCidrs({ peers = [] }: PolicyRule): readonly string[] {
  return peers.flatMap((peer) => ("cidrs" in peer ? peer.cidrs : []));
}

function addressesOf(neighbours: readonly Neighbour[]): readonly string[] {
  return neighbours.map(({ bridgeAddress }) => bridgeAddress);
}
