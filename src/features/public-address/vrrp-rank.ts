// Decides how strongly this node competes for the floating address.
//
// Normally no node takes the address from a holder that advertises. But advertisements may still
// pass while a holder is cut off from the cluster. So a node that has lost its peers lowers its
// priority, and the others preempt it. A last survivor keeps the address, since nobody preempts it.

import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  memberStatus,
  type Observations,
  tasksOnNode,
} from "../../model/state/index.ts";
import {
  listAddressCandidates,
  listLiveHolders,
} from "../../model/state/network/address-holders.ts";

/**
 * The usual priorities, from 254 down to 59, only order the backups. High ones shorten a takeover,
 * and the step gives each backup 25 ms to hear that the one before it has taken over.
 */
const highestPriority = 254;
const priorityStep = 13;

/**
 * A preempting node stays below all usual priorities. It therefore never
 * displaces a healthy holder, nor one whose daemon is restarting.
 */
const highestPreemptingPriority = 58;

/** A node without any peer has a priority from 1 to 20. */
const maxCountedServices = 9;
const gatewayBonus = 10;
const highestIsolatedPriority = 1 + maxCountedServices + gatewayBonus;

export type ClusterView = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly observations: Observations;
};

export type HostFacts = {
  readonly isHolder: boolean;
  /** Matters only while the node is isolated. */
  readonly reachesGateway: boolean;
};

export type VrrpRank = {
  readonly priority: number;
  /** Whether it takes the address from a holder with a lower priority. */
  readonly preempts: boolean;
};

/** This node must be a candidate. */
export function rankNode(view: ClusterView, host: HostFacts): VrrpRank {
  if (isIsolated(view)) return { priority: rankIsolatedNode(view, host), preempts: true };

  const peers = countLivePeers(view);
  const isInMajority = peers + 1 > view.state.nodes.size / 2;
  const claimsAddress = !host.isHolder && mayHolderBeCutOff(view);
  if (!isInMajority || claimsAddress) {
    // The side with more nodes wins. Equal priorities do not preempt each other.
    const priority = Math.min(highestIsolatedPriority + peers, highestPreemptingPriority);
    return { priority, preempts: true };
  }

  const position = listAddressCandidates(view.state).findIndex(({ id }) => id === view.self);
  return { priority: highestPriority - priorityStep * position, preempts: false };
}

/** Whether there are other nodes, and this one reaches none of them. */
export function isIsolated(view: ClusterView): boolean {
  return view.state.nodes.size > 1 && countLivePeers(view) === 0;
}

/** Whether no live node reports the address, so that an unreachable candidate may have it. */
export function mayHolderBeCutOff(view: ClusterView): boolean {
  if (listLiveHolders(view).length > 0) return false;
  return listAddressCandidates(view.state).some(
    ({ id }) => id !== view.self && memberStatus(view.observations, id) !== "alive",
  );
}

/**
 * When two nodes lose each other, neither knows which has the fault. The one whose gateway responds
 * can still talk to clients. If both or neither can, the one that runs more services is of more use.
 */
function rankIsolatedNode({ self, state }: ClusterView, { reachesGateway }: HostFacts): number {
  const tasks = tasksOnNode(state, self).filter(({ desired }) => desired === "running");
  const services = new Set(tasks.map(({ service }) => service));
  return 1 + Math.min(services.size, maxCountedServices) + (reachesGateway ? gatewayBonus : 0);
}

function countLivePeers({ self, state, observations }: ClusterView): number {
  const peers = [...state.nodes.keys()].filter((id) => id !== self);
  return peers.filter((id) => memberStatus(observations, id) === "alive").length;
}
