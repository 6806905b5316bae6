// Gathers the facts that decide whether the cluster is healthy enough for a node to reboot.

import type { RebootBlocker } from "../../../api/contract/cluster/reboot.ts";
import { nodeViews } from "../../../api/views/node-views.ts";
import { protectedVolumeViews } from "../../../api/views/protected-volumes.ts";
import { type ClusterFacts, serviceViews } from "../../../api/views/service-views.ts";
import { type NodeId, nodeId, type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";
import {
  findFloatingAddress,
  listAddressCandidates,
  listAvailableCandidates,
} from "../../../model/state/network/address-holders.ts";
import { findAwaitedMember, observeMembers } from "../../../model/state/volumes/store-turns.ts";
import { type HostStatus, listRestartBlockers } from "../restart-blockers.ts";

/** `hosts` has the nodes that responded. */
export function listRebootBlockers(
  facts: ClusterFacts,
  hosts: ReadonlyMap<NodeId, HostStatus>,
): RebootBlocker[] {
  const nodes = nodeViews(facts).map((view) => ({
    ...view,
    host: hosts.get(nodeId(view.id)) ?? ("silent" as const),
    isEngineSilent: facts.observations.reports.get(nodeId(view.id))?.isEngineSilent === true,
  }));
  const awaited = listAwaitedMembers(facts);
  const services = serviceViews(facts)
    .filter(({ spec }) => !isJobMode(spec.mode))
    .map((view) => ({ ...view, name: serviceKey(view.namespace, view.name) }))
    .map((view) => ({ ...view, isAwaitedMember: awaited.has(view.name) }));
  const blockers = listRestartBlockers({
    hasLeader: facts.log.hasQuorum,
    nodes,
    volumes: protectedVolumeViews(facts),
    services,
    addressWithoutSpare: lacksSpareHolder(facts) ? findFloatingAddress(facts.state) : undefined,
  });
  return blockers.map(({ kind, name, message }) => ({ kind, name, message }));
}

function listAwaitedMembers({ state, observations, nowMs = Infinity }: ClusterFacts) {
  const members = observeMembers({ state, observations, now: nowMs });
  const awaited = new Set<ServiceKey>();
  for (const task of state.tasks.values()) {
    const wait = task.desired === "running" ? findAwaitedMember(members, task) : undefined;
    if (wait?.reason === "awaiting_member") awaited.add(serviceKeyOf(wait.member.spec));
  }
  return awaited;
}

function lacksSpareHolder(facts: ClusterFacts): boolean {
  return listAddressCandidates(facts.state).length > 1 && listAvailableCandidates(facts).length < 2;
}
