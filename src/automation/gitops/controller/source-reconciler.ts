// Decides when one generation of one source syncs, and records the outcome in its status.

import type { PendingPrune } from "../../../api/views/source-pruning.ts";
import {
  type Abortable,
  backoffMs,
  CodedError,
  type Controller,
  deadline,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import type { Semaphore } from "../../../lib/semaphore.ts";
import { findAutomation } from "../../../model/state/automation/records.ts";
import type {
  SourceSpec,
  SourceStatus,
  SyncTarget,
  SyncTrigger,
} from "../../../model/state/automation/source.ts";
import { settleInventory } from "../../../model/state/automation/source-drift.ts";
import { namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import {
  driftOf,
  findRunningMigration,
  isSameTarget,
  type Source,
} from "../../../model/state/automation/source-phase.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import type { NodeContext } from "../../../node/context.ts";
import { describeMissingRef } from "../source-settings.ts";
import type { SyncRequest } from "../sync/sync-request.ts";
import { updateSource } from "../update-source.ts";
import type { Poll, RepositoryPoller } from "./repository-poller.ts";
import {
  isPermanent,
  type PlannedSync,
  type SyncedCommit,
  withFailure,
  withoutRequest,
  withPollFailure,
  withSuccess,
} from "./source-status.ts";

export type SyncStep = Pick<SyncRequest, "corrects" | "saveInventory" | "isSuperseded"> & {
  readonly commit: string;
};

export type ReconcilerDeps = Pick<
  NodeContext,
  "state" | "isLeader" | "submit" | "clock" | "logger"
> & {
  /** Fetches, renders and applies a commit. It writes only what differs from the inventory. */
  readonly sync: (source: Source, step: SyncStep, options: Abortable) => Promise<SyncedCommit>;
  readonly listPendingPrunes: (source: Source) => readonly Pick<PendingPrune, "state">[];
};

type Deps = ReconcilerDeps & { readonly poller: RepositoryPoller; readonly syncs: Semaphore };

/** Includes builds and hooks. */
export const syncTimeoutMinutes = 30;
/** Spaces the syncs of one commit: retries, and corrections of drift that keeps returning. */
const repeatBackoff = { initialMs: 5_000, maxMs: 300_000 };
/** Error messages contain durations and ports, so a lasting failure is rewritten only this often. */
const failureRefreshMs = 600_000;
const pruneCheckMs = 2_000;

export class SourceReconciler implements AsyncDisposable {
  readonly #initial: Source;
  readonly #deps: Deps;
  readonly #controller: Controller;
  #hasStarted = false;
  /** Times are monotonic. */
  #last:
    | { readonly commit: string; readonly endedAtMs: number; readonly repeats: number }
    | undefined;
  /** The commit that was refused because it would stop a running migration. */
  #waitingCommit: string | undefined;
  #failureSavedAtMs = Number.NEGATIVE_INFINITY;

  constructor(source: Source, deps: Deps) {
    const { state, poller, clock, logger } = deps;
    this.#initial = source;
    this.#deps = deps;
    const inputs = selectChanges(state, ({ services, objects }) => [
      this.#find(),
      ...(source.spec.selfHeals ? [services, objects] : []),
    ]);
    this.#controller = startController({
      watch: [poller.latest, inputs],
      reconcile: (options) => this.#reconcile(options),
      retryMaxMs: 30_000,
      failureMessage: "cannot save the status of a source",
      clock,
      logger: logger.child({ source: source.name }),
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(options: Abortable): Promise<void> {
    const { poller, syncs } = this.#deps;
    if (this.#awaitsMigration()) return this.#controller.wakeAfter(pruneCheckMs);
    const request = this.#find()?.status?.request;
    if (!this.#hasStarted) await this.#settleInterruptedSync(options);
    // The user expects what they pushed before their command.
    if (!this.#hasStarted || request !== undefined) await poller.refresh(options);
    this.#hasStarted = true;
    await this.#savePoll(request, options);
    if (this.#plan(request) === undefined) return;
    using _permit = await syncs.acquire(options);
    // The branch may have moved during the wait.
    const plan = this.#plan(request);
    if (plan) await this.#sync(plan, request, options);
  }

  /** A newer commit ends the wait, since it may keep the migration. */
  #awaitsMigration(): boolean {
    const { poller, state } = this.#deps;
    const source = this.#find();
    if (this.#waitingCommit === undefined || source === undefined) return false;
    const commit = poller.latest.get()?.refs?.commits.get(source.spec.ref);
    if (commit === this.#waitingCommit && findRunningMigration(state.get(), source)) return true;
    this.#waitingCommit = undefined;
    return false;
  }

  async #settleInterruptedSync(options: Abortable): Promise<void> {
    const { state } = this.#deps;
    await this.#save(options, ({ inventory, ...status }) => ({
      ...status,
      ...(inventory && {
        inventory: settleInventory(state.get(), namespaceOfSource(this.#initial), inventory),
      }),
    }));
  }

  async #savePoll(request: number | undefined, options: Abortable): Promise<void> {
    const { spec, generation } = this.#initial;
    const poll = this.#deps.poller.latest.get();
    const known = this.#find()?.status?.pollFailure;
    const error = poll && findPollError(spec, poll);
    if (error === undefined) {
      if (known) await this.#save(options, ({ pollFailure: _pollFailure, ...status }) => status);
      return;
    }
    // A single failure is retried before it is reported.
    if (request === undefined && poll?.failures === 1) return;
    if (!this.#isFailureDue(request !== undefined || known?.generation !== generation)) return;
    await this.#save(options, (status, nowMs) =>
      withPollFailure(withoutRequest(status, request), generation, error, nowMs),
    );
  }

  #plan(request: number | undefined): PlannedSync | undefined {
    const { poller, clock } = this.#deps;
    const source = this.#find();
    const commit = poller.latest.get()?.refs?.commits.get(this.#initial.spec.ref);
    if (source === undefined || commit === undefined) return undefined;
    const target = { commit, generation: source.generation };
    if (request !== undefined) return { target, trigger: "request" };
    const trigger = this.#findTrigger(source, target);
    if (trigger === undefined) return undefined;
    const last = this.#last;
    const waitMs =
      last?.commit === commit
        ? last.endedAtMs + backoffMs(last.repeats, repeatBackoff) - clock.monotonic()
        : 0;
    if (waitMs <= 0) return { target, trigger };
    this.#controller.wakeAfter(waitMs);
    return undefined;
  }

  #findTrigger(source: Source, target: SyncTarget): SyncTrigger | undefined {
    const { synced, attempt, failure } = source.status ?? {};
    if (failure?.isPermanent && isSameTarget(failure, target) && isSameTarget(attempt, target))
      return undefined;
    // An unfinished attempt must be undone, even if the branch is back at the synced commit.
    if (attempt || synced?.commit !== target.commit) return "commit";
    if (synced.generation !== target.generation) return "settings";
    if (this.#isPruneDue(source)) return "commit";
    const drift = source.spec.selfHeals ? driftOf(this.#deps.state.get(), source) : [];
    return drift.some(({ kind }) => kind === "modified") ? "drift" : undefined;
  }

  /** A rollout succeeds by observed state and by time, neither of which wakes this reconciler. */
  #isPruneDue(source: Source): boolean {
    const states = this.#deps.listPendingPrunes(source).map(({ state }) => state);
    if (
      states.some((state) => ["awaits_rollout", "awaits_source", "awaits_repair"].includes(state))
    )
      this.#controller.wakeAfter(pruneCheckMs);
    return states.includes("due");
  }

  async #sync(plan: PlannedSync, request: number | undefined, options: Abortable): Promise<void> {
    const { target } = plan;
    await this.#save(options, (status) => ({ ...status, attempt: target }));
    try {
      const result = await this.#apply(plan, options);
      await this.#save(options, (status, nowMs) =>
        withSuccess(withoutRequest(status, request), plan, result, nowMs),
      );
    } catch (error) {
      if (error instanceof CodedError && error.reason === "migration_running") {
        this.#waitingCommit = target.commit;
        return await this.#save(options, ({ failure: _failure, ...status }) => status);
      }
      const isKnown = isSameTarget(this.#find()?.status?.failure, target);
      if (this.#isFailureDue(request !== undefined || !isKnown || isPermanent(error)))
        await this.#save(options, (status, nowMs) =>
          withFailure(withoutRequest(status, request), target, error, nowMs),
        );
    } finally {
      this.#countSync(plan);
      this.#controller.wake();
    }
  }

  async #apply({ target, trigger }: PlannedSync, { signal }: Abortable): Promise<SyncedCommit> {
    const { sync, clock, poller } = this.#deps;
    const source = this.#require();
    const reason = new Error(
      `The sync took more than ${syncTimeoutMinutes} minutes. Check its builds and hooks.`,
    );
    using limit = deadline(clock, { timeoutMs: syncTimeoutMinutes * 60_000, reason, signal });
    const unrequested = source.spec.selfHeals ? "modified" : "none";
    const step: SyncStep = {
      commit: target.commit,
      corrects: trigger === "request" ? "all" : unrequested,
      isSuperseded: () =>
        (poller.latest.get()?.refs?.commits.get(source.spec.ref) ?? target.commit) !==
        target.commit,
      saveInventory: (inventory) => this.#save(limit, (status) => ({ ...status, inventory })),
    };
    return await sync(source, step, { signal: limit.signal });
  }

  #countSync({ target: { commit }, trigger }: PlannedSync): void {
    const last = this.#last;
    const endedAtMs = this.#deps.clock.monotonic();
    const isRepeat =
      trigger !== "request" &&
      last?.commit === commit &&
      endedAtMs - last.endedAtMs < 2 * repeatBackoff.maxMs;
    this.#last = { commit, endedAtMs, repeats: isRepeat ? last.repeats + 1 : 0 };
  }

  #isFailureDue(isNew: boolean): boolean {
    const nowMs = this.#deps.clock.monotonic();
    if (!isNew && nowMs - this.#failureSavedAtMs < failureRefreshMs) return false;
    this.#failureSavedAtMs = nowMs;
    return true;
  }

  async #save(
    options: Abortable,
    change: (status: SourceStatus, nowMs: number) => SourceStatus,
  ): Promise<void> {
    const current = () => this.#require().status ?? {};
    const next = () => change(current(), this.#deps.clock.now());
    if (!sameValue(next(), current()))
      await updateSource(this.#deps, this.#initial.name, () => ({ status: next() }), options);
  }

  /** Returns the record, unless this reconciler is no longer in charge of it. */
  #find(): Source | undefined {
    const { state, isLeader } = this.#deps;
    const source = findAutomation(state.get(), "source", this.#initial.name);
    return isLeader.get() && source?.generation === this.#initial.generation ? source : undefined;
  }

  #require(): Source {
    const source = this.#find();
    if (source) return source;
    throw new Error("The source or the leader has changed. The next sync continues this one.");
  }
}

function findPollError(spec: SourceSpec, { refs, error }: Poll): string | undefined {
  return refs && !refs.commits.has(spec.ref) ? describeMissingRef(spec) : error;
}
