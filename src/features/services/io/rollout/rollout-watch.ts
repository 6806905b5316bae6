import type { Change, JobView, RunView, ServiceView } from "../../../../api/contract/index.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";
import { OthersWatch, type Scaled } from "./others-watch.ts";
import { QuorumWatch } from "./quorum-watch.ts";
import { awaitedJob, NewReasons } from "./reasons.ts";
import {
  heldUp,
  isOfDependency,
  judgeWaiting,
  stoppedRollout,
  type Told,
} from "./rollout-failures.ts";
import { hasNeverRun, isWaitedFor, StallWatch, standingOf } from "./stall-watch.ts";
import { StartWatch } from "./start-watch.ts";

/** After this long without any progress, a service that cannot be placed counts as stuck. */
const pendingPatienceMs = 10_000;

/** A process that dies at once was running for a moment: as it should be means to stay so. */
const settledForMs = 1_000;

/** After so long without a line one says what is waited for; while nothing changes, not as often. */
const silentForMs = 10_000;
const sayAgainAfterMs = 30_000;
const maxTasksNamed = 5;

/** Events bear the clocks of the nodes that saw them. */
const earlyMs = 5_000;

export type FollowOptions = {
  readonly namespace: string;
  /** Whether a roll-out that was stopped is the one that is followed. */
  readonly isUpdate: boolean;
  /** What was accepted; absent: the revisions that are seen first are the ones to follow. */
  readonly changes?: readonly Change[];
  /** The run of a job that is followed; absent: the one of its present revision. */
  readonly run?: { readonly name: string; readonly number: number };
  /** Where nothing but the number of replicas was changed. */
  readonly scaled?: Scaled;
};

/** Judges how far the services that are followed have come, and says so. */
export class RolloutWatch {
  readonly #context: RolloutContext;
  readonly #names: ReadonlySet<string>;
  readonly #options: FollowOptions;
  readonly #startedAt: number;
  readonly #shown = new Map<string, string>();
  readonly #failedJobs = new Set<string>();
  readonly #unreverted = new Set<string>();
  readonly #reasons = new NewReasons();
  readonly #stall: StallWatch;
  readonly #starts: StartWatch;
  readonly #quorum: QuorumWatch;
  readonly #others: OthersWatch;
  readonly #told: Told;
  #progressedAt: number;
  #settledAt: number | undefined;
  #silentUntil = 0;

  /** `names` may lose those that are followed no more. */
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
    this.#starts = new StartWatch(context, { namespace, unchanged, note });
    this.#quorum = new QuorumWatch(context);
    const others = new OthersWatch(names, changes);
    this.#others = others;
    this.#told = {
      since: new Date(this.#startedAt - earlyMs),
      revisionOf: (service) => (options.isUpdate ? others.followed(service) : undefined),
    };
  }

  /**
   * Whether all of them are as they should be, and stay so.
   * @throws ServiceError for the first that will not be, RolloutError `no_quorum`.
   */
  async look(services: readonly ServiceView[]): Promise<boolean> {
    const { isUpdate, run, scaled } = this.#options;
    const now = this.#context.now();
    this.#others.look(services, now - this.#startedAt);
    if (services.length < this.#names.size) return false;
    for (const service of services) this.#showProgress(service);
    if (isUpdate) await this.#judgeUpdate(services);
    else for (const service of services) this.#noteRollback(service);
    if (scaled !== undefined) this.#others.compareReplicas(services, scaled);
    const failed = services.find((service) => runOf(service, run)?.state === "failed");
    if (failed !== undefined) {
      this.#failedJobs.add(failed.name);
      throw await failedRun(this.#context, failed, runOf(failed, run));
    }
    const unsettled = services.filter((service) => !isSettled(service, run));
    if (unsettled.length > 0) this.#settledAt = undefined;
    // Without a quorum nothing gets any further, and what looks settled may be old.
    if (!(await this.#quorum.look())) return false;
    const watched: ServiceView[] = [];
    for (const service of services) {
      if (!(await this.#starts.hasShown(service))) watched.push(service);
    }
    if (unsettled.length > 0) {
      this.#judgeBlocked(unsettled);
      await this.#judgePending(unsettled);
      await this.#stall.look(services);
      await this.#sayWhatIsWaitedFor(unsettled);
      return false;
    }
    this.#settledAt ??= now;
    if (watched.length > 0 || now - this.#settledAt < settledForMs) return false;
    for (const service of services) notePause(this.#context, service);
    return true;
  }

  /** A line of progress. */
  note(name: string, text: string): void {
    const now = this.#context.now();
    this.#silentUntil = now + silentForMs;
    const seconds = ((now - this.#startedAt) / 1_000).toFixed(1);
    this.#context.note(`${seconds.padStart(6)}s  ${name}: ${text}\n`);
  }

  #showProgress(service: ServiceView): void {
    const text = progressOf(service);
    if (this.#shown.get(service.name) !== text) {
      this.#shown.set(service.name, text);
      this.#progressedAt = this.#context.now();
      this.note(service.name, text);
    }
    // What was pending before a step down is listed until the leader has planned again.
    const isFull = service.running >= service.desired && service.updated >= service.desired;
    const pending = isFull ? [] : service.pending.filter((each) => !this.#isToldByJob(each));
    for (const reason of this.#reasons.of({ ...service, pending })) this.note(service.name, reason);
  }

  /** A job that is followed says itself why it has failed. */
  #isToldByJob(reason: string): boolean {
    const job = awaitedJob(reason);
    return job?.hasFailed === true && (this.#names.has(job.name) || this.#failedJobs.has(job.name));
  }

  /** Of an update that another command began: else the old tasks would pass for the new ones. */
  #noteRollback({ name, rollout }: ServiceView): void {
    if (rollout !== "rolled_back") this.#unreverted.add(name);
    else if (this.#unreverted.delete(name))
      this.note(name, "its update was rolled back: the former version runs");
  }

  async #sayWhatIsWaitedFor(unsettled: readonly ServiceView[]): Promise<void> {
    const { client, signal, now } = this.#context;
    if (now() < this.#silentUntil) return;
    // Of a job only the tasks of its newest run: those before it are over.
    const runs = new Map(unsettled.map(({ name, job }) => [name, job?.runs.at(-1)?.number]));
    const query = { namespace: this.#options.namespace };
    const tasks = await client.call("listTasks", { query, signal });
    const waiting = tasks.filter(
      (task) =>
        runs.has(task.service) &&
        (task.run === null || task.run === runs.get(task.service)) &&
        isWaitedFor(task),
    );
    for (const task of waiting.slice(0, maxTasksNamed)) {
      this.note(`${task.name} on ${task.node}`, standingOf(task));
    }
    this.#silentUntil = now() + sayAgainAfterMs;
  }

  async #judgeUpdate(services: readonly ServiceView[]): Promise<void> {
    const stopped = services.find(
      (service) =>
        service.rollout !== "normal" &&
        service.pauseCause !== "canary" &&
        !wasBackBefore(service, this.#options.changes),
    );
    // Before all else: what was rolled back runs as it should, but not what was asked for.
    if (stopped !== undefined) throw await stoppedRollout(this.#context, stopped, this.#told);
    this.#others.compare(services);
  }

  /** No patience helps what waits for a job that has failed. */
  #judgeBlocked(unsettled: readonly ServiceView[]): void {
    for (const service of unsettled) {
      const job = service.spec.dependsOn?.find(
        (on) => on.isRequired && on.condition === "completed" && this.#failedJobs.has(on.service),
      )?.service;
      if (job !== undefined && service.pending.some(isOfDependency)) throw heldUp(service, job);
    }
  }

  async #judgePending(unsettled: readonly ServiceView[]): Promise<void> {
    if (this.#context.now() - this.#progressedAt <= pendingPatienceMs) return;
    const names = new Set(unsettled.map(({ name }) => name));
    // Who waits for another service waits for that one's progress, not for room; and what waits
    // for an old task to stop waits for its requests.
    const stuck = unsettled.filter(
      ({ pending, stopping, spec }) =>
        pending.length > 0 &&
        stopping === 0 &&
        !spec.dependsOn?.some(({ service }) => names.has(service)),
    );
    if (stuck.length === 0) return;
    for (const service of stuck) await judgeWaiting(this.#context, service, this.#told);
    this.#progressedAt = this.#context.now();
  }
}

/** Whether it was rolled back before this was submitted: going back makes one more revision. */
function wasBackBefore(service: ServiceView, changes: readonly Change[] = []): boolean {
  const change = changes.find(({ name }) => name === service.name);
  if (service.rollout !== "rolled_back" || change === undefined) return false;
  const { action, revision } = change;
  return revision === undefined ? action === "none" : service.revision <= revision;
}

type FollowedRun = { readonly name: string; readonly number: number } | undefined;

/** Of a job: the run that is followed. A schedule runs when it is due, nobody waits for that. */
function runOf({ name, revision, job }: ServiceView, followed: FollowedRun): RunView | undefined {
  if (job === null || (job.schedule !== null && followed === undefined)) return undefined;
  return followed?.name === name
    ? job.runs.find(({ number }) => number === followed.number)
    : job.runs.findLast((run) => run.revision === revision);
}

async function failedRun(
  { client, signal }: RolloutContext,
  { namespace, name, spec }: ServiceView,
  run: RunView | undefined,
): Promise<ServiceError> {
  // The failure stands without the answer.
  const tasks = await client
    .call("listTasks", { query: { namespace, service: name }, signal })
    .catch(() => []);
  const hasNoLogs = tasks.length > 0 && tasks.every(hasNeverRun);
  const logs = hasNoLogs ? "" : ` See: skein logs ${namespace}/${name}`;
  const reason = run?.message.replace(/\.$/, "");
  const what = `Run ${run?.number} of ${name} failed: ${reason}.${logs}`;
  const again = spec.removedAtEnd
    ? ""
    : `\nTo run it again as it is: skein job run ${namespace}/${name}`;
  return new ServiceError(name, "failed", what + again);
}

function notePause(context: RolloutContext, service: ServiceView): void {
  const { namespace, name, rollout, pauseCause } = service;
  const goOn = `skein rollout resume ${namespace}/${name}`;
  if (rollout === "paused" && pauseCause === "failed") {
    context.note(`The update of ${name} has failed, and is paused. What helps: skein status\n`);
  } else if (rollout === "paused" && pauseCause !== "canary") {
    context.note(`The update of ${name} is paused. To go on with it: ${goOn}\n`);
  }
  if (pauseCause !== "canary") return;
  context.note(`The canary of ${name} stays healthy. When you are content: ${goOn}\n`);
}

function isSettled(service: ServiceView, followed: FollowedRun): boolean {
  if (service.job !== null) {
    if (service.job.schedule !== null && followed === undefined) return true;
    return !["active", undefined].includes(runOf(service, followed)?.state);
  }
  // A canary that waits leaves the others as they are; and who scales while the roll-out is paused
  // gets more, or fewer, of what there is.
  const isUpToDate = service.updated === service.desired || service.rollout === "paused";
  return isUpToDate && service.running === service.desired && service.stopping === 0;
}

function progressOf(service: ServiceView): string {
  const { desired, running, updated, standby, completed, stopping, job } = service;
  if (job !== null) return jobProgress(job, running);
  const old = running - updated;
  const parts = [
    service.isAsleep ? "asleep until the next request" : `${updated}/${desired} running`,
  ];
  if (service.spec.isStopped) parts.push("stopped");
  if (completed > 0) parts.push(`${completed} completed`);
  if (standby > 0) parts.push(`${standby} standing by`);
  if (old > 0) parts.push(`${old} of the old version`);
  if (stopping > 0) parts.push(`${stopping} stopping`);
  return parts.join(", ");
}

function jobProgress({ runs, completions, nextDueAt }: JobView, running: number): string {
  const run = runs.at(-1);
  if (run === undefined) return nextDueAt === null ? "waits" : `due next at ${nextDueAt}`;
  const of = completions === null ? "" : ` of ${completions}`;
  const failed = run.failed === 0 ? "" : `, ${run.failed} failed`;
  return `run ${run.number} ${run.state}: ${running} running, ${run.succeeded}${of} completed${failed}`;
}
