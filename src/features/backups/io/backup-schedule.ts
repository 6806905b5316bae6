// Runs the scheduled backups of the projects that this node coordinates, and its maintenance.

import type { Abortable } from "../../../lib/index.ts";
import { findUnloadedDump } from "../../../model/state/backups/restored-dump.ts";
import {
  isDatedAhead,
  isOutdated,
  isOverdue,
  nextBackupMs,
  type BackupSchedule as Schedule,
  type VolumeBackup,
} from "../../../model/state/backups/volume-backups.ts";
import { desiredGroupOf } from "../../../model/state/replication/desired-groups.ts";
import { type CronJob, CronRunner } from "../../volumes/cron-runner.ts";
import { isNodeDown } from "../../volumes/io/volume-rpc.ts";
import { type Batch, batchesOn, listProjects, type Project } from "../batches.ts";
import { reportFailure } from "./back-up.ts";
import { backUpProject, type Coordinator, listVolumes, takesPart } from "./back-up-project.ts";
import { findBlocker } from "./backup-blockers.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { maintainRepository } from "./maintain.ts";
import { currentStatus, ensureStatus, markOutdated } from "./record-status.ts";

/** Lets an application initialize new data before its first backup. */
const firstBackupDelayMs = 60_000;
/** How long a backup waits for a conversion to begin. A volume that gets no pool still needs one. */
const poolWaitMs = 120_000;

type Job = readonly [key: string, job: CronJob];

export class BackupSchedule {
  readonly #deps: BackupDeps;
  readonly #coordinator: Coordinator;
  readonly #runner: CronRunner;
  /** The volumes that ask for a pool and are in none, with the monotonic time since when. */
  #awaitingPool: ReadonlyMap<string, number> = new Map();
  /** The volumes that a restore or an import has filled before their first backup. */
  readonly #filled = new Set<string>();

  constructor(coordinator: Coordinator) {
    this.#deps = coordinator.deps;
    this.#coordinator = coordinator;
    this.#runner = new CronRunner(coordinator.deps.clock);
  }

  async runDue(options: Abortable): Promise<void> {
    await this.#ensureStatuses(options);
    this.#trackAwaitedPools();
    for (const volume of this.#filled)
      if (currentStatus(this.#deps, volume)?.success) this.#filled.delete(volume);
    const backups = this.#listProjects().flatMap((project) => this.#listBackupJobs(project));
    await this.#runner.runDue(new Map([...backups, ...this.#listMaintenanceJobs()]), options);
  }

  /** A restore or an import has replaced a volume of this node, so a backup follows. */
  async noteReplaced(volume: string, options: Abortable): Promise<void> {
    if (currentStatus(this.#deps, volume)?.success === undefined) this.#filled.add(volume);
    await markOutdated(this.#deps, volume, options);
  }

  async #ensureStatuses(options: Abortable): Promise<void> {
    using _turn = await this.#coordinator.memory.turns.acquire(
      "the check of the schedules",
      options,
    );
    for (const { volume, spec } of this.#listOwnData())
      await ensureStatus(this.#deps, { volume, repository: spec.repository }, options);
  }

  #listProjects(): readonly Project[] {
    const { state, self } = this.#deps;
    return listProjects(state.get()).filter(({ batches }) =>
      batches.some(({ node }) => node === self),
    );
  }

  #listOwnData(): readonly VolumeBackup[] {
    return batchesOn(this.#deps.state.get(), this.#deps.self).flatMap(({ members }) => members);
  }

  /**
   * A job is named after its data, and a new one is due by the status of that. So data that had to
   * wait, or whose node or coordinator was down, brings about a backup of the whole project.
   */
  #listBackupJobs(project: Project): readonly Job[] {
    const ready = this.#listReady(project);
    const waiting = project.batches
      .filter((batch) => batch.node === this.#deps.self && !ready.includes(batch))
      .map((batch) => this.#toWaitingJob(batch));
    if (!this.#coordinates(ready)) return waiting;
    const bySchedule = Map.groupBy(ready, ({ cron, timezone }) => `${cron} ${timezone}`);
    const jobs = [...bySchedule.values()]
      .map((batches) => this.#toJob(project, batches))
      // One that is rarer includes the others, which then have nothing to do.
      .sort(([, a], [, b]) => this.#intervalOf(b) - this.#intervalOf(a));
    return [...jobs, ...waiting];
  }

  #listReady({ batches }: Project): readonly Batch[] {
    return batches.filter((batch) => {
      // A node of 0.6 keeps its own schedule, and its tasks must not stop twice.
      if (batch.method === "stopped" && !takesPart(this.#deps, batch.node)) return false;
      return !isNodeDown(this.#deps, batch.node) && this.#findWait(batch) === undefined;
    });
  }

  /** The first node does. Any other steps in for data that it alone knows to be new, or that is overdue. */
  #coordinates(ready: readonly Batch[]): boolean {
    const { self, clock } = this.#deps;
    const nodes = ready.map(({ node }) => node).filter((node) => takesPart(this.#deps, node));
    if (nodes.sort()[0] === self) return true;
    const own = ready.filter(({ node }) => node === self).flatMap(({ members }) => members);
    if (own.some(({ volume }) => this.#filled.has(volume))) return true;
    return own.some(({ spec, status }) => !status?.failure && isOverdue(spec, status, clock.now()));
  }

  #toJob({ name }: Project, batches: readonly Batch[]): Job {
    const [key, timing] = this.#describeTiming(batches);
    const run = async ({ signal }: Abortable) => {
      // The jobs before it may have taken hours.
      const project = this.#listProjects().find((each) => each.name === name);
      const ready = project ? this.#listReady(project) : [];
      const due = ready.filter(
        (batch) =>
          batch.cron === timing.cron && batch.timezone === timing.timezone && this.#isDue(batch),
      );
      if (due.length === 0) return;
      // Data with a shorter interval joins in, so that the project has backups of one time.
      const joins = (batch: Batch) =>
        batch.method !== "stopped" && this.#intervalOf(batch) <= this.#intervalOf(timing);
      const request = {
        project: name,
        batches: ready.filter((each) => due.includes(each) || joins(each)),
      };
      const [failure] = await backUpProject(this.#coordinator, request, {
        signal,
        report: () => undefined,
      });
      if (failure) throw new Error(failure.warning);
    };
    // Each node records the failures of its own volumes.
    return [key, { ...timing, run, onFailure: () => undefined }];
  }

  /** It only reports a long wait. */
  #toWaitingJob(batch: Batch): Job {
    const [key, timing] = this.#describeTiming([batch]);
    const job: CronJob = {
      ...timing,
      findBlocker: () => this.#findWait(batch),
      run: async () => undefined,
      onFailure: async (cause, options) => {
        for (const volume of listVolumes([batch]))
          await reportFailure(this.#deps, volume, cause, options);
      },
    };
    return [`waiting ${key}`, job];
  }

  /** The batches have one schedule. */
  #describeTiming(batches: readonly Batch[]) {
    const { cron = "", timezone = "" } = batches[0] ?? {};
    const members = batches.flatMap((batch) => batch.members);
    const names = members.map(({ volume, location }) => `${volume}@${location.nodeId}`).sort();
    const fresh = batches.filter((batch) => this.#needsFirstBackup(batch));
    const lastRunMs = () => {
      // A job that has never run is due at once.
      if (fresh.length > 0) return 0;
      const times = members.map(({ status }) => status?.success?.atMs ?? status?.sinceMs);
      return Math.min(...times.map((atMs) => atMs ?? Infinity));
    };
    const changes = fresh.flatMap((batch) => batch.members.map(({ status }) => status?.sinceMs));
    return [[...names, ...changes].join(), { cron, timezone, lastRunMs }] as const;
  }

  #isDue(batch: Batch): boolean {
    const nowMs = this.#deps.clock.now();
    return this.#needsFirstBackup(batch) || batch.members.some((each) => isLate(each, nowMs));
  }

  #intervalOf(schedule: Schedule): number {
    const nextMs = nextBackupMs(schedule, this.#deps.clock.now()) ?? 0;
    return (nextBackupMs(schedule, nextMs) ?? Number.MAX_SAFE_INTEGER) - nextMs;
  }

  /** New or replaced data need not wait for the schedule, unless its backup would stop tasks. */
  #needsFirstBackup({ members, method }: Batch): boolean {
    const untilMs = this.#deps.clock.now() - firstBackupDelayMs;
    const hasNewData = members.some(({ volume, origin, status }) => {
      if (status === undefined || status.sinceMs > untilMs) return false;
      if (status.success) return isOutdated(status);
      return origin === "cluster" || this.#filled.has(volume);
    });
    return hasNewData && method !== "stopped";
  }

  #findWait(batch: Batch): string | undefined {
    return (
      findBlocker(this.#deps, batch) ??
      this.#findAwaitedPool(batch) ??
      findUnloadedDump(batch.members, this.#deps.clock.now())
    );
  }

  #trackAwaitedPools(): void {
    const { state, clock } = this.#deps;
    const plain = this.#listProjects().flatMap(({ batches }) =>
      batches.filter(({ group }) => !group),
    );
    const awaiting = listVolumes(plain).filter(
      (volume) => desiredGroupOf(state.get(), volume)?.policy !== undefined,
    );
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

  /** They follow the backups of the same schedule. */
  #listMaintenanceJobs(): readonly Job[] {
    return this.#listOwnData().map(({ spec: { repository, cron, timezone } }) => {
      const users = () => this.#listOwnData().filter(({ spec }) => spec.repository === repository);
      const job: CronJob = {
        cron,
        timezone,
        lastRunMs: () =>
          Math.min(
            ...users().map(({ status }) => status?.prune?.atMs ?? status?.sinceMs ?? Infinity),
          ),
        // Another node may coordinate the backup, and a lock for maintenance would hold that up.
        findBlocker: () =>
          users().some((user) => this.#awaitsBackup(user)) ? "A backup is due." : undefined,
        run: async (options) => {
          const activity = `the check and prune of ${repository}`;
          using _turn = await this.#coordinator.memory.turns.acquire(activity, options);
          await maintainRepository(this.#deps, users(), options);
        },
        onFailure: (error) =>
          this.#deps.logger.warn({ repository, error }, "backup maintenance postponed"),
      };
      return [`${repository} ${cron} ${timezone}`, job];
    });
  }

  #awaitsBackup(member: VolumeBackup): boolean {
    const { spec, status } = member;
    const nowMs = this.#deps.clock.now();
    return !status?.failure && isLate(member, nowMs) && !isOverdue(spec, status, nowMs);
  }
}

/** Whether its schedule has been due since its last backup. */
function isLate({ spec, status }: VolumeBackup, nowMs: number): boolean {
  if (status === undefined || isDatedAhead(status, nowMs)) return true;
  return (nextBackupMs(spec, status.success?.atMs ?? status.sinceMs) ?? Infinity) <= nowMs;
}
