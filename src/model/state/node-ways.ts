import type { NodeId } from "../../lib/index.ts";
import type { ClusterState } from "./cluster-state.ts";
import type { Member, Observations } from "./observations.ts";

/**
 * How far a node can be counted on, the best first. `ended`: only its daemon does not run, as while
 * it is upgraded; its containers go on, and its proxy passes on what comes for them. So it may be
 * with one that has not been heard since this daemon started.
 */
export const standings = ["alive", "suspect", "ended"] as const;
export type Standing = (typeof standings)[number];

/** Undefined for a node that is lost, or was never heard of. */
export function standingOf(member: Member | undefined): Standing | undefined {
  if (member === undefined) return undefined;
  const { status, isGone = false } = member;
  if (status === "alive" || status === "suspect") return status;
  return status === "left" || isGone ? "ended" : undefined;
}

/** How traffic gets to a node's one port; by a detour where nobody can connect to it. */
export function wayToNode(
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

/** `host:port`, an IPv6 host in brackets; undefined when it is neither. */
export function splitAddress(
  address: string,
): { readonly host: string; readonly port: number } | undefined {
  const match = /^(?:\[([0-9a-fA-F:.%a-z]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  return host === undefined || !(port >= 1 && port <= 65_535) ? undefined : { host, port };
}
