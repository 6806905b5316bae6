// Finds the cluster's public address, the nodes that may hold it, and those that do.

import { nodeId } from "../../../lib/index.ts";
import type { Automation } from "../automation/automation.ts";
import { maxAddressCandidates, type PublicAddressSpec } from "../automation/public-address.ts";
import { findAutomation } from "../automation/records.ts";
import { type ClusterNode, type ClusterState, compareText } from "../cluster-state.ts";
import { meetsConstraint } from "../constraints.ts";
import { splitAddress } from "../node-routes.ts";
import { memberStatus, type Observations } from "../observations.ts";

export type PublicAddress = Automation<"publicAddress">;

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

export const publicAddressName = { kind: "publicAddress", name: "cluster" } as const;

export function findAddressRecord(state: ClusterState): PublicAddress | undefined {
  return findAutomation(state, publicAddressName.kind, publicAddressName.name);
}

/** Returns the record unless it is suspended. */
export function findActiveAddress(state: ClusterState): PublicAddress | undefined {
  const record = findAddressRecord(state);
  return record?.spec.isSuspended ? undefined : record;
}

/** Returns the public address if keepalived moves it. */
export function findFloatingAddress(state: ClusterState): string | undefined {
  const spec = findActiveAddress(state)?.spec;
  return spec?.hook ? undefined : spec?.address;
}

/** A node's advertised address without its port. */
export function hostOf({ address }: ClusterNode): string {
  return splitAddress(address)?.host ?? address;
}

/** The nodes that may hold the address, oldest first, so that a new node displaces none. */
export function listAddressCandidates(
  state: ClusterState,
  spec: PublicAddressSpec | undefined = findActiveAddress(state)?.spec,
): readonly ClusterNode[] {
  if (spec === undefined) return [];
  const isSelected = (node: ClusterNode) =>
    spec.constraints.every((constraint) =>
      meetsConstraint(constraint, { node, report: undefined }),
    );
  return [...state.nodes.values().filter(isSelected)]
    .sort((a, b) => a.admittedAtMs - b.admittedAtMs || compareText(a.id, b.id))
    .slice(0, maxAddressCandidates);
}

/** The nodes that are known to hold the address, or the one that the hook has moved it to. */
export function listAddressHolders(cluster: Cluster): readonly ClusterNode[] {
  const { state } = cluster;
  const record = findActiveAddress(state);
  if (record?.spec.hook) {
    const { status, generation } = record;
    const isDelivered = status?.isDelivered && status.generation === generation;
    const preferred = isDelivered ? state.nodes.get(nodeId(status.preferred.id)) : undefined;
    return preferred ? [preferred] : [];
  }
  const liveHolders = listLiveHolders(cluster);
  return liveHolders.length > 0 ? liveHolders : listUnreachableHolders(cluster);
}

/** The nodes that cannot report, but whose advertisements a live node hears. */
function listUnreachableHolders({ state, observations }: Cluster): readonly ClusterNode[] {
  const isAlive = ({ id }: ClusterNode) => memberStatus(observations, id) === "alive";
  const candidates = listAddressCandidates(state);
  const advertisers = candidates
    .filter(isAlive)
    .map(({ id }) => observations.reports.get(id)?.vrrp?.advertiser);
  return candidates.filter((node) => !isAlive(node) && advertisers.includes(hostOf(node)));
}

/** The live nodes that report holding the floating address. */
export function listLiveHolders({ state, observations }: Cluster): readonly ClusterNode[] {
  return listAddressCandidates(state).filter(
    ({ id }) =>
      memberStatus(observations, id) === "alive" && observations.reports.get(id)?.vrrp?.isHolder,
  );
}

/** The candidates that could take the address now. */
export function listAvailableCandidates({ state, observations }: Cluster): readonly ClusterNode[] {
  const needsKeepalived = findFloatingAddress(state) !== undefined;
  return listAddressCandidates(state).filter(
    ({ id }) =>
      memberStatus(observations, id) === "alive" &&
      (!needsKeepalived || observations.reports.get(id)?.vrrp !== undefined),
  );
}

/** Whether a node's proxy and keepalived may be running. Both outlive its daemon. */
export function mayBeServing({ members, reports }: Observations, { id }: ClusterNode): boolean {
  const member = members.get(id);
  // A primary announces every stop of its daemon. A host that shuts down releases the address first.
  if (member?.status === "left") return reports.get(id)?.vrrp?.isHolder === true;
  return member?.status === "alive" || member?.status === "suspect" || member?.isGone === true;
}
