// Finds what a node lacks for the pools and backups that depend on it, for `skein doctor`.

import type { Abortable, NodeId } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { volumeBackups } from "../../model/state/backups/volume-backups.ts";
import {
  type ClusterState,
  type LogStatus,
  type Observations,
  recordNameOf,
  storageOf,
} from "../../model/state/index.ts";
import { desiredGroups } from "../../model/state/replication/desired-groups.ts";
import { groupOfVolume, groupsOf } from "../../model/state/replication/groups.ts";
import { placementProblem } from "../../model/state/replication/standby-rules.ts";
import type { CheckStorageSupport } from "./storage-support.ts";

type Facts = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly log: LogStatus;
};

export async function findMissingPrograms(
  facts: Facts,
  check: CheckStorageSupport,
  options: Abortable,
): Promise<readonly NodeWarning[]> {
  const { self, observations } = facts;
  const repositories = neededRepositories(facts);
  const support = repositories.length > 0 ? await check(self, { repositories }, options) : null;
  const unsupported = observations.reports.get(self)?.replication?.unsupported;
  const messages = new Set([
    ...(unsupported && needsPools(facts) ? [`cannot keep copies of volumes: ${unsupported}`] : []),
    ...Object.values(support?.repositories ?? {}).map((each) => `cannot take backups: ${each}`),
  ]);
  return [...messages].map((message) => ({ reason: "storage_unsupported", message, details: {} }));
}

/** Whether the node holds a volume that needs a pool, or could hold a copy that has no node. */
function needsPools(facts: Facts): boolean {
  const { self, state } = facts;
  const isUnplacedOrHere = (volume: string) =>
    (storageOf(state).get(volume)?.locations ?? []).every(({ nodeId }) => nodeId === self);
  if (desiredGroups(state).some(({ volumes }) => volumes.every(isUnplacedOrHere))) return true;
  return [...groupsOf(state).values()].some((group) => {
    const holders = [group.primary, ...group.standbys];
    const isShort = holders.length < group.policy.copies.count;
    return holders.includes(self) || (isShort && !placementProblem(facts, group, self));
  });
}

/** A standby takes over a volume's backups in a failover, and a voter the state's as leader. */
function neededRepositories({ self, state, log }: Facts): string[] {
  const specs = volumeBackups(state)
    .filter(({ volume, location }) => {
      const standbys = groupOfVolume(state, recordNameOf(state, volume))?.standbys ?? [];
      return [location.nodeId, ...standbys].includes(self);
    })
    .map(({ spec }) => spec);
  if (state.clusterBackup?.spec && log.voters.includes(self)) specs.push(state.clusterBackup.spec);
  return [...new Set(specs.map(({ repository }) => repository))];
}
