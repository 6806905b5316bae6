// The volumes that only earlier revisions mount. Deleting one ends those revisions, so that no
// rollback starts on an empty volume in its place.

import { editMap } from "../../../lib/persistent-map.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findMembership, isOpen } from "../releases/release.ts";
import { tasksOf } from "../task-indexes.ts";
import { findVolumeMount, usesOfVolume } from "./volume-uses.ts";

/** Whether only a rollback that a user asks for would mount a volume again. */
export function isOnlyForRollback(state: ClusterState, volume: string): boolean {
  const uses = usesOfVolume(state, volume);
  if (uses.length === 0) return false;
  return uses.every(({ service: key }) => {
    const service = state.services.get(key);
    return service !== undefined && hasLeftVolume(state, service, volume);
  });
}

function hasLeftVolume(state: ClusterState, service: Service, volume: string): boolean {
  const key = serviceKeyOf(service.spec);
  if (service.spec.owner !== undefined) return false;
  const revisions = listMountingRevisions(service, volume);
  if (revisions.length === 0 || revisions.includes(service.revision)) return false;
  if (tasksOf(state, key).some(({ revision }) => revisions.includes(revision))) return false;
  if (service.runs?.some((run) => run.state === "active" && revisions.includes(run.revision)))
    return false;
  // Such a release may still go back by itself.
  const release = findMembership(state, key)?.release;
  return release === undefined || !isOpen(release);
}

function listMountingRevisions({ spec, templates }: Service, volume: string): readonly number[] {
  return [...templates]
    .filter(([, template]) => findVolumeMount(spec, [template], volume) !== undefined)
    .map(([revision]) => revision);
}

/** Follows the deletion of a volume's data. */
export function withoutRollbacksTo(state: ClusterState, volume: string): ClusterState {
  if (!isOnlyForRollback(state, volume)) return state;
  const services = editMap(state.services);
  for (const { service: key } of usesOfVolume(state, volume)) {
    const service = state.services.get(key);
    if (service === undefined) continue;
    const ended = listMountingRevisions(service, volume);
    const kept = [...service.templates].filter(([revision]) => !ended.includes(revision));
    services.set(key, { ...service, templates: new Map(kept) });
  }
  return { ...state, services: services.finish() };
}
