// Checks a repository and deletes its expired backups, once for all nodes that use it. The leader
// maintains the repository of the cluster's state. Any other is maintained by the first node to try.

import { type Abortable, isFarAhead } from "../../../lib/index.ts";
import { keepsForever } from "../../../model/spec/storage/backup-keep.ts";
import type { BackupSpec } from "../../../model/spec/storage/protection-spec.ts";
import type { BackupStatus } from "../../../model/state/backups/backup-status.ts";
import type { VolumeBackup } from "../../../model/state/backups/volume-backups.ts";
import { BackupError } from "../errors.ts";
import type { RepositorySnapshot } from "../repository-snapshot.ts";
import {
  isSameRepository,
  latestResults,
  type MaintenanceResults,
  repositoryUsers,
  retentionsOf,
} from "../repository-users.ts";
import { planExpiry, type SeriesRetention } from "../retention.ts";
import { listUnusedDumps } from "../separate-dumps.ts";
import { parseVolumeBackups } from "../volume-snapshot.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { lockForMaintenance } from "./lock-repository.ts";
import { openRepository } from "./open-repository.ts";
import { toFailure, updateStatus } from "./record-status.ts";
import type { Repository } from "./repository.ts";

const dayMs = 86_400_000;
const steps = ["check", "prune"] as const;
/** Both lock out all backups, so they are rare. One that has failed is repeated at every chance. */
const intervalsMs = { check: 7 * dayMs, prune: dayMs };
/** A long upload may keep the repository locked. That is reported after this time without a prune. */
const maxPostponedMs = 2 * dayMs;
/** Each check reads another part of the data. */
const parts = 10;

/** `volumes` are on this node, and share a repository. */
export async function maintainRepository(
  deps: BackupDeps,
  volumes: readonly VolumeBackup[],
  options: Abortable,
) {
  const { clusterId, clusterBackup } = deps.state.get();
  const first = volumes.find(
    ({ status }) => status?.success && !status.failure && status.cluster === clusterId,
  );
  if (first?.status === undefined) return;
  const { volume, spec, status } = first;
  const users = () => repositoryUsers(deps.state.get(), status);
  const own = () => users().filter(({ location }) => location.nodeId === deps.self);
  /** Another node's success also ends an error that this one has recorded. */
  const adopt = async (results: MaintenanceResults) => {
    for (const step of steps) {
      const result = results[step];
      if (result === undefined || result.error) continue;
      for (const user of own().filter((user) => user.status[step]?.atMs !== result.atMs))
        await updateStatus(deps, user, { [step]: result }, options);
    }
  };
  if (clusterBackup?.status && isSameRepository(clusterBackup.status, status))
    return await adopt(clusterBackup.status);
  const maintenance: Maintenance = {
    spec,
    status,
    readResults: () => latestResults(users(), deps.clock.now()),
    findExpired: (snapshots, retentions) =>
      planExpiry(parseVolumeBackups(snapshots), retentions).expired.map(({ id }) => id),
    record: async (change) => {
      for (const user of own()) await updateStatus(deps, user, change, options);
    },
  };
  const failure = await runMaintenance(deps, maintenance, options);
  if (failure === undefined) return await adopt(maintenance.readResults());
  const message = `Cannot ${failure.step} the backups of ${volume}. ${failure.error}`;
  deps.recordEvent("BackupMaintenanceFailed", volume, message);
}

type Maintenance = {
  readonly spec: BackupSpec;
  readonly status: BackupStatus;
  readonly readResults: () => MaintenanceResults;
  /** Returns the ids to delete. */
  readonly findExpired: (
    all: readonly RepositorySnapshot[],
    volumes: readonly SeriesRetention[],
  ) => readonly string[];
  readonly record: (change: MaintenanceResults) => Promise<void>;
};

/** Runs the steps that are due, and returns the one that failed. Throws if the repository is locked. */
export async function runMaintenance(
  deps: BackupDeps,
  maintenance: Maintenance,
  options: Abortable,
) {
  const { spec, readResults, record } = maintenance;
  // A prune that is left out stays due.
  const findDue = () =>
    steps
      .filter((step) => step !== "prune" || deps.expiryClock.findDoubt() === undefined)
      .filter((step) => isDue(readResults()[step], intervalsMs[step], deps.clock.now()));
  if (findDue().length === 0) return undefined;
  await using lock = await lockForMaintenance(deps, spec.repository, options);
  const { signal } = lock;
  const repository = await openRepository(deps, spec, { signal, isMaintainer: true });
  const run = { ...maintenance, repository, part: nextPart(readResults().check) };
  // The lock's last holder may have done the work.
  for (const step of findDue()) {
    const scope = step === "check" && { part: run.part };
    try {
      await { check, prune }[step](deps, run, { signal });
    } catch (error) {
      signal.throwIfAborted();
      await postponeIfLocked(deps, maintenance, error);
      const failure = toFailure(deps, error);
      await record({ [step]: { ...failure, ...scope } });
      // In a damaged repository, an expired backup may be the last good one.
      return { step, error: failure.error };
    }
    await record({ [step]: { atMs: deps.clock.now(), ...scope } });
  }
  return undefined;
}

type Run = Maintenance & { readonly repository: Repository; readonly part: number };

async function check(deps: BackupDeps, run: Run, options: Abortable) {
  await listVerified(deps, run, options);
  await run.repository.check({ part: run.part, parts }, options);
}

async function prune(deps: BackupDeps, run: Run, options: Abortable) {
  const { repository, status, findExpired } = run;
  const users = repositoryUsers(deps.state.get(), status);
  if ([run, ...users].every(({ spec }) => keepsForever(spec))) return;
  const snapshots = await listVerified(deps, run, options);
  // The check and the listing may have taken hours.
  if (deps.expiryClock.findDoubt() !== undefined) return;
  const expired = findExpired(snapshots, retentionsOf(users, deps.expiryClock.now()));
  await repository.forget([...expired, ...listUnusedDumps(snapshots, expired)], options);
  await repository.prune(options);
}

/** restic's own check cannot know of a snapshot whose file is gone. */
async function listVerified({ state }: BackupDeps, run: Run, options: Abortable) {
  const users = [run, ...repositoryUsers(state.get(), run.status)];
  const recorded = users.flatMap(({ status }) => status.success?.id ?? []);
  const snapshots = await run.repository.snapshots({}, options);
  const listed = new Set(snapshots.map(({ id }) => id));
  const missing = recorded.find((id) => !listed.has(id));
  if (missing === undefined) return snapshots;
  throw new BackupError(
    "conflict",
    `Backup ${missing} has disappeared from ${run.repository.address}. Find out what deletes files there, such as a lifecycle rule.`,
  );
}

/** A lock says nothing about the data, and is worth a retry. */
async function postponeIfLocked(deps: BackupDeps, maintenance: Maintenance, error: unknown) {
  if (!(error instanceof BackupError && error.reason === "repository_locked")) return;
  const lastMs = maintenance.readResults().prune?.atMs ?? maintenance.status.sinceMs;
  if (deps.clock.now() - lastMs > maxPostponedMs)
    await maintenance.record({ prune: toFailure(deps, error) });
  throw error;
}

/** A part that has failed is read until it passes, so that an intact one cannot hide the damage. */
function nextPart(last: BackupStatus["check"]): number {
  if (last?.part === undefined) return 1;
  return last.error ? last.part : (last.part % parts) + 1;
}

function isDue(last: BackupStatus["check"], intervalMs: number, nowMs: number): boolean {
  if (last === undefined || last.error !== undefined || isFarAhead(last.atMs, nowMs)) return true;
  return Math.floor(nowMs / intervalMs) > Math.floor(last.atMs / intervalMs);
}
