// Records how releases save their data, and what happens to that data afterwards.

import { type NodeId, splitServiceKey } from "../../../lib/index.ts";
import { withEntry } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { locationsOfData } from "../backups/data-locations.ts";
import type { Restore } from "../backups/restore-record.ts";
import { hasBegun } from "../backups/restores.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findMembership, releasesOf } from "../releases/release.ts";
import type { DataProgress } from "../releases/release-commands.ts";
import { restoredRevisionOf } from "../releases/undone-revisions.ts";
import { groupOfVolume } from "../replication/groups.ts";
import {
  findRestorePoint,
  isNewTask,
  isSaving,
  listAtRelease,
  listUnsettled,
  listUpdated,
  type ReleaseWithData,
  withData,
} from "../restore-points/progress.ts";
import type { ReleaseData, ReleaseDataChange, RestorePoint } from "../restore-points/records.ts";
import { listChangeableData, mayCauseWrites } from "../restore-points/release-data.ts";
import { isBeingRestored, withoutRestorePoints, withRoomFor } from "../restore-points/retention.ts";
import type { Task } from "../task.ts";
import { resume } from "./apply-rollout.ts";
import type { Command } from "./command.ts";

type Change<Step> = ReleaseDataChange & { readonly step: Step };

export function recordReleaseData(
  state: ClusterState,
  { namespace, releaseIndex, change }: CommandOf<"record_release_data">,
): ApplyResult {
  const release = findRelease(state, namespace, ({ index }) => index === releaseIndex);
  const next = release && applyChange(state, release, change);
  return next ? accepted(next) : rejected(state, "stale", "The release has moved on.");
}

function applyChange(state: ClusterState, release: ReleaseWithData, change: ReleaseDataChange) {
  const { data } = release;
  if (change.step === "witness") return withData(state, release, withEffect(data, change));
  if (change.step === "not_returned")
    return withData(state, release, { ...data, mayHaveWrites: true, error: change.error });
  if (!isSaving(data)) return undefined;
  if (change.step === "begin") {
    const places = listChangeableData(state, listAtRelease(state, release));
    const begun = { ...data, phase: "staging", id: change.id } as const;
    return withData(withRoomFor(state, places), release, begun);
  }
  // The attempt of a former leader may have been overwritten on the nodes.
  if (change.id !== data.id) return undefined;
  if (change.step === "saved") return addRestorePoint(state, release, change);
  if (change.step === "staged") return withData(state, release, { ...data, phase: "staged" });
  return withData(state, release, { ...data, phase: "staging", error: change.error });
}

function addRestorePoint(state: ClusterState, release: ReleaseWithData, change: Change<"saved">) {
  const { id, atMs, unsaved, isIdle } = change;
  const { error: _solved, ...earlier } = release.data;
  const next = withData(state, release, {
    ...earlier,
    phase: "saved",
    ...(unsaved.length > 0 && { unsaved }),
    ...(!isIdle && { mayHaveWrites: true }),
  });
  if (change.data.length === 0) return next;
  const data = change.data.map((saved) => {
    const location = locationsOfData(state, saved.volume).find(
      ({ nodeId }) => nodeId === saved.nodeId,
    );
    const group = saved.kind === "snapshot" && groupOfVolume(state, saved.volume)?.id;
    const use = location?.database?.use;
    return { ...saved, ...(group && { group }), ...(use && { use }) };
  });
  const point = { id, namespace: release.namespace, release: release.number, atMs, data };
  return { ...next, restorePoints: [...(state.restorePoints ?? []), point] };
}

function withEffect(data: ReleaseData, { nodeId, effect, lastIndex }: Change<"witness">) {
  const next: ReleaseData = {
    ...data,
    ...(effect !== "none" && { hasRun: true }),
    ...(effect === "served" && { mayHaveWrites: true }),
  };
  // A task that was created in the meantime needs another report.
  const remaining = data.witnesses?.filter(
    (witness) => witness.nodeId !== nodeId || witness.index !== lastIndex,
  );
  return withWitnesses(next, remaining);
}

/** Once the worst is known, there is nothing left to report. */
function withWitnesses(
  { witnesses: _before, ...data }: ReleaseData,
  witnesses: ReleaseData["witnesses"] = [],
): ReleaseData {
  const isKnown = data.hasRun && data.mayHaveWrites;
  return isKnown || witnesses.length === 0 ? data : { ...data, witnesses };
}

export function dropRestorePoint(
  state: ClusterState,
  { namespace, id }: CommandOf<"drop_restore_point">,
): ApplyResult {
  const point = findRestorePoint(state, id);
  if (point?.namespace !== namespace) return accepted(state);
  if (isBeingRestored(state, point))
    return rejected(state, "conflict", `A restore is bringing back the restore point ${id}.`);
  return accepted(withoutRestorePoints(state, [point]));
}

/** Applies the scheduler's word that a member is about to start, or has failed. */
export function applyDataProgress(before: ClusterState, all: readonly DataProgress[]) {
  let state = before;
  for (const { service, event } of all) {
    const { namespace, name } = splitServiceKey(service);
    const index = findMembership(state, service)?.release.index;
    const release = findRelease(state, namespace, (each) => each.index === index);
    if (release === undefined) continue;
    const { data } = release;
    if (event === "due" && data.phase === "staged")
      state = withData(state, release, { ...data, phase: "due" });
    if (event === "failed" && data.phase === "saved")
      state = withData(state, release, { ...data, phase: "failing", failedService: name });
  }
  return state;
}

/** After an accepted command: follows its new tasks, its restores and the storage that it deletes. */
export function reconcileRestorePoints(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  if (applied.outcome.kind === "rejected") return applied;
  let { state } = applied;
  if (command.kind === "update_tasks") state = command.create.reduce(noteNewTask, state);
  if (state.restores !== before.restores) state = followRestores(state);
  if (state.nodes !== before.nodes) state = withoutRemovedWitnesses(state);
  if (state.restorePoints && (state.storage !== before.storage || state.nodes !== before.nodes)) {
    const orphaned = state.restorePoints.filter((point) => !hasItsPlaces(state, point));
    state = withoutRestorePoints(state, orphaned);
  }
  return state === applied.state ? applied : { ...applied, state };
}

function noteNewTask(before: ClusterState, task: Task): ClusterState {
  const { namespace } = splitServiceKey(task.service);
  const own = findMembership(before, task.service)?.release;
  let state = before;
  for (const release of releasesOf(before, namespace)) {
    const { data, outcome } = release;
    if (data === undefined || (data.hasRun && data.mayHaveWrites)) continue;
    if (release !== own && outcome !== "active") continue;
    const found = { ...release, namespace, data };
    if (isNewTask(before, release, task))
      state = withData(state, found, withWitness(data, task.nodeId, before.index));
    else if (!data.mayHaveWrites && mayWrite(before, found, task))
      state = withData(state, found, { ...data, mayHaveWrites: true });
  }
  return state;
}

function withWitness(data: ReleaseData, nodeId: NodeId, index: number): ReleaseData {
  const others = data.witnesses?.filter((witness) => witness.nodeId !== nodeId) ?? [];
  return withWitnesses(data, [...others, { nodeId, index }]);
}

/** Nobody watches what other tasks do, such as those of the old version or of a schedule. */
function mayWrite(state: ClusterState, release: ReleaseWithData, task: Task): boolean {
  const spec = state.services.get(task.service)?.spec;
  // Before that, the leader sees the task when it brings the copy to its instant.
  if (spec === undefined || release.data.phase === "staging") return false;
  const data =
    findRestorePoint(state, release.data.id)?.data ??
    listChangeableData(state, listAtRelease(state, release));
  return mayCauseWrites(state, spec, { data, updated: listUpdated(release) });
}

/** An automatic restore that ends in any other way than by its success leaves the data as it was. */
function followRestores(before: ClusterState): ClusterState {
  let state = before;
  for (const release of listUnsettled(before)) {
    const { returning: _earlier, ...data } = release.data;
    const restore = before.restores?.find(
      (each) =>
        each.isAutomatic && hasBegun(each) && each.data.some(({ point }) => point === data.id),
    );
    if (restore?.id === release.data.returning) continue;
    if (restore !== undefined) state = withData(state, release, { ...data, returning: restore.id });
    else
      state = withData(state, release, data.returnedBy ? data : { ...data, mayHaveWrites: true });
  }
  return state;
}

/** A restore has succeeded. If a release came with it, that tells what became of the data. */
export function recordReturn(before: ClusterState, restore: Restore) {
  const { id, scope: namespace = "", undoes } = restore;
  const points = new Set(restore.data.map(({ point }) => point));
  let state = before;
  for (const release of releasesOf(before, namespace)) {
    if (release.data === undefined) continue;
    const { returnedBy, ...data } = release.data;
    const found = { ...release, namespace, data };
    if (returnedBy !== undefined && returnedBy === undoes) state = withData(state, found, data);
    else if (data.id !== undefined && points.has(data.id) && restore.release === undefined)
      state = withData(state, found, { ...data, returnedBy: id });
  }
  return restore.data.some(({ point }) => point) ? resumeRollbacks(state, restore) : state;
}

/** The releases that came with an undone restore have changed no data, and are no rollback's target. */
export function withoutEffectOnData(
  state: ClusterState,
  { id }: Pick<Restore, "id">,
): ClusterState {
  let next = state;
  for (const [namespace, history] of state.releases ?? []) {
    if (!history.some(({ restore }) => restore === id)) continue;
    const cleared = history.map((release) => {
      const { restore, members, ...rest } = release;
      if (restore !== id) return release;
      const unmarked = members.map(({ changesData: _undone, ...member }) => member);
      return { ...rest, members: unmarked, outcome: "superseded" as const };
    });
    next = { ...next, releases: withEntry(next.releases ?? new Map(), namespace, cleared) };
  }
  return next;
}

/** An old version that has failed on the newer data gets another chance on its own. */
function resumeRollbacks(state: ClusterState, { databases, clients }: Restore): ClusterState {
  let { services } = state;
  for (const { key } of [...databases, ...clients]) {
    const service = services.get(key);
    if (service?.pauseCause === "failed" && restoredRevisionOf(service) !== undefined)
      services = withEntry(services, key, resume(service, state.index));
  }
  return { ...state, services };
}

function withoutRemovedWitnesses(before: ClusterState): ClusterState {
  let state = before;
  for (const release of listUnsettled(before)) {
    const { data } = release;
    if (data.witnesses?.some(({ nodeId }) => !before.nodes.has(nodeId)))
      state = withData(
        state,
        release,
        withWitnesses({ ...data, hasRun: true, mayHaveWrites: true }),
      );
  }
  return state;
}

/** A snapshot follows its pool, and a backup any data, whereas a copy stays on its node. */
function hasItsPlaces(state: ClusterState, { data }: RestorePoint): boolean {
  return data.every(({ volume, nodeId, kind, group }) => {
    const locations = locationsOfData(state, volume);
    if (kind === "backup") return locations.length > 0;
    if (groupOfVolume(state, volume)?.id !== group) return false;
    const isHere = locations.some((location) => location.nodeId === nodeId);
    return kind === "snapshot" || (isHere && state.nodes.has(nodeId));
  });
}

function findRelease(
  state: ClusterState,
  namespace: string,
  matches: (release: { readonly index: number }) => boolean,
): ReleaseWithData | undefined {
  const release = releasesOf(state, namespace).findLast(matches);
  return release?.data && { ...release, namespace, data: release.data };
}
