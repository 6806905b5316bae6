// Refuses an image whose tag is older than that of the last one on a database's files. The node
// makes the checks that need the files or the image: see `check-database-files.ts`.

import type { Abortable, NodeId, TaskId } from "../../../lib/index.ts";
import { compareFileFormats, parseDatabaseVersion } from "../../../model/spec/database-server.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { describeOverride, isImageForced } from "../../../model/spec/overrides.ts";
import { findRestoreOfService } from "../../../model/state/backups/restores.ts";
import {
  type DatabaseData,
  findDatabaseData,
  findServer,
  findTaskData,
  listLocations,
} from "../../../model/state/databases/database-data.ts";
import type { DatabaseUse } from "../../../model/state/databases/database-record.ts";
import { findSuccessorStart } from "../../../model/state/databases/database-start.ts";
import { describeDowngrade } from "../../../model/state/databases/format-restore.ts";
import { listDueRestorePoints } from "../../../model/state/databases/restore-points.ts";
import {
  isServing,
  type StorageLocation,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
} from "../../../model/state/index.ts";
import { hasSuccessor } from "../../../model/state/releases/orphans.ts";
import { slotCount, slotsWithData } from "../../../model/state/volumes/storage-mounts.ts";
import { mayHaveRun } from "../../../scheduler/index.ts";
import { listRemoved, type ProposedChange } from "./proposed-change.ts";

type Change = Pick<ProposedChange, "before" | "after" | "observations" | "specs" | "commands">;

/** Asks a node why a spec cannot start on the files of one of its tasks. */
export type CheckSuccessor = (
  node: NodeId,
  request: { taskId: TaskId; spec: ServiceSpec },
  options: Abortable,
) => Promise<{ summary: string; remedy: string } | null>;

/** The last image that has run on some files. Shared storage has no location. */
type LastRun = { readonly image: string; readonly location?: StorageLocation };

/** Returns the refusal, with its remedy and the override. */
export function findDatabaseConflict(change: Change): string | undefined {
  return change.specs
    .values()
    .map((spec) => reviewService(change, spec))
    .find(Boolean);
}

/** An orphan stops as soon as its successor is deployed, so its node is asked first. */
export async function checkSuccessors(change: Change, check: CheckSuccessor, options: Abortable) {
  const { before, specs } = change;
  for (const orphan of listRemoved(change)) {
    const tasks = tasksOf(before, serviceKeyOf(orphan)).filter(
      (task) => task.desired === "running",
    );
    for (const spec of specs.filter((each) => hasSuccessor(before, orphan, [each]))) {
      for (const { nodeId, id } of tasks.filter((task) => findSuccessorStart(before, task, spec))) {
        // Without a response, the check before the start still applies.
        const problem = await check(nodeId, { taskId: id, spec }, options).catch(() => null);
        if (problem !== null) return `${problem.summary}.\n  ${problem.remedy}`;
      }
    }
  }
  return undefined;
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
  if (spec.rollsBackDatabase) return undefined;
  // Its files state their version.
  if (parseDatabaseVersion(server.image)?.product === "PostgreSQL") return undefined;
  // A restore changes the image together with the data.
  if (findRestoreOfService(before, serviceKeyOf(spec))) return undefined;
  const deployed = before.services.get(serviceKeyOf(spec))?.spec;
  const slots = new Set(Array.from({ length: slotCount(spec) }, (_, at) => at + 1));
  for (const slot of slots.union(new Set(slotsWithData(after, spec)))) {
    const data = findDatabaseData(after, spec, spec.template, slot);
    if (data === undefined) continue;
    const current = deployed && findDatabaseData(before, deployed, deployed.template, slot);
    // What was accepted once must not block other changes.
    if (current?.image === data.image && current.mount.name === data.mount.name) continue;
    const runs = data.mount.isShared ? listSharedRuns(change, data) : listRuns(change, data);
    const newer = runs.find(
      ({ image }) => compareFileFormats({ image: data.image }, { image }) === "older",
    );
    if (newer === undefined) continue;
    const { summary, remedy } = describeDowngrade(before, data, newer);
    return `${summary}.\n  ${remedy}\n  ${suggestOverride(change, spec, data.image)}`;
  }
  return undefined;
}

function listRuns(change: Change, { mount, directory }: DatabaseData): LastRun[] {
  const { before, after } = change;
  const runs: LastRun[] = [];
  for (const location of listLocations(before, mount)) {
    if (!location.hasData || location.database?.use === undefined) continue;
    const { service, use } = location.database;
    // Two databases may each have a directory in one volume.
    const isOthers =
      service !== mount.service && after.services.has(service) && use.directory !== directory;
    const image = isOthers ? undefined : findStartedImage(change, use);
    if (image !== undefined) runs.push({ image, location });
  }
  return runs;
}

/** An image is recorded before its start, which may have failed. Undefined if no image has run. */
function findStartedImage(change: Change, use: DatabaseUse): string | undefined {
  const { before } = change;
  const first = before.tasks.get(use.taskId);
  if (first === undefined || first.held) return use.image;
  const hasRun = tasksOf(before, first.service).some(
    (task) => findTaskData(before, task)?.image === use.image && hasTaskRun(change, task),
  );
  return hasRun ? use.image : use.earlierImages.at(-1);
}

/** Only the service's tasks tell what has run on shared storage. */
function listSharedRuns(change: Change, { mount }: DatabaseData): LastRun[] {
  const { before } = change;
  const task = tasksOf(before, mount.service)
    .filter((each) => findTaskData(before, each)?.mount.name === mount.name)
    .filter((each) => hasTaskRun(change, each))
    .sort((a, b) => a.revision - b.revision)
    .at(-1);
  const data = task && findTaskData(before, task);
  return data === undefined ? [] : [{ image: data.image }];
}

function hasTaskRun({ observations }: Change, task: Task): boolean {
  return mayHaveRun(task, statusOf(observations, task));
}

function suggestOverride({ commands }: Change, spec: ServiceSpec, image: string): string {
  const isRollback = commands.some(({ kind }) => kind === "roll_back_service");
  return isRollback
    ? "To start it on these files anyway, add --force."
    : describeOverride(spec, image);
}
