// Decides this node's part in VRRP, from its last committed state. That needs no quorum.

import {
  ipAddressSchema,
  maxAddressCandidates,
} from "../../model/state/automation/public-address.ts";
import {
  findFloatingAddress,
  hostOf,
  listAddressCandidates,
  listAvailableCandidates,
  listLiveHolders,
  mayBeServing,
} from "../../model/state/network/address-holders.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";
import type { ClusterView } from "./vrrp-rank.ts";

export type VrrpPlan = {
  readonly address: string;
  /** This node's advertised address. */
  readonly source: string;
  readonly peers: readonly string[];
  /** A drained node still proxies, so it holds the address if no other node can. */
  readonly holdsWhileDrained: boolean;
};

/**
 * Returns undefined if this node must not run keepalived. `formerPeers` keep getting advertisements:
 * a node that has not learned of its removal would take their absence for the holder's death.
 */
export function planVrrp(
  inputs: ClusterView,
  formerPeers: readonly string[],
): VrrpPlan | undefined {
  const { self, state } = inputs;
  const address = findFloatingAddress(state);
  const candidates = listAddressCandidates(state);
  const own = candidates.find(({ id }) => id === self);
  if (address === undefined || own === undefined) return undefined;
  const source = hostOf(own);
  const peers = [...new Set([...candidates.map(hostOf), ...formerPeers])]
    .filter((peer) => peer !== source && isSameFamily(peer, address))
    .slice(0, 2 * maxAddressCandidates);
  return {
    address,
    source,
    peers,
    holdsWhileDrained: !isInService(own) && !listAvailableCandidates(inputs).some(isInService),
  };
}

/** Whether a holder does not advertise to this node yet, which would then become a second one. */
export function isUnknownToHolder(
  { self, state, observations }: ClusterView,
  source: string,
): boolean {
  // Once a live node holds the address, the last reports of stopped daemons are outdated.
  const liveHolders = listLiveHolders({ state, observations });
  const nodes = liveHolders.length > 0 ? liveHolders : [...state.nodes.values()];
  return nodes.some((node) => {
    const vrrp = observations.reports.get(node.id)?.vrrp;
    if (node.id === self || !vrrp?.isHolder) return false;
    return mayBeServing(observations, node) && !vrrp.peers.includes(source);
  });
}

/** False for a host name. */
export function isSameFamily(host: string, address: string): boolean {
  return ipAddressSchema.safeParse(host).success && host.includes(":") === address.includes(":");
}
