// Runs one step of a database's restore on the node that has the volume.

import type { RestoreStep } from "../../../../api/contract/storage/database-restores.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import { abortOnDispose, assert, whenCell } from "../../../../lib/index.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { RestorePhase } from "../../../../model/state/backups/restore-record.ts";
import type { ClusterState } from "../../../../model/state/index.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps, Reporting } from "../backup-deps.ts";
import { downloadAhead } from "../download.ts";
import type { RepositoryAccess } from "../open-repository.ts";
import { ensureStatus } from "../record-status.ts";
import { restoreVolume } from "../restore-volume.ts";
import { discardFiles, keepFiles, revertFiles } from "./kept-files.ts";
import { awaitConnections, loadDump, prepareDump } from "./load-dump.ts";
import { findScratchPath, type Subject } from "./restore-files.ts";

export type StepRequest = {
  readonly id: string;
  readonly attempt: number;
  readonly position: number;
  readonly step: RestoreStep;
  /** For `download` and `replace`. */
  readonly source?: { readonly access: RepositoryAccess; readonly backup: BackupView } | undefined;
  readonly author: string;
};

/** Files change only in the phases in which their services are stopped. */
const phasesOfStep: Readonly<Record<RestoreStep, readonly RestorePhase[]>> = {
  download: ["downloading"],
  replace: ["replacing"],
  prepare: ["replacing"],
  probe: ["starting"],
  load: ["starting"],
  revert: ["reverting"],
  discard: ["downloading", "ending"],
};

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

type Step = (deps: BackupDeps, subject: Subject & StepRequest, options: Reporting) => Promise<void>;

const steps: Readonly<Record<RestoreStep, Step>> = {
  download: async (deps, subject, options) => {
    const { volume } = subject.data;
    options.report({ step: "downloading", volume });
    await downloadAhead(deps, await toRestoreRequest(deps, subject, options), options);
    // A backup that stops the tasks may have begun meanwhile.
    const isFree = ({ volumeLocks = [] }: ClusterState) =>
      !volumeLocks.some(({ volumes }) => volumes.includes(volume));
    await whenCell(deps.state, isFree, options);
  },
  replace: async (deps, subject, options) => {
    await keepFiles(deps, subject, options);
    await restoreVolume(deps, await toRestoreRequest(deps, subject, options), options);
  },
  prepare: prepareDump,
  probe: awaitConnections,
  load: loadDump,
  revert: async (deps, subject, options) => {
    await revertFiles(deps, subject, options);
    const { volume, lineage } = subject.data;
    const repository = findOwnLocation(deps, volume)?.backup?.repository;
    if (lineage && repository) await ensureStatus(deps, { volume, repository, lineage }, options);
  },
  discard: discardFiles,
};

async function toRestoreRequest(
  deps: BackupDeps,
  subject: Subject & StepRequest,
  options: Reporting,
) {
  const { restore, data, source, author } = subject;
  assert(source, "a download has a source");
  const { volume } = data;
  const location = findOwnLocation(deps, volume);
  // Data that an earlier attempt has put here is replaced unasked.
  const isRecorded = location !== undefined && !location.lost;
  const mayExist =
    volume.includes("/") || (await deps.local.store.find(volume, options)) !== undefined;
  const replace = mayExist && (isRecorded || restore.mayReplace === true);
  const downloaded = await findScratchPath(deps, subject, "download", options);
  return { ...source, volume, author, replace, downloaded };
}

function findOwnLocation({ state, self }: BackupDeps, volume: string) {
  return locationsOfData(state.get(), volume).find(({ nodeId }) => nodeId === self);
}
