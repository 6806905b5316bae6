// Takes a restore through its phases. See docs/design/storage.md#restoring-data.

import { hasReason } from "../../api/contract/problem.ts";
import type { RouteInput } from "../../api/contract/routes.ts";
import type { RestoreStep } from "../../api/contract/storage/database-restores.ts";
import type { BackupSource } from "../../api/contract/storage/volume-backups.ts";
import { assert, codeOf, messageOf, splitServiceKey } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { formatDuration } from "../../lib/units.ts";
import type {
  Restore,
  RestoredData,
  RestorePhase,
} from "../../model/state/backups/restore-record.ts";
import {
  describeRestore,
  describeUnfinishedRestore,
  hasBegun,
  listHeldServices,
  returnsImages,
  volumeOfRestore,
} from "../../model/state/backups/restores.ts";
import type { RolloutContext } from "../rollout/context.ts";
import { ClientError } from "../rollout/errors.ts";
import { waitForRollout } from "../rollout/wait.ts";
import { waitUntilStopped } from "../rollout/wait-until-gone.ts";
import { describeAlternative, describeRepetition, describeStep } from "./describe-progress.ts";
import { awaitOperations, isSnapshot, listPools, restorePool } from "./restore-pools.ts";
import { savePresentData } from "./save-present-data.ts";
import { runUpgradePhases } from "./upgrade-phases.ts";
import { withProgress } from "./volume-progress.ts";

type Options = {
  readonly source: BackupSource;
  /** Does not wait for the database, unless a dump or a migration needs it. */
  readonly detach?: boolean | undefined;
  /** For an upgrade: gives the stopped database its new spec. */
  readonly deploy?: () => Promise<void>;
};

type Results = Pick<RouteInput<"advanceRestore">["body"], "kept" | "saved">;

/** Errors that say nothing about the data, so that the same command can continue. */
const unfinishedCodes = ["unreachable", "no_quorum", "timed_out", "not_placeable"] as const;
const withdrawalTimeoutMs = 10_000;
const progressIntervalMs = 15_000;

/** The restore is then no longer this command's to continue or to undo. */
function isSuperseded(error: unknown): boolean {
  return hasReason(error, "restore_superseded");
}

/** The cluster records only the phase. Whatever happens within one can be repeated. */
export class RestoreRun {
  readonly #context: RolloutContext;
  readonly #options: Options;
  #restore: Restore;

  constructor(context: RolloutContext, restore: Restore, options: Options) {
    this.#context = context;
    this.#restore = restore;
    this.#options = options;
  }

  /**
   * Returns the last record, which also has the services that were deployed meanwhile.
   * @throws ClientError if it has failed and was undone, or if it is unfinished.
   */
  async finish(): Promise<Restore> {
    const undone = `${describeRestore(this.#restore)} was undone, and the data is as it was before.`;
    if (this.#restore.isReverted) {
      await this.abort();
      throw new ClientError("failed", `${undone} ${describeRepetition(this.#restore)}`);
    }
    try {
      await this.#goForward();
      // Its end is a rollback, which the cluster may refuse.
      if (this.#restore.release !== undefined) return await this.#advance(undefined);
    } catch (error) {
      const failed = this.#restore;
      const isUntouched = !hasBegun(failed);
      if (isUntouched && this.#context.signal.aborted) return await this.#withdraw();
      if (!isUntouched && this.#mayContinueAfter(error)) throw this.#toUnfinished(error);
      await this.abort().catch((cause: unknown) => {
        // The other command has caused the first error too.
        if (isSuperseded(cause)) throw cause;
        // Both may have failed in the same way, as when a node is down.
        const lines = new Set([error, cause].flatMap((each) => messageOf(each).split("\n")));
        throw new ClientError("failed", [...lines].join("\n"), { cause });
      });
      if (isUntouched) throw error;
      const remedy = describeAlternative(failed);
      throw new ClientError("failed", `${messageOf(error)}\n${undone} ${remedy}`, { cause: error });
    }
    await this.#end().catch((error: unknown) => {
      throw this.#toUnfinished(error);
    });
    return this.#restore;
  }

  /** Returns to the data and the revisions with which the restore began. */
  async abort(): Promise<void> {
    const { phase, isReverted } = this.#restore;
    if (phase === "ending" && !isReverted) {
      const problem = `${describeRestore(this.#restore)} has succeeded, and can no longer be aborted.`;
      throw new ClientError("conflict", `${problem} To start its clients, leave out --abort.`);
    }
    try {
      if (phase !== "downloading" && phase !== "ending") await this.#revert();
      await this.#end();
    } catch (error) {
      throw this.#toUnfinished(error);
    }
  }

  /** Removes the record after Ctrl-C. The nodes then delete their downloads. */
  async #withdraw(): Promise<never> {
    const params = { volume: volumeOfRestore(this.#restore) };
    const body = { attempt: this.#restore.attempt };
    const signal = timeoutSignal(withdrawalTimeoutMs);
    try {
      await this.#context.client.call("advanceRestore", { params, body, signal });
    } catch (error) {
      // The request that stops the services may have been on its way.
      throw this.#toUnfinished(error);
    }
    throw new ClientError("interrupted", "The restore was cancelled, and the data is unchanged.");
  }

  async #goForward(): Promise<void> {
    const { phase, data } = this.#restore;
    const hasDump = data.some(({ dump }) => dump);
    if (phase === "ending") return;
    if (this.#restore.upgrade) return await this.#upgrade();
    if (phase === "downloading")
      await this.#runStep("download", (each) => !isSnapshot(each) && !!each.hadData);
    if (this.#restore.deletesFirst && (phase === "downloading" || phase === "saving")) {
      await this.#stop("saving");
      await this.#advance("replacing", {
        saved: await savePresentData(this.#context, this.#restore),
      });
    }
    // Half of a dump or of a migration may be in the data, whereas a recovery just goes on.
    if (phase !== "starting" || hasDump) await this.#replace();
    // The versions that belong to the data start only after the end.
    if (returnsImages(this.#restore) && !hasDump) return;
    await this.#advance("starting");
    const listLater = () => this.#restore.migrations.filter(({ isEarly }) => !isEarly);
    if (this.#options.detach && !hasDump && listLater().length === 0) return;
    await this.#runStep("probe", ({ dump }) => dump !== undefined);
    await this.#runStep("load", ({ dump }) => dump !== undefined);
    await this.#awaitDatabases();
    await this.#advance("migrating");
    await this.#migrate(listLater());
  }

  async #upgrade(): Promise<void> {
    const { deploy } = this.#options;
    assert(deploy, "only `up` continues an upgrade");
    await runUpgradePhases(this.#restore.phase, {
      enter: (phase) => (phase === "starting" ? this.#advance(phase) : this.#stop(phase)),
      runStep: (step) => this.#runStep(step),
      keepPools: () => this.#keepPools(),
      deploy,
      awaitDatabases: () => this.#awaitDatabases(),
    });
  }

  async #replace(): Promise<void> {
    await this.#stop("replacing");
    await this.#keepPools();
    for (const { volume, repository, id } of listPools(this.#restore))
      if (repository === undefined) await restorePool(this.#context, volume, id);
    await this.#runStep("replace", (data) => !isSnapshot(data));
    await awaitOperations(this.#context, this.#restore);
    await this.#runStep("prepare", ({ dump }) => dump !== undefined);
    const startsDatabases =
      !returnsImages(this.#restore) || this.#restore.data.some(({ dump }) => dump);
    if (startsDatabases) await this.#setRevisions("to");
    // This adds the migrations that were still running when the services stopped.
    await this.#advance("replacing");
    await this.#migrate(this.#restore.migrations.filter(({ isEarly }) => isEarly));
  }

  async #revert(): Promise<void> {
    await this.#stop("reverting");
    for (const { volume, keptSnapshot } of listPools(this.#restore))
      if (keptSnapshot !== undefined) await restorePool(this.#context, volume, keptSnapshot);
    await this.#runStep("revert");
    await this.#setRevisions("from");
  }

  /** What cannot be deleted must not keep the clients stopped. */
  async #end(): Promise<void> {
    const { client, signal, note } = this.#context;
    const warn = (error: unknown) => {
      if (signal.aborted || isSuperseded(error)) throw error;
      note(`warning: the files that the restore has kept were not deleted: ${messageOf(error)}\n`);
    };
    if (this.#restore.phase !== "downloading") await this.#advance("ending");
    const { upgrade, phase } = this.#restore;
    if (upgrade && phase === "ending" && !this.#restore.isReverted) await this.#runStep("admit");
    await this.#runStep("discard").catch(warn);
    const { keepMs, isReverted } = this.#restore;
    const staysKept = keepMs !== undefined && !isReverted;
    for (const { volume, keptSnapshot: snapshot } of staysKept ? [] : listPools(this.#restore)) {
      if (snapshot === undefined) continue;
      await client.call("removeSnapshot", { params: { volume, snapshot }, signal }).catch(warn);
    }
    await this.#advance(undefined);
  }

  async #stop(phase: "saving" | "dumping" | "replacing" | "reverting"): Promise<void> {
    const isStopped = this.#restore.phase === "replacing" && this.#restore.deletesFirst;
    const held = listHeldServices(await this.#advance(phase));
    if (phase === "reverting") this.#context.note("undoing the restore\n");
    const keys = held.map(({ key }) => key);
    if (keys.length > 0 && !isStopped) this.#context.note(`stopping ${keys.join(", ")}\n`);
    const quiet = { ...this.#context, note: () => undefined };
    for (const { namespace, name } of keys.map(splitServiceKey))
      await waitUntilStopped(quiet, { namespace, service: name });
    await awaitOperations(this.#context, this.#restore);
  }

  async #awaitDatabases(): Promise<void> {
    await awaitOperations(this.#context, this.#restore);
    const keys = this.#restore.databases.map(({ key }) => splitServiceKey(key));
    for (const [namespace, own] of Map.groupBy(keys, (key) => key.namespace)) {
      const names = new Set(own.map(({ name }) => name));
      await waitForRollout(this.#context, names, { namespace, isUpdate: false, changes: [] });
    }
    const { databases } = this.#restore;
    await this.#runStep(
      "probe",
      ({ service, dump, isEmptied }) =>
        dump === undefined && !isEmptied && databases.some(({ key }) => key === service),
    );
  }

  async #migrate(jobs: Restore["migrations"]): Promise<void> {
    const { client, signal, note } = this.#context;
    for (const { key } of jobs) {
      const params = splitServiceKey(key);
      const { namespace, name } = params;
      const { job } = await client.call("getService", { params, signal });
      const active = job?.runs.find(({ state }) => state === "active");
      note(`running ${key} again\n`);
      const number =
        active?.number ?? (await client.call("triggerJob", { params, body: {}, signal })).run;
      const options = { namespace, isUpdate: false, run: { name, number } };
      await waitForRollout(this.#context, new Set([name]), options);
    }
  }

  /** The services are stopped, so no image starts on the files of another. */
  async #setRevisions(side: "from" | "to"): Promise<void> {
    const { client, signal } = this.#context;
    for (const { key, revision } of this.#restore.databases) {
      if (revision === undefined) continue;
      const request = { params: splitServiceKey(key), query: { queue: "false" }, signal } as const;
      await client
        .call("rollBackService", { ...request, body: { revision: revision[side] } })
        .catch((error: unknown) => {
          const isRemoved = side === "from" && codeOf(error) === "not_found";
          if (!isRemoved && !hasReason(error, "revision_current")) throw error;
        });
    }
  }

  async #keepPools(): Promise<void> {
    const { client, signal } = this.#context;
    for (const { volume, group, keptSnapshot } of listPools(this.#restore)) {
      if (group === undefined || keptSnapshot !== undefined) continue;
      const { id } = await client.call("takeSnapshot", { params: { volume }, signal });
      await this.#advance("replacing", { kept: { group, snapshot: id } });
    }
  }

  async #runStep(step: RestoreStep, applies = (_data: RestoredData) => true): Promise<void> {
    const { client, signal, note, now } = this.#context;
    const { attempt, data: all } = this.#restore;
    const params = { volume: volumeOfRestore(this.#restore) };
    for (const [position, data] of all.entries()) {
      if (!applies(data)) continue;
      const body = { ...this.#options.source, attempt, step, position };
      const stream = client.stream("runRestoreStep", { params, body, signal });
      const startMs = now();
      let reports = 0;
      // The node sends a step every few seconds.
      for await (const { warning } of withProgress(this.#context, stream)) {
        if (warning) note(`warning: ${warning}\n`);
        const elapsedMs = now() - startMs;
        if (elapsedMs < (reports + 1) * progressIntervalMs) continue;
        reports = Math.floor(elapsedMs / progressIntervalMs);
        note(
          `still ${describeStep(step, data)} after ${formatDuration(reports * progressIntervalMs)}\n`,
        );
      }
    }
  }

  async #advance(phase: RestorePhase | undefined, results: Results = {}) {
    const { client, signal } = this.#context;
    const params = { volume: volumeOfRestore(this.#restore) };
    const body = { attempt: this.#restore.attempt, phase, ...results };
    this.#restore = await client.call("advanceRestore", { params, body, signal });
    return this.#restore;
  }

  #mayContinueAfter(error: unknown): boolean {
    const lacksRepository = codeOf(error) === "invalid" && hasReason(error, "no_backup");
    const isInconclusive = [...unfinishedCodes, "busy"].includes(codeOf(error) ?? "");
    return this.#context.signal.aborted || isInconclusive || lacksRepository;
  }

  #toUnfinished(error: unknown): unknown {
    if (isSuperseded(error)) return error;
    const remedy = describeUnfinishedRestore(this.#restore);
    if (this.#context.signal.aborted)
      return new ClientError("interrupted", remedy, { cause: error });
    const code = unfinishedCodes.find((known) => known === codeOf(error));
    return new ClientError(code ?? "failed", `${messageOf(error)}\n${remedy}`, { cause: error });
  }
}
