// Runs one step of a restore on the node that has the volume.

import type { RestoreStep } from "../../../../api/contract/storage/database-restores.ts";
import { type Abortable, abortOnDispose, assert, whenCell } from "../../../../lib/index.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import { isSameReplacedData } from "../../../../model/state/backups/replaced-data.ts";
import type { RestoredData, RestorePhase } from "../../../../model/state/backups/restore-record.ts";
import { isDeletedFirst, isPointCopy } from "../../../../model/state/backups/restores.ts";
import type { ClusterState } from "../../../../model/state/index.ts";
import { nodesSharing } from "../../../volumes/io/volume-locks.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps, Reporting } from "../backup-deps.ts";
import { downloadAhead } from "../download.ts";
import { ensureStatus } from "../record-status.ts";
import { buildPointFiles } from "../release-data/restore-copy.ts";
import { requireRoomAfterDeletion } from "../restore-room.ts";
import { restoreVolume } from "../restore-volume.ts";
import { clearDataDirectory, removeFence } from "../upgrade/upgrade-files.ts";
import {
  admitClients,
  compareServer,
  configureServer,
  dumpServer,
  inspectServer,
} from "../upgrade/upgrade-steps.ts";
import { bringBackDeleted, deleteAndRestore } from "./delete-first.ts";
import {
  discardFiles,
  discardKept,
  emptyFiles,
  keepFiles,
  keptPathOf,
  requireReplacedFiles,
  revertFiles,
  swapFiles,
} from "./kept-files.ts";
import { awaitConnections, loadDump, prepareDump } from "./load-dump.ts";
import { findScratchPath, listRoots, type SourcedSubject } from "./restore-files.ts";

export type StepRequest = Pick<SourcedSubject, "source" | "author"> & {
  readonly id: string;
  readonly attempt: number;
  readonly position: number;
  readonly step: RestoreStep;
};

/** Files change only in the phases in which their services are stopped. */
const phasesOfStep: Readonly<Record<RestoreStep, readonly RestorePhase[]>> = {
  download: ["downloading"],
  replace: ["replacing"],
  prepare: ["replacing"],
  probe: ["dumping", "starting"],
  load: ["starting"],
  revert: ["reverting"],
  discard: ["downloading", "ending"],
  inspect: ["downloading"],
  dump: ["dumping"],
  configure: ["starting"],
  compare: ["starting"],
  admit: ["ending"],
};

const upgradeSteps: readonly RestoreStep[] = ["inspect", "dump", "configure", "compare", "admit"];

/** Each step can be repeated. It is cancelled when another command takes over. */
export async function runStep(deps: BackupDeps, request: StepRequest, reporting: Reporting) {
  const { id, attempt, position, step } = request;
  const findCurrent = ({ restores }: ClusterState) =>
    restores?.find(
      (other) =>
        other.id === id && other.attempt === attempt && phasesOfStep[step].includes(other.phase),
    );
  const restore = findCurrent(deps.state.get());
  const data = restore?.data[position];
  const refusal = new BackupError("conflict", `The restore is not at the step ${step}. Repeat it.`);
  if (restore === undefined || data === undefined) throw refusal;
  if (upgradeSteps.includes(step) && !restore.upgrade) throw refusal;
  using cleanup = new DisposableStack();
  const superseded = new AbortController();
  whenCell(deps.state, (state) => !findCurrent(state), { signal: abortOnDispose(cleanup) }).then(
    () => superseded.abort(refusal),
    () => undefined, // The step has ended.
  );
  const options = { ...reporting, signal: AbortSignal.any([reporting.signal, superseded.signal]) };
  await steps[step](deps, { ...request, restore, data }, options);
  reporting.report({ step: "done", volume: data.volume });
}

type Step = (deps: BackupDeps, subject: SourcedSubject, options: Reporting) => Promise<void>;

const steps: Readonly<Record<RestoreStep, Step>> = {
  download: async (deps, subject, options) => {
    const { volume, repository } = subject.data;
    if (isDeletedFirst(subject.restore, subject.data)) {
      const backup = subject.source?.backup ?? {};
      await requireRoomAfterDeletion(deps, { ...subject.data, backup }, options);
    } else if (repository !== undefined) {
      options.report({ step: "downloading", volume });
      await downloadAhead(deps, await toRestoreRequest(deps, subject, options), options);
    } else if (isPointCopy(subject.data)) await buildPointFiles(deps, subject, options);
    else if (subject.restore.undoes !== undefined)
      await requireReplacedFiles(deps, subject, options);
    // A backup that stops the tasks may have begun meanwhile.
    const isFree = ({ volumeLocks = [] }: ClusterState) =>
      !volumeLocks.some(({ volumes }) => volumes.includes(volume));
    await whenCell(deps.state, isFree, options);
  },
  replace: (deps, subject, options) =>
    subject.data.repository === undefined
      ? replaceWithoutBackup(deps, subject, options)
      : replaceWithBackup(deps, subject, options),
  prepare: prepareDump,
  probe: awaitConnections,
  load: loadDump,
  revert: async (deps, subject, options) => {
    const revert = isDeletedFirst(subject.restore, subject.data) ? bringBackDeleted : revertFiles;
    await revert(deps, subject, options);
    if (subject.restore.upgrade) await removeFence(deps, subject, options);
    await continueLineage(deps, subject.data, options);
  },
  discard: discardFiles,
  inspect: inspectServer,
  dump: dumpServer,
  configure: configureServer,
  compare: compareServer,
  admit: admitClients,
};

async function replaceWithBackup(deps: BackupDeps, subject: SourcedSubject, options: Reporting) {
  if (isDeletedFirst(subject.restore, subject.data))
    return await deleteAndRestore(deps, subject, options);
  await keepFiles(deps, subject, options);
  const spared = await restoreVolume(deps, await toRestoreRequest(deps, subject, options), options);
  const roots = await listRoots(deps, subject.data, options);
  const unchanged = roots.filter(({ volume = "" }) => spared.includes(volume));
  await discardKept(
    unchanged.map((root) => keptPathOf(root, subject.restore.id)),
    options,
  );
}

/** Brings back replaced data or a copy, or empties a cache. The lock stops the tasks that the record does not. */
async function replaceWithoutBackup(
  deps: BackupDeps,
  subject: SourcedSubject,
  { signal, report }: Reporting,
) {
  const { restore, data, author } = subject;
  const { volume, node } = data;
  report({ step: "replacing", volume });
  const scope = {
    volumes: [volume],
    nodes: nodesSharing(deps, volume, deps.self),
    purpose: "restored",
  };
  await using lock = await deps.locks.acquire(scope, { signal, author });
  await lock.waitUntilStopped();
  if (restore.upgrade) return await clearDataDirectory(deps, subject, lock);
  if (data.isEmptied) return await emptyFiles(deps, subject, lock);
  if (isPointCopy(data)) await buildPointFiles(deps, subject, lock);
  await swapFiles(deps, subject, lock);
  if (isPointCopy(data)) {
    const message = `${volume} on ${node} has the data of the restore point ${data.point} again.`;
    return deps.recordEvent("VolumeRestored", volume, message);
  }
  const source = { id: restore.undoes ?? "", volume, node };
  const replaced = deps.state.get().replacedData?.find((kept) => isSameReplacedData(kept, source));
  if (replaced !== undefined) await continueLineage(deps, replaced, lock);
  deps.recordEvent(
    "VolumeRestored",
    volume,
    `${volume} on ${node} has the data again that restore ${source.id} had replaced.`,
  );
}

/** The next backups of data that has come back belong to its earlier ones. */
async function continueLineage(
  deps: BackupDeps,
  { volume, lineage }: Pick<RestoredData, "volume" | "lineage">,
  options: Abortable,
): Promise<void> {
  const repository = findOwnLocation(deps, volume)?.backup?.repository;
  if (lineage && repository) await ensureStatus(deps, { volume, repository, lineage }, options);
}

async function toRestoreRequest(deps: BackupDeps, subject: SourcedSubject, options: Reporting) {
  const { restore, data, source, author } = subject;
  assert(source, "a download has a source");
  const { volume } = data;
  const location = findOwnLocation(deps, volume);
  // Data that an earlier attempt has put here is replaced unasked.
  const isRecorded = location !== undefined && !location.lost;
  const mayExist =
    volume.includes("/") || (await deps.local.store.find(volume, options)) !== undefined;
  const replace = mayExist && (isRecorded || data.hadData === true || restore.mayReplace === true);
  const downloaded = await findScratchPath(deps, subject, "download", options);
  return { ...source, volume, author, replace, downloaded, dump: data.dump };
}

function findOwnLocation({ state, self }: BackupDeps, volume: string) {
  return locationsOfData(state.get(), volume).find(({ nodeId }) => nodeId === self);
}
