// Commits the backup status of this node's volumes.

import { randomBytes } from "node:crypto";
import { rejectionError } from "../../../api/contract/problem.ts";
import { type Abortable, messageOf, whenCell } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import {
  type BackupStatus,
  maxBackupErrorLength,
} from "../../../model/state/backups/backup-status.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import { recordNameOf } from "../../../model/state/index.ts";
import type { BackupDeps } from "./backup-deps.ts";

/** By node. A commit replaces the whole status, so two at once would lose a change. */
const writers = new WeakMap<BackupDeps["state"], Semaphore>();

function acquireWriter({ state }: BackupDeps, options: Abortable): Promise<Disposable> {
  return writers.getOrInsertComputed(state, () => new Semaphore(1)).acquire(options);
}

export function currentStatus(
  { state, self }: BackupDeps,
  volume: string,
): BackupStatus | undefined {
  return locationsOfData(state.get(), volume).find(({ nodeId }) => nodeId === self)?.backup;
}

/**
 * Returns the status, after starting a new one if it is of another repository, cluster or lineage.
 * It precedes the first upload, so that no crash can split the backups over two lineages.
 */
export async function ensureStatus(
  deps: BackupDeps,
  wanted: { readonly volume: string; readonly repository: string; readonly lineage?: string },
  options: Abortable,
): Promise<BackupStatus> {
  using _writer = await acquireWriter(deps, options);
  const before = currentStatus(deps, wanted.volume);
  const {
    volume,
    repository,
    lineage = before?.lineage ?? randomBytes(6).toString("hex"),
  } = wanted;
  const cluster = deps.state.get().clusterId;
  const same = before?.repository === repository ? before : undefined;
  if (same?.cluster === cluster && same.lineage === lineage) return same;
  const status = {
    lineage,
    cluster,
    repository,
    repositoryId: same?.repositoryId,
    sinceMs: deps.clock.now(),
  };
  return await commit(deps, { volume, before, status }, options);
}

/** Fails if the data was moved or reset since `status` was read. */
export async function updateStatus(
  deps: BackupDeps,
  { volume, status: before }: { readonly volume: string; readonly status: BackupStatus },
  change: Partial<BackupStatus>,
  options: Abortable,
): Promise<BackupStatus> {
  using _writer = await acquireWriter(deps, options);
  const status = { ...(currentStatus(deps, volume) ?? before), ...change };
  return await commit(deps, { volume, before, status }, options);
}

/** Says that the last backup is of data that has been replaced. */
export async function markOutdated(deps: BackupDeps, volume: string, options: Abortable) {
  const status = currentStatus(deps, volume);
  if (status === undefined) return;
  const sinceMs = Math.max(deps.clock.now(), (status.success?.atMs ?? 0) + 1);
  await updateStatus(deps, { volume, status }, { sinceMs }, options);
}

export function toFailure({ clock }: BackupDeps, error: unknown) {
  return { atMs: clock.now(), error: messageOf(error).slice(0, maxBackupErrorLength) };
}

type Update = {
  readonly volume: string;
  readonly before: BackupStatus | undefined;
  readonly status: BackupStatus;
};

async function commit(
  { state, self, submit }: BackupDeps,
  { volume, before, status }: Update,
  { signal }: Abortable,
) {
  const outcome = await submit(
    {
      kind: "record_backup",
      name: recordNameOf(state.get(), volume),
      nodeId: self,
      ...(before && { lineage: before.lineage }),
      // Drops the undefined fields, which the log cannot represent.
      status: JSON.parse(JSON.stringify(status)),
    },
    { signal },
  );
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  await whenCell(state, ({ index }) => index >= outcome.index, { signal });
  return status;
}
