// Runs this node's backups, on their schedules and on request, and its listings and restores.

import { rm } from "node:fs/promises";
import { type Abortable, messageOf, whenCell } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { findUnloadedDump } from "../../../model/state/backups/restored-dump.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { desiredGroupOf } from "../../../model/state/replication/desired-groups.ts";
import { groupForVolume } from "../../../model/state/replication/groups.ts";
import { type CronJob, CronRunner } from "../../volumes/cron-runner.ts";
import { findReadBlocker } from "../../volumes/io/volume-locks.ts";
import { awaitsRepository, type Batch, batchesOn } from "../batches.ts";
import { isBackupOf, toBackupSubject } from "../claim-backups.ts";
import { BackupError } from "../errors.ts";
import { describeUnreadable } from "../repository-snapshot.ts";
import { parseVolumeBackups } from "../volume-snapshot.ts";
import { type BackupOptions, backUpBatch, reportFailure } from "./back-up.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import type { StepRequest } from "./databases/run-step.ts";
import type { RestoreRequest } from "./download.ts";
import { maintainRepository } from "./maintain.ts";
import { openRepository, type RepositoryAccess } from "./open-repository.ts";
import { ensureStatus } from "./record-status.ts";
import { restoreVolume } from "./restore-volume.ts";
import { stagingPath } from "./snapshot-layout.ts";

/** Lets an application initialize new data before its first backup. */
const firstBackupDelayMs = 60_000;
/** How long a backup waits for a conversion to begin. A volume that gets no pool still needs one. */
const poolWaitMs = 120_000;

export type ListRequest = {
  readonly volume: string;
  readonly access: RepositoryAccess;
  /** Fails if the repository has a snapshot that cannot be read. */
  readonly mustBeComplete?: boolean | undefined;
};

export class NodeBackups {
  readonly #deps: BackupDeps;
  readonly #runner: CronRunner;
  /** Serializes what writes to repositories and to the status. Reading never waits for it. */
  readonly #writers = new Semaphore(1);
  readonly #listings = new Semaphore(2);
  readonly #restoring = new Set<string>();
  /** By the id of a restore. */
  readonly #stepTurns = new Map<string, Semaphore>();
  readonly #cleaned: Promise<void>;
  /** The volumes that ask for a pool and are in none, with the monotonic time since when. */
  #awaitingPool: ReadonlyMap<string, number> = new Map();

  constructor(deps: BackupDeps) {
    this.#deps = deps;
    this.#runner = new CronRunner(deps.clock);
    this.#cleaned = rm(stagingPath(deps), { recursive: true, force: true }).catch(
      (error: unknown) =>
        deps.logger.warn(
          { error: messageOf(error) },
          "cannot delete the files of an interrupted restore",
        ),
    );
  }

  async runDue(options: Abortable): Promise<void> {
    using _permit = await this.#writers.acquire(options);
    await this.#cleaned;
    for (const { volume, spec } of this.#members())
      await ensureStatus(this.#deps, { volume, repository: spec.repository }, options);
    this.#trackAwaitedPools();
    const jobs = [
      ...this.#batches().map((batch) => this.#backupJob(batch)),
      ...this.#maintenanceJobs(),
    ];
    await this.#runner.runDue(new Map(jobs), options);
  }

  async backUp(volume: string, options: BackupOptions): Promise<void> {
    using _permit = await this.#writers.acquire(options);
    await this.#cleaned;
    await this.#deps.catchUp(options);
    const batch = this.#findBatch(volume);
    const unloaded = batch && this.#findUnloadedDumpBeside(volume, batch);
    if (unloaded)
      throw new BackupError("conflict", `${volume} is backed up with other volumes. ${unloaded}`);
    const blocker = batch ? this.#findBlocker(batch) : this.#explainNoBatch(volume);
    if (batch && blocker === undefined) return await backUpBatch(this.#deps, batch, options);
    throw new BackupError("conflict", `Cannot back up ${volume} now. ${blocker} Try again later.`);
  }

  /** The backups of a volume, of the earlier ones of its claim, and of their siblings, oldest first. */
  async list({ volume, access, mustBeComplete }: ListRequest, options: Abortable) {
    using _permit = await this.#listings.acquire(options);
    const repository = await openRepository(this.#deps, access, options);
    await repository.open(options);
    const { snapshots, unreadable } = await repository.list({}, options);
    if (mustBeComplete && unreadable.length > 0)
      throw new BackupError(
        "conflict",
        `${describeUnreadable(repository.address, unreadable)} Or choose another with --snapshot ID.`,
      );
    const all = parseVolumeBackups(snapshots);
    const subject = toBackupSubject(this.#deps.state.get(), volume);
    const names = new Set(
      all.flatMap((backup) => (isBackupOf(subject, backup) ? backup.volume : [])),
    );
    return all.filter((backup) =>
      [backup.volume, ...backup.siblings].some((name) => names.has(name)),
    );
  }

  async restore(request: RestoreRequest, options: Reporting): Promise<void> {
    await this.#cleaned;
    const { volume } = request;
    if (this.#restoring.has(volume))
      throw new BackupError(
        "conflict",
        `${volume} is being restored. Wait until that has finished.`,
      );
    this.#restoring.add(volume);
    await restoreVolume(this.#deps, request, options).finally(() => this.#restoring.delete(volume));
  }

  /** The step of an interrupted command may still be ending, so the steps of a restore take turns. */
  async runStep(request: StepRequest, options: Reporting): Promise<void> {
    await this.#cleaned;
    const { runStep } = await import("./databases/run-step.ts");
    await this.#deps.catchUp(options);
    const { id } = request;
    const turns = this.#stepTurns.getOrInsertComputed(id, () => {
      const created = new Semaphore(1);
      void this.#cleanUpAfter(id, created).finally(() => this.#stepTurns.delete(id));
      return created;
    });
    using _permit = await turns.acquire(options);
    await runStep(this.#deps, request, options);
  }

  /** A record can end without the step `discard`, as when another restore takes its place. */
  async #cleanUpAfter(id: string, turns: Semaphore): Promise<void> {
    const deps = this.#deps;
    const findRecord = ({ restores }: ClusterState) => restores?.find((each) => each.id === id);
    const restore = findRecord(deps.state.get());
    if (restore === undefined) return;
    try {
      await whenCell(deps.state, (state) => findRecord(state) === undefined, deps);
      using _permit = await turns.acquire(deps);
      const { discardScratch } = await import("./databases/kept-files.ts");
      for (const data of restore.data.filter(({ node }) => node === deps.local.node))
        await discardScratch(deps, { restore, data }, deps);
    } catch (error) {
      if (deps.signal.aborted) return;
      deps.logger.warn({ error: messageOf(error) }, "cannot delete the download of a restore");
    }
  }

  #batches(): readonly Batch[] {
    return batchesOn(this.#deps.state.get(), this.#deps.self);
  }

  #members() {
    return this.#batches().flatMap(({ members }) => members);
  }

  #findBatch(volume: string | undefined): Batch | undefined {
    return this.#batches().find(({ members }) => members.some((each) => each.volume === volume));
  }

  #explainNoBatch(volume: string): string {
    const state = this.#deps.state.get();
    const member = volumeBackups(state).find((candidate) => candidate.volume === volume);
    return member && awaitsRepository(state, member)
      ? "The leader has not opened the cluster's repository yet."
      : "Its data has just moved.";
  }

  /** New data need not wait for the cluster's schedule, unless its backup would stop tasks. */
  #needsFirstBackup({ members, method }: Batch): boolean {
    const untilMs = this.#deps.clock.now() - firstBackupDelayMs;
    const hasNewData = members.some(
      ({ origin, status }) =>
        origin === "cluster" && status && !status.success && status.sinceMs <= untilMs,
    );
    return hasNewData && method !== "stopped";
  }

  #findBlocker({ members, method }: Batch): string | undefined {
    const { state, self: node } = this.#deps;
    return members
      .map(({ volume }) =>
        groupForVolume(state.get(), volume)?.operation?.request.kind === "convert"
          ? "It is being converted."
          : findReadBlocker(this.#deps, { volume, node, stops: method === "stopped" }),
      )
      .find(Boolean);
  }

  #trackAwaitedPools(): void {
    const { state, clock } = this.#deps;
    const awaiting = this.#batches()
      .filter(({ group }) => group === undefined)
      .flatMap(({ members }) => members.map(({ volume }) => volume))
      .filter((volume) => desiredGroupOf(state.get(), volume)?.policy !== undefined);
    this.#awaitingPool = new Map(
      awaiting.map((volume) => [volume, this.#awaitingPool.get(volume) ?? clock.monotonic()]),
    );
  }

  /**
   * A restored volume is plain until its conversion begins, and its backup is often due at once.
   * That backup would read a database while it starts, instead of a snapshot.
   */
  #findAwaitedPool({ members }: Batch): string | undefined {
    const nowMs = this.#deps.clock.monotonic();
    const isAwaited = members.some(({ volume }) => {
      const sinceMs = this.#awaitingPool.get(volume);
      return sinceMs !== undefined && nowMs - sinceMs < poolWaitMs;
    });
    return isAwaited ? "It is about to be converted." : undefined;
  }

  /** A request for a restored volume says that the dump is loaded. One for its sibling does not. */
  #findUnloadedDumpBeside(volume: string, { members }: Batch): string | undefined {
    const nowMs = this.#deps.clock.now();
    const named = members.filter((member) => member.volume === volume);
    return findUnloadedDump(named, nowMs) ? undefined : findUnloadedDump(members, nowMs);
  }

  #backupJob(batch: Batch): readonly [string, CronJob] {
    const { members, cron, timezone } = batch;
    const volumes = members.map(({ volume }) => volume).sort();
    let hasRun = false;
    const job: CronJob = {
      cron,
      timezone,
      lastRunMs: () =>
        Math.min(
          ...members.map(({ status }) => status?.success?.atMs ?? status?.sinceMs ?? Infinity),
        ),
      findBlocker: () =>
        this.#findBlocker(batch) ??
        this.#findAwaitedPool(batch) ??
        findUnloadedDump(members, this.#deps.clock.now()),
      run: async ({ signal }) => {
        hasRun = true;
        // The jobs before it may have taken hours.
        const current = this.#findBatch(volumes[0]);
        if (current) await backUpBatch(this.#deps, current, { signal, report: () => undefined });
      },
      onFailure: async (cause, options) => {
        // A run reports the failure of each volume itself.
        for (const volume of hasRun ? [] : volumes)
          await reportFailure(this.#deps, volume, cause, options);
      },
    };
    // A job that has never run is due at once.
    if (this.#needsFirstBackup(batch))
      return [`first ${volumes.join()}`, { ...job, lastRunMs: () => 0 }];
    return [volumes.join(), job];
  }

  /** They follow the backups of the same schedule. */
  #maintenanceJobs(): readonly (readonly [string, CronJob])[] {
    return this.#members().map(({ spec: { repository, cron, timezone } }) => {
      const users = () => this.#members().filter(({ spec }) => spec.repository === repository);
      const job: CronJob = {
        cron,
        timezone,
        lastRunMs: () =>
          Math.min(
            ...users().map(({ status }) => status?.prune?.atMs ?? status?.sinceMs ?? Infinity),
          ),
        run: (options) => maintainRepository(this.#deps, users(), options),
        onFailure: (error) =>
          this.#deps.logger.warn({ repository, error }, "backup maintenance postponed"),
      };
      return [`${repository} ${cron} ${timezone}`, job];
    });
  }
}
