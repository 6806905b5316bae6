// Plans the restore that returns a project to the data, and the images, of an earlier release.

import { ApiError } from "../../../api/contract/index.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import type { Restore, RestoredData } from "../../../model/state/backups/restore-record.ts";
import { translateVersions } from "../../../model/state/fsm/expected-versions.ts";
import { type ClusterState, type Command, nodeName, preview } from "../../../model/state/index.ts";
import { planRollback } from "../../../model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../../model/state/releases/release.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { describeWayBack } from "../../../model/state/restore-points/describe.ts";
import { findDataSources, findOldSide } from "../../../model/state/restore-points/find-sources.ts";
import type { RestorePoint } from "../../../model/state/restore-points/records.ts";

type Selection = Pick<ReturnType<typeof findDataSources>, "points" | "replaced"> & {
  readonly release: Restore["release"];
  readonly warnings: readonly string[];
};

/** The data of the release `to`. @throws ApiError if that is not kept. */
export function selectRelease(state: ClusterState, namespace: string, to: number): Selection {
  const plan = planRollback(state, { namespace, to, nowMs: 0 });
  if (plan.kind === "refused") throw new ApiError(plan.code, plan.message);
  const sources = findDataSources(state, namespace, to);
  const { releases, gap, points, replaced, unsaved } = sources;
  if (releases.length === 0)
    throw new ApiError("conflict", `No version after release ${to} has run on the data.`);
  if (gap !== undefined)
    throw new ApiError(
      "conflict",
      `${describeWayBack(namespace, to, sources)} See: skein volume snapshots ${namespace}/`,
    );
  const warnings = [
    ...describeUnsaved(unsaved),
    ...describeLaterPoint(state, namespace, to, points),
  ];
  return { points, replaced, release: planReleaseReturn(state, namespace, to), warnings };
}

/** One restore point, with the images from before its release if those are still known. */
export function selectPoint(state: ClusterState, point: RestorePoint): Selection {
  const { id, namespace } = point;
  const own = releasesOf(state, namespace).find(({ data }) => data?.id === id);
  const to = own && findOldSide(state, namespace, own.number)?.number;
  const release = planReleaseReturn(state, namespace, to);
  const unsaved = own?.data?.unsaved?.map(({ volume }) => volume) ?? [];
  const warnings = describeUnsaved(unsaved);
  if (release === undefined)
    warnings.push("its release is no longer known, so the services keep their images");
  return { points: [point], replaced: [], release, warnings };
}

/** Undefined unless the project can still return to that release. */
export function planReleaseReturn(state: ClusterState, namespace: string, to: number | undefined) {
  if (to === undefined || planRollback(state, { namespace, to, nowMs: 0 }).kind !== "ready")
    return undefined;
  const history = releasesOf(state, namespace);
  const from = history.findLast(({ outcome }) => outcome !== "rolled_back");
  return { to, ...(from?.outcome === "succeeded" && from.number !== to && { from: from.number }) };
}

function describeUnsaved(volumes: readonly string[]): string[] {
  if (volumes.length === 0) return [];
  return [`no restore point has ${volumes.join(", ")}, which stays as it is`];
}

/** A failed release in between may have migrated nothing, and its restore point is then too early. */
function describeLaterPoint(
  state: ClusterState,
  namespace: string,
  to: number,
  used: readonly RestorePoint[],
): string[] {
  const next = releasesOf(state, namespace).find(
    ({ number, outcome }) => number > to && outcome === "succeeded",
  );
  const point = state.restorePoints?.find(({ id }) => id === next?.data?.id);
  if (point === undefined || used.some(({ id }) => id === point.id)) return [];
  return [
    `a release that failed has run on the data before release ${point.release}. If it did no harm, the restore point of ${formatIsoTime(point.atMs)} loses less: skein volume restore ${namespace}/ --snapshot ${point.id}`,
  ];
}

/** For a copy or a snapshot. @throws ApiError if the data is no longer in its place. */
export function toRestoredData(
  state: ClusterState,
  point: RestorePoint,
  { volume, nodeId, service, slot, id, group }: RestorePoint["data"][number],
): RestoredData {
  const host = groupOfVolume(state, volume)?.primary ?? nodeId;
  const location = locationsOfData(state, volume).find((each) => each.nodeId === host);
  if (location === undefined || location.lost)
    throw new ApiError(
      "conflict",
      `${volume} was lost since that release, and its restore point with it. Restore a backup instead.`,
    );
  const lineage = location.backup?.lineage;
  return {
    ...{ volume, node: nodeName(state, host), service, slot, source: volume, hadData: true },
    ...{ id, atMs: point.atMs, point: point.id },
    ...(lineage && { lineage }),
    ...(group && { group }),
  };
}

/**
 * The command that ends a restore which has replaced the data of a release. It rolls the project
 * back in the same entry, so that no version starts on the data of another.
 */
export function planEnd(state: ClusterState, restore: Restore, nowMs: number): Command {
  const { release, scope: namespace = "", ...rest } = restore;
  const ending = { ...restore, phase: "ending" } as const;
  const end = { kind: "record_restore", restore: ending, hasEnded: true, nowMs } as const;
  const ended = preview(state, end).state;
  const withData = new Set(restore.data.flatMap(({ service }) => service ?? []));
  const plan = planRollback(ended, { namespace, to: release?.to, withData, nowMs });
  if (plan.kind === "refused") throw new ApiError(plan.code, plan.message);
  // The project has gone back already, so no release comes with the restore.
  if (plan.kind === "undone" || plan.command === undefined)
    return { ...end, restore: { ...rest, scope: namespace, phase: "ending" } };
  const { command } = plan;
  return {
    ...command,
    release: { ...command.release, restore: restore.id },
    expected: translateVersions(command.expected ?? {}, { from: ended, to: state }),
    endsRestore: ending,
  };
}
