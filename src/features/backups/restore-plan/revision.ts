// Decides whether a database returns to an earlier revision together with its data.

import { ApiError } from "../../../api/contract/index.ts";
import { withoutPin } from "../../../model/spec/index.ts";
import type { RestoredData } from "../../../model/state/backups/restore-record.ts";
import { findServer } from "../../../model/state/databases/database-data.ts";
import {
  findRevisionOf,
  listRestorePoints,
} from "../../../model/state/databases/format-restore.ts";
import { templatesBefore } from "../../../model/state/fsm/apply-rollback.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../../../model/state/index.ts";
import { findRestorePoint } from "../../../model/state/restore-points/progress.ts";

/**
 * The copy that an update has saved undoes that update. Any other data from before a failed update
 * does too, because the new image would convert it again. Otherwise the service keeps its image.
 */
export function planRevision(state: ClusterState, service: Service, data: RestoredData) {
  const { spec, revision: from, pauseCause } = service;
  const points = listRestorePoints(state, service);
  const beforeFailure = pauseCause === "failed" ? findLastUpdate(state, service) : undefined;
  const point =
    points.find(({ id }) => id === data.id) ??
    (beforeFailure && data.atMs <= beforeFailure.atMs ? beforeFailure : undefined);
  if (point === undefined || point.image === findServer(spec)?.image) return undefined;
  const { image, revision: to } = point;
  if (to !== undefined) return { from, to, image };
  const key = serviceKeyOf(spec);
  throw new ApiError(
    "conflict",
    `${withoutPin(image)} has written this data, but ${key} has no revision with that image any more. Get the files with --as NAME, and deploy that image on the new volume.`,
  );
}

/** The data of a release's restore point comes back with the image that wrote it, if that is known. */
export function planPointRevision(state: ClusterState, service: Service, data: RestoredData) {
  const image = findRestorePoint(state, data.point)?.data.find(
    (saved) => saved.service === data.service && saved.use,
  )?.use?.image;
  if (image === undefined || image === findServer(service.spec)?.image) return undefined;
  const to = findRevisionOf(service, image);
  return to === undefined ? undefined : { from: service.revision, to, image };
}

/** Replaced data comes back with the revision that wrote it, if its restore has left that one. */
export function planReturn(service: Service, to: number | undefined) {
  if (to === undefined) return undefined;
  const { spec, revision: from, templates } = service;
  const template = templates.get(to);
  const image = template && findServer(spec, template)?.image;
  if (image === undefined)
    throw new ApiError(
      "conflict",
      `Revision ${to} of ${serviceKeyOf(spec)} has written the replaced data, and no longer exists. Restore a backup instead.`,
    );
  return image === findServer(spec)?.image ? undefined : { from, to, image };
}

/** The last image that worked, and the time until which it had the data to itself. */
function findLastUpdate(state: ClusterState, service: Service) {
  const [[revision, template] = []] = templatesBefore(service);
  const image = template && findServer(service.spec, template)?.image;
  if (revision === undefined || image === undefined) return undefined;
  const saved = listRestorePoints(state, service).findLast((point) => point.image === image);
  const deployed = service.revisions?.find((record) => record.revision > revision);
  return { image, revision, atMs: Math.max(saved?.atMs ?? 0, deployed?.atMs ?? 0) };
}
