// Runs this node's backups, on their schedules and on request, and its listings and restores.

import { rm } from "node:fs/promises";
import { type Abortable, messageOf, whenCell } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { Participant } from "../backup-protocol.ts";
import { isBackupOf, toBackupSubject } from "../claim-backups.ts";
import { BackupError } from "../errors.ts";
import { describeUnreadable } from "../repository-snapshot.ts";
import { parseVolumeBackups } from "../volume-snapshot.ts";
import { BackupPart } from "./back-up-part.ts";
import type { Coordinator, RequestBackup } from "./back-up-project.ts";
import { type BackupRequest, backUpRequested } from "./back-up-requested.ts";
import type { BackupDeps, Reporting } from "./backup-deps.ts";
import { BackupSchedule } from "./backup-schedule.ts";
import { BackupTurns } from "./backup-turns.ts";
import type { StepRequest } from "./databases/run-step.ts";
import type { RestoreRequest } from "./download.ts";
import { openRepository, type RepositoryAccess } from "./open-repository.ts";
import { restoreVolume } from "./restore-volume.ts";
import { stagingPath } from "./snapshot-layout.ts";
import { deleteAbandonedDumps } from "./upgrade/abandoned-dumps.ts";

export type ListRequest = {
  readonly volume: string;
  readonly access: RepositoryAccess;
  /** Fails if the repository has a snapshot that cannot be read. */
  readonly mustBeComplete?: boolean | undefined;
};

export class NodeBackups {
  readonly #deps: BackupDeps;
  readonly #coordinator: Coordinator;
  readonly #schedule: BackupSchedule;
  readonly #listings = new Semaphore(2);
  readonly #restoring = new Set<string>();
  /** By the id of a restore. */
  readonly #stepTurns = new Map<string, Semaphore>();
  readonly #cleaned: Promise<void>;

  constructor(deps: BackupDeps, requestBackup?: RequestBackup) {
    this.#deps = deps;
    this.#cleaned = rm(stagingPath(deps), { recursive: true, force: true }).catch(
      (error: unknown) =>
        deps.logger.warn(
          { error: messageOf(error) },
          "cannot delete the files of an interrupted restore",
        ),
    );
    deleteAbandonedDumps(deps).catch((error: unknown) =>
      deps.logger.warn({ error: messageOf(error) }, "cannot delete the dump of an upgrade"),
    );
    const memory = { turns: new BackupTurns(this.#cleaned), links: new Map() };
    this.#coordinator = { deps, memory, requestBackup };
    this.#schedule = new BackupSchedule(this.#coordinator);
  }

  runDue(options: Abortable): Promise<void> {
    return this.#schedule.runDue(options);
  }

  noteReplaced(volume: string, options: Abortable): Promise<void> {
    return this.#schedule.noteReplaced(volume, options);
  }

  /** Backs up the project of a volume. */
  backUp(volume: string, options: BackupRequest & Reporting): Promise<void> {
    return backUpRequested(this.#coordinator, volume, options);
  }

  /** Takes part in a backup that another node coordinates. */
  openPart(options: Reporting): Participant {
    return new BackupPart(this.#deps, this.#coordinator.memory, options);
  }

  /** The backups of a volume, of the earlier ones of its claim, and of their siblings, oldest first. */
  async list({ volume, access, mustBeComplete }: ListRequest, options: Abortable) {
    using _permit = await this.#listings.acquire(options);
    const repository = await openRepository(this.#deps, access, options);
    const { snapshots, unreadable } = await repository.openAndList(options);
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
}
