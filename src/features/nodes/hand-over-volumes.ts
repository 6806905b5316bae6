// Saves the last writes of a healthy primary that is removed by force.

import type { Abortable, Clock, NodeId } from "../../lib/index.ts";
import { type ClusterState, memberStatus, type Observations } from "../../model/state/index.ts";
import { groupsOf } from "../../model/state/replication/groups.ts";
import { findPinnedStorage } from "../../model/state/replication/standby-rules.ts";
import { failoverCandidates } from "../../scheduler/index.ts";

type Cluster = { readonly state: ClusterState; readonly observations: Observations };

type Deps = {
  readonly facts: () => Cluster;
  readonly drain: () => Promise<unknown>;
  readonly clock: Clock;
};

/** The node may be faulty or hostile, and must not be able to hold up its removal. */
const timeoutMs = 25_000;
const pollMs = 250;

/** Drains a node whose standbys can take over, and waits a limited time for them to do so. */
export async function handOverVolumes(
  { facts, drain, clock }: Deps,
  node: NodeId,
  options: Abortable,
): Promise<void> {
  if (!canHandOver(facts(), node)) return;
  await drain();
  const deadlineMs = clock.monotonic() + timeoutMs;
  while (canHandOver(facts(), node) && clock.monotonic() < deadlineMs)
    await clock.sleep(pollMs, options);
}

function canHandOver({ state, observations }: Cluster, node: NodeId): boolean {
  if (memberStatus(observations, node) !== "alive") return false;
  return groupsOf(state)
    .values()
    .filter((group) => group.primary === node && findPinnedStorage(state, group) === undefined)
    .some((group) => failoverCandidates({ state, observations }, group).length > 0);
}
