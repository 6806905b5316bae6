// Determines whether and how a proxy can send traffic to another node.

import type { NodeId } from "../../lib/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { Member, Observations } from "./observations.ts";

/**
 * A node's availability for traffic, best first. `ended` means that only its daemon is down, as
 * during an upgrade, while its containers and proxy keep running. The same may hold for a node not
 * seen since this daemon started.
 */
export const nodeAvailabilities = ["alive", "suspect", "ended"] as const;
export type NodeAvailability = (typeof nodeAvailabilities)[number];

/** Returns undefined for a failed or unknown node. */
export function availabilityOf(member: Member | undefined): NodeAvailability | undefined {
  if (member === undefined) return undefined;
  const { status, isGone = false } = member;
  if (status === "alive" || status === "suspect") return status;
  return status === "left" || isGone ? "ended" : undefined;
}

/**
 * Returns the route to a node's cluster port. `isDetour` selects the relay, for a node that only
 * dials out.
 */
export function routeToNode(
  { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
  nodeId: NodeId,
) {
  const address = splitAddress(state.nodes.get(nodeId)?.address ?? "");
  const { isDialOutOnly: isDetour, proxyPid, isUpgrading } = observations.reports.get(nodeId) ?? {};
  return (
    address && {
      nodeId,
      ...address,
      ...(isDetour && { isDetour }),
      ...(proxyPid !== undefined && { proxyPid }),
      ...(isUpgrading && { isUpgrading }),
    }
  );
}

/** Parses `host:port`, with an IPv6 host in brackets. Returns undefined if it is invalid. */
export function splitAddress(
  address: string,
): { readonly host: string; readonly port: number } | undefined {
  const match = /^(?:\[([0-9a-fA-F:.%a-z]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  return host === undefined || !(port >= 1 && port <= 65_535) ? undefined : { host, port };
}
