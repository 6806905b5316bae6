// Chooses how each volume of a release is saved. The deploy review and the leader ask alike.

import type { Abortable, NodeId } from "../../../lib/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import {
  activeRolloutSpec,
  type ClusterState,
  desiredReplicas,
  type Service,
} from "../../../model/state/index.ts";
import {
  listAtRelease,
  type ReleaseWithData,
} from "../../../model/state/restore-points/progress.ts";
import type { UnsavedData } from "../../../model/state/restore-points/records.ts";
import {
  type ChangeableData,
  listChangeableData,
  writesTo,
} from "../../../model/state/restore-points/release-data.ts";
import { type DataNodes, limitCause, type Place } from "./save-steps.ts";

export type Methods = {
  /** Each gets a snapshot or a copy on its node. */
  readonly local: readonly (ChangeableData & Place)[];
  readonly backedUp: readonly ChangeableData[];
  readonly unsaved: readonly UnsavedData[];
  /** Some data is left out because its database has declined. */
  readonly isPartial: boolean;
};

export async function chooseMethods(
  state: ClusterState,
  release: ReleaseWithData,
  { assess }: Pick<DataNodes, "assess">,
  options: Abortable,
): Promise<Methods> {
  const updated = listAtRelease(state, release);
  const all = listChangeableData(state, updated);
  const unsaved: UnsavedData[] = [];
  const own: (ChangeableData & Place)[] = [];
  for (const data of all) {
    if (state.services.get(data.service)?.spec.skipsRestorePoint) continue;
    const writers = [...state.services.values()].filter(({ spec }) => writesTo(state, spec, data));
    if (writers.some(({ spec }) => spec.namespace !== release.namespace))
      unsaved.push({ volume: data.volume, cause: "Another project writes to it too." });
    else own.push({ ...data, staysInUse: !areStoppedFirst(writers, updated) });
  }
  const isPartial = own.length + unsaved.length < all.length;
  const refusals = new Map<ChangeableData, string>();
  await Promise.all(
    Array.from(groupByNode(own), async ([node, here]) => {
      for (const { volume, cause } of await assess(node, here, options)) {
        const data = here.find((each) => each.volume === volume);
        if (data !== undefined) refusals.set(data, cause);
      }
    }),
  );
  // One backup has all such data at one time, which a mix of backups and copies would not.
  const needsBackup = refusals.keys().some((data) => hasBackups(state, data));
  const backedUp = needsBackup ? own.filter((data) => hasBackups(state, data)) : [];
  const rest = own.filter((data) => !backedUp.includes(data));
  for (const data of rest) {
    const cause = refusals.get(data);
    if (cause !== undefined) unsaved.push({ volume: data.volume, cause: limitCause(cause) });
  }
  return { local: rest.filter((data) => !refusals.has(data)), backedUp, unsaved, isPartial };
}

export function groupByNode<Data extends { readonly nodeId: NodeId }>(all: readonly Data[]) {
  return Map.groupBy(all, ({ nodeId }) => nodeId);
}

/** A migration runs while the old version serves, and so do the other replicas of an update. */
function areStoppedFirst(writers: readonly Service[], updated: readonly Service[]): boolean {
  const [service, ...others] = updated;
  if (service === undefined || others.length > 0 || isJobMode(service.spec.mode)) return false;
  const stopsFirst = activeRolloutSpec(service).order === "stop-first";
  return stopsFirst && desiredReplicas(service) <= 1 && writers.every((each) => each === service);
}

function hasBackups(state: ClusterState, { name, nodeId }: ChangeableData): boolean {
  if (state.clusterBackup?.isPaused) return false;
  return volumeBackups(state).some(
    (backup) => backup.name === name && backup.location.nodeId === nodeId,
  );
}
