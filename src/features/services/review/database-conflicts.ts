// Refuses a change that would start a database on files that it cannot read, or without its files.

import {
  compareFileFormats,
  describeOverride,
  isImageForced,
  majorUpgradeRemedy,
  parseDatabaseVersion,
} from "../../../model/spec/database-server.ts";
import { type ServiceSpec, withoutPin } from "../../../model/spec/index.ts";
import { findRestoreOfService } from "../../../model/state/backups/restores.ts";
import {
  type DatabaseData,
  findDatabaseData,
  findServer,
  findTaskData,
  listLocations,
} from "../../../model/state/databases/database-data.ts";
import type { DatabaseUse } from "../../../model/state/databases/database-record.ts";
import { describeRestore } from "../../../model/state/databases/format-restore.ts";
import { listDueRestorePoints } from "../../../model/state/databases/restore-points.ts";
import { templatesBefore } from "../../../model/state/fsm/apply-rollback.ts";
import {
  describeData,
  findLocation,
  isServing,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
} from "../../../model/state/index.ts";
import { slotCount, slotsWithData } from "../../../model/state/volumes/storage-mounts.ts";
import { mayHaveRun } from "../../../scheduler/index.ts";
import { describeMount } from "../describe-mount.ts";
import type { ProposedChange } from "./proposed-change.ts";

type Change = Pick<ProposedChange, "before" | "after" | "observations" | "specs" | "commands">;

/** Files that a database has used, and that a new spec mounts. */
type UsedData = {
  readonly mount: StorageMount;
  /** Absent for shared storage. */
  readonly location?: StorageLocation;
  readonly use: DatabaseUse;
};

/** Returns the refusal, with its remedy and the override. */
export function findDatabaseConflict(change: Change): string | undefined {
  return change.specs
    .values()
    .map((spec) => reviewService(change, spec))
    .find(Boolean);
}

/** Warns of databases whose update does not depend on the copy of their data. */
export function describeUnsavedUpdates({ after, observations, specs }: Change): readonly string[] {
  const warnings: string[] = [];
  for (const key of specs.map(serviceKeyOf)) {
    const service = after.services.get(key);
    const [due] = service ? listDueRestorePoints(after, service) : [];
    const isUp = tasksOf(after, key).some((task) => {
      const status = statusOf(observations, task);
      return task.desired === "running" && status !== undefined && isServing(status);
    });
    if (due === undefined || isUp) continue;
    warnings.push(
      `${key} is not serving, so it gets its new image even if the ${due.kind} of ${due.name} before that fails.`,
    );
  }
  return warnings;
}

function reviewService(change: Change, spec: ServiceSpec): string | undefined {
  const { before, after } = change;
  const server = findServer(spec);
  if (server === undefined || isImageForced(spec, server.image)) return undefined;
  // A restore changes the image together with the data.
  if (findRestoreOfService(before, serviceKeyOf(spec))) return undefined;
  const deployed = before.services.get(serviceKeyOf(spec))?.spec;
  const slots = new Set(Array.from({ length: slotCount(spec) }, (_, at) => at + 1));
  for (const slot of slots.union(new Set(slotsWithData(after, spec)))) {
    const data = findDatabaseData(after, spec, spec.template, slot);
    const current = deployed && findDatabaseData(before, deployed, deployed.template, slot);
    // What was accepted once must not block other changes.
    if (data === undefined || (current && isUnchanged(current, data))) continue;
    const own = listUsedData(change, data, data.mount);
    const hasData = findLocation(after, data.mount)?.hasData === true;
    const others = hasData ? [] : data.mounts.flatMap((mount) => listUsedData(change, data, mount));
    for (const used of [...own, ...others]) {
      const problem = checkImage(change, data, used) ?? checkPath(data, used);
      if (problem !== undefined)
        return `${problem}\n  ${suggestOverride(change, spec, data.image)}`;
    }
  }
  return undefined;
}

function isUnchanged(a: DatabaseData, b: DatabaseData): boolean {
  return a.image === b.image && a.directory === b.directory && a.mount.name === b.mount.name;
}

function listUsedData(change: Change, data: DatabaseData, mount: StorageMount): UsedData[] {
  const { before, after } = change;
  if (mount.isShared) return listSharedUse(change, mount);
  const used: UsedData[] = [];
  for (const location of listLocations(before, mount)) {
    if (!location.hasData || location.database?.use === undefined) continue;
    const { service, use } = location.database;
    // Two databases may each have a directory in one volume.
    const isOthers =
      service !== mount.service && after.services.has(service) && use.directory !== data.directory;
    const actual = isOthers ? undefined : withoutFailedStart(change, use);
    if (actual !== undefined) used.push({ mount, location, use: actual });
  }
  return used;
}

/** An image is recorded before its start. Undefined if no image has run. */
function withoutFailedStart(change: Change, use: DatabaseUse): DatabaseUse | undefined {
  const { before } = change;
  const first = before.tasks.get(use.taskId);
  const hasRun = (task: Task) =>
    findTaskData(before, task)?.image === use.image && hasTaskRun(change, task);
  if (first === undefined || first.held || tasksOf(before, first.service).some(hasRun)) return use;
  const image = use.earlierImages.at(-1);
  if (image === undefined) return undefined;
  return { image, taskId: use.taskId, earlierImages: use.earlierImages.slice(0, -1) };
}

/** Shared storage has no location, so only the service's tasks and history tell what ran on it. */
function listSharedUse(change: Change, mount: StorageMount): UsedData[] {
  const { before } = change;
  const service = before.services.get(mount.service);
  const task = tasksOf(before, mount.service)
    .filter((each) => findTaskData(before, each)?.mount.name === mount.name)
    .filter((each) => hasTaskRun(change, each))
    .sort((a, b) => a.revision - b.revision)
    .at(-1);
  const data = task && findTaskData(before, task);
  if (service === undefined || task === undefined || data === undefined) return [];
  const earlierImages = templatesBefore({ ...service, revision: task.revision }).map(
    ([, template]) => findServer(service.spec, template)?.image ?? "",
  );
  return [{ mount, use: { ...data, taskId: task.id, earlierImages } }];
}

function hasTaskRun({ observations }: Change, task: Task): boolean {
  return mayHaveRun(task, statusOf(observations, task));
}

function checkImage(change: Change, data: DatabaseData, used: UsedData): string | undefined {
  const { mount, location, use } = used;
  const [image, last] = [withoutPin(data.image), withoutPin(use.image)];
  const order = compareFileFormats(image, last);
  const isPostgres = parseDatabaseVersion(image)?.product === "PostgreSQL";
  const subject = describeData(mount.name);
  if (order === "newer" && isPostgres)
    return `${mount.service} cannot go from ${last} to ${image}: a new major version of PostgreSQL cannot read ${subject}.\n  ${majorUpgradeRemedy}`;
  // The node compares the versions of PostgreSQL before a start, also where the tags have none.
  const isOlder = order === "unknown" ? !isPostgres && hasRunEarlier(data, use) : order === "older";
  const service = change.after.services.get(mount.service);
  if (!isOlder || service?.spec.rollsBackDatabase) return undefined;
  const newer = image === last ? `a later build of ${last}` : last;
  const restore =
    location === undefined
      ? "Restore a backup from before the update first."
      : describeRestore(change.before, { name: mount.name, location }, data.image);
  return `${mount.service} cannot go back to ${image}: ${newer} has run on ${subject}, and may have converted it.\n  ${restore}`;
}

/** An earlier tag counts even if it has moved on to another build since. */
function hasRunEarlier({ image }: DatabaseData, use: DatabaseUse): boolean {
  if (image === use.image) return false;
  const isSameTag = withoutPin(image) === withoutPin(use.image);
  return use.earlierImages.some((earlier) =>
    isSameTag ? earlier === image : withoutPin(earlier) === withoutPin(image),
  );
}

function checkPath(data: DatabaseData, { mount, use }: UsedData): string | undefined {
  if (use.directory === undefined || data.path === undefined) return undefined;
  if (mount.name === data.mount.name && use.directory === data.directory) return undefined;
  const place = use.directory === "/" ? "at the root" : `in ${use.directory}`;
  return `${mount.service} would start empty: its files are ${place} of ${describeMount(mount)}, which was mounted at ${use.target}. This version would not find them in ${data.path}.\n  Keep the mount and the data directory as they were, or move the files first.`;
}

function suggestOverride({ commands }: Change, spec: ServiceSpec, image: string): string {
  const isRollback = commands.some(({ kind }) => kind === "roll_back_service");
  return isRollback
    ? "To start it on these files anyway, add --force."
    : describeOverride(spec, image);
}
