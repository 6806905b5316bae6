// Follows the rollouts of several services, prints their progress and decides when they are done.

import type { Change, ServiceView } from "../../api/contract/index.ts";
import {
  isUnready,
  pendingGraceMs,
  type RolloutEvidence,
  type RolloutVerdict,
  rolloutVerdict,
} from "../../api/views/rollout/verdict.ts";
import { formatElapsed } from "../../lib/units.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";
import { ConflictWatch, type ScaleTarget } from "./conflict-watch.ts";
import type { RolloutContext } from "./context.ts";
import { ConversionWatch } from "./conversion-watch.ts";
import { formatRolloutProgress, formatUnreadyTask } from "./format-progress.ts";
import { QuorumWatch } from "./quorum-watch.ts";
import { ReasonDeduplicator } from "./reasons.ts";
import { explainRolloutFailure, type FailureFilter } from "./rollout-failures.ts";
import { StabilityWatch } from "./stability-watch.ts";
import { StallWatch } from "./stall-watch.ts";

/** A process that crashes at once is briefly running, so services must stay ready for this long. */
const settledForMs = 1_000;

/** After this long without output, the unready tasks are listed; repeats are less frequent. */
const silentForMs = 10_000;
const repeatAfterMs = 30_000;
const maxListedTasks = 5;

/** Events are timestamped by the clocks of their nodes. */
const clockSkewMs = 5_000;

export type FollowOptions = {
  readonly namespace: string;
  /** Whether this command started an update, so that a halted rollout is its failure. */
  readonly isUpdate: boolean;
  /** The accepted changes. If absent, the revisions in the first view are followed. */
  readonly changes?: readonly Change[];
  /** The job run to follow. Defaults to the run of the current revision. */
  readonly run?: { readonly name: string; readonly number: number };
  /** Set if only the replica count was changed. */
  readonly scaled?: ScaleTarget;
};

/** Collects the evidence for {@link rolloutVerdict} over time, and reports progress. */
export class RolloutWatch {
  readonly #context: RolloutContext;
  readonly #names: ReadonlySet<string>;
  readonly #options: FollowOptions;
  readonly #startedAt: number;
  readonly #shown = new Map<string, string>();
  readonly #failedJobs = new Set<string>();
  readonly #unreverted = new Set<string>();
  readonly #reasons = new ReasonDeduplicator();
  readonly #stall: StallWatch;
  readonly #stability: StabilityWatch;
  readonly #conversions: ConversionWatch;
  readonly #quorum: QuorumWatch;
  readonly #conflicts: ConflictWatch;
  readonly #failureFilter: FailureFilter;
  #progressedAt: number;
  #settledAt: number | undefined;
  #silentUntil = 0;

  /** The caller removes services from `names` to stop following them. */
  constructor(context: RolloutContext, names: ReadonlySet<string>, options: FollowOptions) {
    this.#context = context;
    this.#names = names;
    this.#options = options;
    this.#startedAt = context.now();
    this.#progressedAt = this.#startedAt;
    this.#stall = new StallWatch(context, options.namespace);
    const { namespace, changes = [] } = options;
    const unchanged = [...names].filter((name) =>
      changes.every((change) => change.name !== name || change.action === "none"),
    );
    const note = (service: string, text: string) => this.note(service, text);
    this.#stability = new StabilityWatch(context, { namespace, unchanged, note });
    this.#conversions = new ConversionWatch(context, note);
    this.#quorum = new QuorumWatch(context);
    const conflicts = new ConflictWatch(names, changes);
    this.#conflicts = conflicts;
    this.#failureFilter = {
      since: new Date(this.#startedAt - clockSkewMs),
      revisionOf: (service) => (options.isUpdate ? conflicts.followedRevision(service) : undefined),
    };
  }

  /**
   * Whether all services are ready and stable.
   * @throws ServiceError for the first that has failed, or RolloutError `no_quorum`.
   */
  async check(services: readonly ServiceView[]): Promise<boolean> {
    const now = this.#context.now();
    if (!this.#conflicts.isCurrent(services)) {
      await this.#checkUnseen();
      return false;
    }
    for (const service of services) this.#showProgress(service);
    const unsettled: ServiceView[] = [];
    for (const service of services) {
      if ((await this.#evaluate(service)).reason === "InProgress") unsettled.push(service);
    }
    this.#checkOtherChanges(services);
    if (unsettled.length > 0) this.#settledAt = undefined;
    // Without a quorum nothing progresses, and a view that looks settled may be stale.
    if (!(await this.#quorum.check())) return false;
    const conversion = await this.#conversions.check(this.#options.isUpdate ? services : []);
    if (conversion !== "done") this.#settledAt = undefined;
    // It stops the tasks for as long as the data takes to copy.
    if (conversion === "converting") {
      this.#progressedAt = now;
      this.#stall.restart();
      return false;
    }
    const areStable = await this.#monitorStarts(services);
    if (unsettled.length > 0) {
      await this.#checkPending(unsettled);
      const stalls = await this.#stall.check(services);
      for (const service of unsettled)
        await this.#evaluate(service, { stall: stalls.get(service.name) });
      await this.#reportUnreadyTasks(unsettled);
      return false;
    }
    this.#settledAt ??= now;
    if (!areStable || now - this.#settledAt < settledForMs) return false;
    for (const service of services) notePause(this.#context, service);
    return true;
  }

  /** Prints a progress line. */
  note(name: string, text: string): void {
    const now = this.#context.now();
    this.#silentUntil = now + silentForMs;
    const elapsed = formatElapsed(now - this.#startedAt);
    this.#context.note(`${elapsed}  ${name}: ${text}\n`);
  }

  async #checkUnseen(): Promise<void> {
    const { client, signal, now } = this.#context;
    // Without a leader, a node cannot catch up.
    if (!(await this.#quorum.check())) return;
    const query = { namespace: this.#options.namespace };
    await this.#conflicts.checkUnseen(now(), () => client.call("listServices", { query, signal }));
  }

  #showProgress(service: ServiceView): void {
    const text = formatRolloutProgress(service);
    if (this.#shown.get(service.name) !== text) {
      this.#shown.set(service.name, text);
      this.#progressedAt = this.#context.now();
      this.note(service.name, text);
    }
    // After a scale-down, old pending reasons remain until the leader plans again.
    const isFull = service.running >= service.desired && service.updated >= service.desired;
    const pending = isFull
      ? []
      : (service.pendingReasons ?? []).filter((each) => !this.#isReportedByJob(each));
    for (const reason of this.#reasons.takeNew(service, pending)) this.note(service.name, reason);
  }

  /** A followed job reports its own failure. */
  #isReportedByJob({ details: { dependency = "", failedRun } }: PendingReason): boolean {
    return (
      failedRun !== undefined && (this.#names.has(dependency) || this.#failedJobs.has(dependency))
    );
  }

  /**
   * Reports the rollback of another command's update, or the old tasks would be taken for the new.
   */
  #noteRollback({ name, rollout }: ServiceView): void {
    if (rollout !== "rolled_back") this.#unreverted.add(name);
    else if (this.#unreverted.delete(name))
      this.note(name, "its update was rolled back: the previous version is running");
  }

  async #reportUnreadyTasks(unsettled: readonly ServiceView[]): Promise<void> {
    const { client, signal, now } = this.#context;
    if (now() < this.#silentUntil) return;
    // For a job, only the tasks of its latest run matter.
    const runs = new Map(unsettled.map(({ name, job }) => [name, job?.runs.at(-1)?.number]));
    const query = { namespace: this.#options.namespace };
    const tasks = await client.call("listTasks", { query, signal });
    const waiting = tasks.filter(
      (task) =>
        runs.has(task.service) &&
        (task.run === null || task.run === runs.get(task.service)) &&
        isUnready(task),
    );
    for (const task of waiting.slice(0, maxListedTasks)) {
      this.note(`${task.name} on ${task.node}`, formatUnreadyTask(task));
    }
    this.#silentUntil = now() + repeatAfterMs;
  }

  /** @throws ServiceError if the verdict is a failure. */
  async #evaluate(service: ServiceView, evidence: RolloutEvidence = {}): Promise<RolloutVerdict> {
    const { isUpdate, changes, run } = this.#options;
    const verdict = rolloutVerdict(service, {
      ...evidence,
      run: run?.name === service.name ? run.number : undefined,
      ignoresHalt: !isUpdate || wasRolledBackEarlier(service, changes),
      failedJobs: this.#failedJobs,
    });
    if (verdict.reason === "JobFailed") this.#failedJobs.add(service.name);
    const failure = await explainRolloutFailure(
      this.#context,
      service,
      verdict,
      this.#failureFilter,
    );
    if (failure !== undefined) throw failure;
    return verdict;
  }

  #checkOtherChanges(services: readonly ServiceView[]): void {
    const { isUpdate, scaled } = this.#options;
    if (isUpdate) this.#conflicts.compare(services);
    else for (const service of services) this.#noteRollback(service);
    if (scaled !== undefined) this.#conflicts.compareReplicas(services, scaled);
  }

  /** Whether all new tasks have stayed up for their `monitor` period. */
  async #monitorStarts(services: readonly ServiceView[]): Promise<boolean> {
    let areStable = true;
    for (const service of services) {
      const { isStable, restarted } = await this.#stability.check(service);
      areStable &&= isStable;
      if (restarted === undefined) continue;
      await this.#evaluate(service, { unstable: [restarted] });
      const { name, node, message } = restarted;
      this.note(service.name, `${name} on ${node} was restarted${message && `: ${message}`}`);
    }
    return areStable;
  }

  async #checkPending(unsettled: readonly ServiceView[]): Promise<void> {
    const { client, signal } = this.#context;
    if (this.#context.now() - this.#progressedAt <= pendingGraceMs) return;
    const names = new Set(unsettled.map(({ name }) => name));
    // A service is not stuck while it waits for a followed dependency or member of its store, or
    // for an old task to drain.
    const stuck = unsettled.filter(
      ({ pending, pendingReasons = [], stopping, spec }) =>
        pending.length > 0 &&
        stopping === 0 &&
        !pendingReasons.some(({ details }) => names.has(details.dependency ?? "")) &&
        !spec.dependsOn?.some(({ service }) => names.has(service)),
    );
    if (stuck.length === 0) return;
    for (const service of stuck) {
      const { namespace, name } = service;
      const { pending } = await client.call("why", { params: { namespace, name }, signal });
      await this.#evaluate(service, { pending });
    }
    this.#progressedAt = this.#context.now();
  }
}

/** Whether the rollback predates this change. A rollback adds a revision. */
function wasRolledBackEarlier(service: ServiceView, changes: readonly Change[] = []): boolean {
  const change = changes.find(({ name }) => name === service.name);
  if (service.rollout !== "rolled_back" || change === undefined) return false;
  const { action, revision } = change;
  return revision === undefined ? action === "none" : service.revision <= revision;
}

function notePause({ note }: RolloutContext, service: ServiceView): void {
  const { namespace, name } = service;
  const { reason } = rolloutVerdict(service);
  const resumeCommand = `skein rollout resume ${namespace}/${name}`;
  if (reason === "UpdateFailed") {
    note(`The update of ${name} failed and is paused. For remedies: skein status\n`);
  } else if (reason === "Paused") {
    note(`The update of ${name} is paused. To continue: ${resumeCommand}\n`);
  } else if (reason === "CanaryReady") {
    note(`The canary of ${name} is healthy. To continue the rollout: ${resumeCommand}\n`);
  }
}
