// Words the command that returns a database to an earlier image, together with its data.

import { formatIsoTime } from "../../../lib/format-time.ts";
import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import { compareFileFormats } from "../../spec/database-server.ts";
import { withoutPin } from "../../spec/images/image-reference.ts";
import { restoreProjectCommand } from "../backups/restores.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { releasesOf } from "../releases/release.ts";
import { describeWayBack } from "../restore-points/describe.ts";
import { findDataSources, findOldSide } from "../restore-points/find-sources.ts";
import { describeData, locationNodeName, storageOf } from "../volumes/storage.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import {
  type DatabaseData,
  findServer,
  type LocatedData,
  listDatabaseLocations,
} from "./database-data.ts";
import { type DatabaseUse, restorePointsOf } from "./database-record.ts";

/** Says why a database cannot return to an older image, and how it can. */
export function describeDowngrade(
  state: ClusterState,
  { image, mount }: DatabaseData,
  last: { readonly image: string; readonly location?: StorageLocation | undefined },
) {
  const { location } = last;
  const isSameTag = withoutPin(last.image) === withoutPin(image);
  const newer = `${isSameTag ? "a later build of " : ""}${withoutPin(last.image)}`;
  return {
    summary: `${mount.service} cannot go back to ${withoutPin(image)}: ${newer} has run on ${describeData(mount.name)}, and may have converted it`,
    remedy:
      location === undefined
        ? "Restore a backup from before the update first."
        : describeRestore(state, { name: mount.name, location }, image),
  };
}

/** Says how to return to an earlier image with its data, or that no copy of that data exists. */
function describeRestore(
  state: ClusterState,
  { name, location }: LocatedData,
  wanted: string,
): string {
  const volume = shellQuoteIfNeeded(location.source ?? name);
  const points = restorePointsOf(location.database);
  const point =
    points.findLast(({ image }) => image === wanted) ??
    points.findLast(({ image }) => withoutPin(image) === withoutPin(wanted));
  if (point === undefined) {
    const ofRelease = describeReleaseRestore(state, { name, location }, wanted);
    if (ofRelease !== undefined) return ofRelease;
    return location.backup?.success === undefined
      ? "No backup or snapshot of the data from before the update exists."
      : `No backup was taken for the update, but ${volume} may have a scheduled one from before it.`;
  }
  const locations = storageOf(state).get(name)?.locations ?? [];
  const isOnSeveralNodes = locations.some(({ nodeId }) => nodeId !== location.nodeId);
  const node = isOnSeveralNodes ? ` --node ${locationNodeName(state, location)}` : "";
  const restore = `skein volume restore ${volume} --snapshot ${point.id}${node}`;
  const copy = `the ${point.kind} from before the update (${formatIsoTime(point.atMs)})`;
  const image = withoutPin(point.image);
  const service = location.database && state.services.get(location.database.service);
  // The manifest of a Kubernetes workload would bring the new image back.
  if (service === undefined || service.spec.owner || !findRevisionOf(service, point.image))
    return `To return to ${image}, deploy it after you have restored ${copy}: ${restore}`;
  return `To return to ${image} with ${copy}: ${restore}`;
}

/** Undefined unless a release has saved what that image wrote. */
function describeReleaseRestore(
  state: ClusterState,
  { name, location }: LocatedData,
  wanted: string,
): string | undefined {
  const isWanted = ({ volume, use }: { readonly volume: string; readonly use?: DatabaseUse }) =>
    volume === (location.source ?? name) && withoutPin(use?.image ?? "") === withoutPin(wanted);
  const point = state.restorePoints?.findLast(({ data }) => data.some(isWanted));
  if (point === undefined) return undefined;
  const { id, namespace, release, atMs } = point;
  const isRecorded = releasesOf(state, namespace).some(({ data }) => data?.id === id);
  const target = isRecorded ? findOldSide(state, namespace, release)?.number : undefined;
  if (target === undefined)
    return `To return to ${withoutPin(wanted)}, deploy it after you have restored its data of ${formatIsoTime(atMs)}: ${restoreProjectCommand(namespace)} --snapshot ${id}`;
  const sources = findDataSources(state, namespace, target);
  return sources.releases.length > 0 ? describeWayBack(namespace, target, sources) : undefined;
}

/** Says how to undo the update of a database, once a new image has been started on the data. */
export function describeUndo(state: ClusterState, service: Service): string | undefined {
  const image = findServer(service.spec)?.image;
  for (const data of listDatabaseLocations(state, service)) {
    const { use, restorePoint: point } = data.location.database ?? {};
    if (use === undefined) continue;
    // An earlier attempt at the update may have run, even if the newest has not.
    const isUnfinished =
      point !== undefined && !point.isUpdateComplete && point.image !== use.image;
    const before = isUnfinished ? point.image : use.earlierImages.at(-1);
    if (before === undefined || (!isUnfinished && use.image !== image)) continue;
    const restore = describeRestore(state, data, before);
    if (compareFileFormats({ image: before }, use) !== "same") return restore;
    return `${withoutPin(before)} has the same file format, so \`skein rollback ${serviceKeyOf(service.spec)}\` may be enough, and loses no write. ${restore}`;
  }
  return undefined;
}

/** The copies from before a service's last updates, each with the revision that wrote its data. */
export function listRestorePoints(state: ClusterState, service: Service) {
  return listDatabaseLocations(state, service)
    .flatMap(({ location }) => restorePointsOf(location.database))
    .map((point) => ({ ...point, revision: findRevisionOf(service, point.image) }));
}

/** The newest revision that ran an image. */
export function findRevisionOf(service: Service, image: string): number | undefined {
  const { spec, templates, revisions = [] } = service;
  return revisions.findLast(({ revision, hasFailed, hasNotRun }) => {
    const template = hasFailed || hasNotRun ? undefined : templates.get(revision);
    return template !== undefined && findServer(spec, template)?.image === image;
  })?.revision;
}
