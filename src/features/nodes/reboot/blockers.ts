// Decides whether the cluster is healthy enough for a node to reboot.

import type { RebootBlocker } from "../../../api/contract/cluster/reboot.ts";
import type { ProtectedVolumeView } from "../../../api/contract/storage/replication.ts";
import { protectedVolumeViews } from "../../../api/views/protected-volumes.ts";
import { type ClusterFacts, serviceViews } from "../../../api/views/service-views.ts";
import { type NodeId, serviceKey } from "../../../lib/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { type ClusterNode, memberStatus } from "../../../model/state/index.ts";
import {
  findFloatingAddress,
  listAddressCandidates,
  listAvailableCandidates,
} from "../../../model/state/network/address-holders.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";

/** What a node says about itself when asked. Unlike gossip, it is never from before a reboot. */
export type HostStatus = {
  readonly bootId: string;
  readonly isGoingDown: boolean;
  /** It has started, follows a leader, and has the current state. */
  readonly isCaughtUp: boolean;
};

/** The states in which a volume has no operation under way, and no standby to wait for. */
const restingStates = ["protected", "single", "plain", "pending"];

/** `hosts` has the nodes that responded. */
export function listRebootBlockers(
  facts: ClusterFacts,
  hosts: ReadonlyMap<NodeId, HostStatus>,
): RebootBlocker[] {
  const blockers: RebootBlocker[] = [];
  for (const node of facts.state.nodes.values()) {
    const problem = findNodeProblem(facts, node, hosts.get(node.id));
    if (problem)
      blockers.push({ kind: "node", name: node.name, message: `${node.name} ${problem}` });
  }
  if (!facts.log.hasQuorum)
    blockers.push({ kind: "cluster", name: "cluster", message: "there is no leader" });
  const address = findFloatingAddress(facts.state);
  if (address !== undefined && lacksSpareHolder(facts)) {
    const message = `too few nodes run keepalived for ${address}`;
    blockers.push({ kind: "address", name: address, message });
  }
  return [...blockers, ...listUnprotectedVolumes(facts), ...listIncompleteServices(facts)];
}

function findNodeProblem(
  { observations, log }: ClusterFacts,
  node: ClusterNode,
  host: HostStatus | undefined,
): string | undefined {
  if (host === undefined) return "does not respond";
  if (host.isGoingDown) return "is shutting down";
  const isAlive = memberStatus(observations, node.id) === "alive";
  if (!isAlive || !host.isCaughtUp || isShuttingDown(node)) return "has not rejoined the cluster";
  const report = observations.reports.get(node.id);
  if (report?.isUpgrading) return "is being upgraded";
  if (report?.isEngineSilent) return "has no working container engine";
  return log.learners.includes(node.id) ? "is becoming a voter" : undefined;
}

function lacksSpareHolder(facts: ClusterFacts): boolean {
  return listAddressCandidates(facts.state).length > 1 && listAvailableCandidates(facts).length < 2;
}

function listUnprotectedVolumes(facts: ClusterFacts): RebootBlocker[] {
  return protectedVolumeViews(facts).flatMap((view) => {
    const problem = findVolumeProblem(view);
    return problem
      ? { kind: "volume", name: view.name, message: `volume ${view.name} ${problem}` }
      : [];
  });
}

function findVolumeProblem({ state, cause, copies }: ProtectedVolumeView): string | undefined {
  const status = `is ${state.replaceAll("_", " ")}`;
  if (!restingStates.includes(state)) return cause ? `${status} (${cause})` : status;
  // After a short reboot, a standby still counts as in sync before it has opened its pool.
  const closed = copies.find(({ role, pool }) => role !== "retired" && pool === null);
  return closed && `has no open pool on ${closed.node}`;
}

function listIncompleteServices(facts: ClusterFacts): RebootBlocker[] {
  return serviceViews(facts)
    .filter(({ spec, running, desired }) => !isJobMode(spec.mode) && running < desired)
    .map((view) => {
      const name = serviceKey(view.namespace, view.name);
      const message = `${name} has ${view.running} of ${view.desired} replicas ready`;
      return { kind: "service", name, message };
    });
}
