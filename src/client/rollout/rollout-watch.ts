// Follows the rollouts of several services, prints their progress and decides when they are done.

import type { Change, ServiceView } from "../../api/contract/index.ts";
import {
  failureGraceMs,
  pendingGraceMs,
  type RolloutEvidence,
  type RolloutVerdict,
  rolloutVerdict,
} from "../../api/views/rollout/verdict.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";
import { ConflictWatch, type ScaleTarget } from "./conflict-watch.ts";
import type { RolloutContext } from "./context.ts";
import { ConversionWatch } from "./conversion-watch.ts";
import { ServiceError } from "./errors.ts";
import type { ProgressReporter } from "./progress-reporter.ts";
import { QuorumWatch } from "./quorum-watch.ts";
import { listExceptions } from "./release-failures.ts";
import { type EndedRelease, type ReleaseOptions, ReleaseWatch } from "./release-watch.ts";
import { clockSkewMs, explainRolloutFailure, type FailureFilter } from "./rollout-failures.ts";
import { StabilityWatch } from "./stability-watch.ts";
import { StallWatch } from "./stall-watch.ts";

/**
 * A process that crashes at once is briefly running, so a service that becomes ready must stay
 * so for this long, unless the leader has monitored it.
 */
const settledForMs = 1_000;

export type FollowOptions = ReleaseOptions & {
  /** Whether this command started an update, so that a halted rollout is its failure. */
  readonly isUpdate: boolean;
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
  readonly #progress: ProgressReporter;
  readonly #failedJobs = new Set<string>();
  readonly #stall: StallWatch;
  readonly #stability: StabilityWatch;
  readonly #conversions: ConversionWatch;
  readonly #quorum: QuorumWatch;
  readonly #conflicts: ConflictWatch;
  readonly #releases: ReleaseWatch;
  readonly #failureFilter: FailureFilter;
  /** When each service became ready. Minus infinity if it has been ready in every view. */
  readonly #settledAt = new Map<string, number | undefined>();
  #progressedAt: number;
  #hasNotedFailure = false;
  #unsettledAt: number | undefined;

  /** The caller removes services from `names` to stop following them. Their releases add others. */
  constructor(
    context: RolloutContext,
    names: Set<string>,
    options: FollowOptions,
    progress: ProgressReporter,
  ) {
    this.#context = context;
    this.#names = names;
    this.#options = options;
    this.#progress = progress;
    this.#progressedAt = context.now();
    this.#stall = new StallWatch(context, options.namespace);
    const { namespace, changes = [] } = options;
    const unchanged = [...names].filter((name) =>
      changes.every((change) => change.name !== name || change.action === "none"),
    );
    const note = (service: string, text: string) => this.#progress.note(service, text);
    this.#stability = new StabilityWatch(context, { namespace, unchanged, note });
    this.#conversions = new ConversionWatch(context, note);
    this.#quorum = new QuorumWatch(context);
    this.#releases = new ReleaseWatch(context, names, options);
    const conflicts = new ConflictWatch(names, changes);
    this.#conflicts = conflicts;
    this.#failureFilter = {
      since: new Date(context.now() - clockSkewMs),
      revisionOf: (service) => (options.isUpdate ? conflicts.followedRevision(service) : undefined),
    };
  }

  /**
   * Judges a view of the namespace. It is `done` when all followed services are ready and stable.
   * @throws ServiceError for the first that has failed, or RolloutError `no_quorum`.
   */
  async check(all: readonly ServiceView[]): Promise<"done" | "waiting" | EndedRelease> {
    if (!this.#conflicts.isCurrent(all)) {
      await this.#checkUnseen();
      return "waiting";
    }
    const ended = await this.#releases.check(all);
    if (ended !== undefined) return ended;
    // Its services are stopped meanwhile, which is neither their success nor their failure.
    const failing = all.find(({ name, release }) => this.#names.has(name) && release?.isFailing);
    if (failing !== undefined) return await this.#awaitData(failing);
    return (await this.#checkServices(all)) ? "done" : "waiting";
  }

  async #awaitData({ release }: ServiceView): Promise<"waiting"> {
    if (!this.#hasNotedFailure)
      this.#progress.note(
        `release ${release?.number}`,
        "failed; returning its data if that loses nothing",
      );
    this.#hasNotedFailure = true;
    this.#progressedAt = this.#context.now();
    await this.#quorum.check();
    return "waiting";
  }

  async #checkServices(all: readonly ServiceView[]): Promise<boolean> {
    const now = this.#context.now();
    const services = all.filter(({ name }) => this.#names.has(name));
    for (const service of services) {
      const hasChanged = this.#progress.show(service, (reason) => this.#isReportedByJob(reason));
      if (hasChanged) this.#progressedAt = now;
    }
    const unsettled: ServiceView[] = [];
    for (const service of services) {
      if ((await this.#evaluate(service)).reason === "InProgress") unsettled.push(service);
    }
    this.#checkOtherChanges(services);
    this.#markUnsettled(unsettled);
    // Without a quorum nothing progresses, and a view that looks settled may be stale.
    if (!(await this.#quorum.check())) return false;
    const conversion = await this.#conversions.check(this.#options.isUpdate ? services : []);
    if (conversion !== "done") this.#markUnsettled(services);
    // It stops the tasks for as long as the data takes to copy.
    if (conversion === "converting") {
      this.#progressedAt = now;
      this.#stall.restart();
      return false;
    }
    const areStable = await this.#monitorStarts(services);
    const settled = services.filter((each) => !unsettled.includes(each));
    // Nothing shows whether a view has the new replica count yet.
    const firstSettledAt = this.#options.scaled === undefined ? Number.NEGATIVE_INFINITY : now;
    for (const { name } of settled) {
      const before = this.#settledAt.getOrInsert(name, firstSettledAt);
      this.#settledAt.set(name, before ?? now);
    }
    if (unsettled.length > 0) {
      await this.#checkPending(unsettled, all);
      const stalls = await this.#stall.check(services);
      for (const service of unsettled)
        await this.#evaluate(service, { stall: stalls.get(service.name) });
      await this.#progress.reportUnreadyTasks(unsettled);
      return false;
    }
    if (!this.#areReleasesDone(services) || !areStable || conversion !== "done") return false;
    const isFresh = (service: ServiceView) =>
      !this.#releases.isDone(service) &&
      now - (this.#settledAt.get(service.name) ?? now) < settledForMs;
    if (services.some(isFresh)) return false;
    for (const service of services) this.#progress.notePause(service);
    return true;
  }

  #markUnsettled(services: readonly ServiceView[]): void {
    for (const { name } of services) this.#settledAt.set(name, undefined);
    if (services.length > 0) this.#unsettledAt = this.#context.now();
  }

  /** @throws ServiceError if all services look ready, but the leader does not come to agree. */
  #areReleasesDone(services: readonly ServiceView[]): boolean {
    const now = this.#context.now();
    this.#unsettledAt ??= now;
    const readyForMs = now - this.#unsettledAt;
    const awaited = services.filter((each) => this.#releases.isAwaited(each));
    const overdue = awaited.find(({ spec }) => readyForMs > spec.update.monitorMs + failureGraceMs);
    if (overdue === undefined) return awaited.length === 0;
    const { namespace, name, release } = overdue;
    throw new ServiceError(
      name,
      "timed_out",
      `Release ${release?.number} timed out: ${name} is ready, but has not completed its part. The release continues. See: skein why ${namespace}/${name}`,
    );
  }

  async #checkUnseen(): Promise<void> {
    const { client, signal, now } = this.#context;
    // Without a leader, a node cannot catch up.
    if (!(await this.#quorum.check())) return;
    const query = { namespace: this.#options.namespace };
    await this.#conflicts.checkUnseen(now(), () => client.call("listServices", { query, signal }));
  }

  /** A followed job reports its own failure. */
  #isReportedByJob({ details: { dependency = "", failedRun } }: PendingReason): boolean {
    return (
      failedRun !== undefined && (this.#names.has(dependency) || this.#failedJobs.has(dependency))
    );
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
    if (await this.#releases.defers(service, verdict)) return { reason: "InProgress" };
    if (verdict.reason === "JobFailed") this.#failedJobs.add(service.name);
    const failure = await explainRolloutFailure(
      this.#context,
      service,
      verdict,
      this.#failureFilter,
    );
    if (failure === undefined) return verdict;
    const release = await this.#releases.findFailedBy(service.name);
    const exceptions = release === undefined ? [] : listExceptions(service.namespace, release);
    throw new ServiceError(service.name, failure.code, [failure.message, ...exceptions].join("\n"));
  }

  #checkOtherChanges(services: readonly ServiceView[]): void {
    const { isUpdate, scaled } = this.#options;
    if (isUpdate) this.#conflicts.compare(services);
    else for (const service of services) this.#progress.noteRollback(service);
    if (scaled !== undefined) this.#conflicts.compareReplicas(services, scaled);
  }

  /** Whether all new tasks have stayed up for their `monitor` period. */
  async #monitorStarts(services: readonly ServiceView[]): Promise<boolean> {
    let areStable = true;
    const monitored = services.filter((each) => !this.#releases.hasMonitored(each));
    for (const [service, { isStable, restarted }] of await this.#stability.check(monitored)) {
      areStable &&= isStable;
      if (restarted === undefined) continue;
      await this.#evaluate(service, { unstable: [restarted] });
      const { name, node, message } = restarted;
      this.#progress.note(
        service.name,
        `${name} on ${node} was restarted${message && `: ${message}`}`,
      );
    }
    return areStable;
  }

  async #checkPending(
    unsettled: readonly ServiceView[],
    all: readonly ServiceView[],
  ): Promise<void> {
    const { client, signal } = this.#context;
    if (this.#context.now() - this.#progressedAt <= pendingGraceMs) return;
    const names = new Set(unsettled.map(({ name }) => name));
    const isAwaitable = ({ details: { dependency = "", earlierRun } }: PendingReason) =>
      earlierRun !== undefined ||
      names.has(dependency) ||
      all.some(({ name, job, running }) => name === dependency && job !== null && running > 0);
    // A service is not stuck while it waits for a followed dependency or member of its store, for a
    // running job, or for an old task to drain.
    const stuck = unsettled.filter(
      ({ pending, pendingReasons = [], stopping, spec }) =>
        pending.length > 0 &&
        stopping === 0 &&
        !pendingReasons.some(isAwaitable) &&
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
