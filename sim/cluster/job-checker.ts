// Checks job runs: each due time runs once, and retries and parallelism stay within their limits.

import { isFarAhead, type ServiceKey } from "../../src/lib/index.ts";
import { isJobMode, lastDueMs, parseCron } from "../../src/model/spec/index.ts";
import type { ScheduleSpec } from "../../src/model/spec/service-spec.ts";
import type { ClusterState, JobRun, Service, Task } from "../../src/model/state/index.ts";
import { convergedMs, type SimCluster } from "./cluster.ts";

/** How late a healthy cluster may handle a due time. */
const cronLateMs = 15_000;

type JobHistory = {
  /** The log index at which the job's first run began. */
  readonly sinceIndex: number;
  readonly dueMs: Set<number>;
  readonly runs: Map<number, JobRun>;
};

/** A due time of any of the schedule's times within a period. */
function findDueMs(schedule: ScheduleSpec, period: Parameters<typeof lastDueMs>[2]) {
  for (const { cron, timezone } of [schedule, ...(schedule.more ?? [])]) {
    const parsed = parseCron(cron);
    const due = parsed.kind === "invalid" ? undefined : lastDueMs(parsed.cron, timezone, period);
    if (due !== undefined) return due.dueMs;
  }
  return undefined;
}

export class JobChecker {
  runs = 0;
  readonly #cluster: SimCluster;
  readonly #seen = new Map<ServiceKey, JobHistory>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  /** Called for each newly committed state. */
  onState(before: ClusterState, state: ClusterState): void {
    for (const [key, service] of state.services) this.#checkRuns(before, state, key, service);
  }

  /** After faults end, finds a due time or a deadline that was never handled. */
  missedDueTime(): string | undefined {
    const nowMs = this.#cluster.leader?.process.clock.now() ?? 0;
    for (const [key, { spec, dueAfterMs, runs = [] }] of this.#cluster.committed.services) {
      const { schedule, runDeadlineMs = Infinity } = spec;
      const active = runs.find(({ state }) => state === "active");
      if (active && active.startedAtMs + runDeadlineMs < nowMs - cronLateMs)
        return `run ${active.number} of ${key} has outlived its deadline`;
      if (schedule === undefined || schedule.isSuspended || dueAfterMs === undefined) continue;
      // A queued time stays open until the active run ends.
      if (active && schedule.more?.some(({ queuesRun }) => queuesRun)) continue;
      const dueMs = findDueMs(schedule, { afterMs: dueAfterMs, untilMs: nowMs - cronLateMs });
      if (dueMs !== undefined) return `${key} was due at ${dueMs} and was not run`;
    }
    return undefined;
  }

  /** Checks that new tasks repeat no completed work and exceed no limit. */
  onCreated(state: ClusterState, { spec, runs }: Service, created: readonly Task[]): void {
    const { mode } = spec;
    if (!isJobMode(mode)) return;
    for (const task of created) {
      const run = runs?.find(({ number }) => number === task.run);
      if (run?.state === "failed") this.#fail(`${task.id} was created for a run that has failed`);
      const others = [...state.tasks.values()]
        .filter(
          (each) => each.service === task.service && each.run === task.run && each.id !== task.id,
        )
        .filter(({ desired }) => desired === "running");
      const isGlobal = mode.kind === "global-job";
      const peers = others.filter((each) =>
        isGlobal ? each.nodeId === task.nodeId : each.slot === task.slot,
      );
      const failed = peers.filter(({ result }) => result?.outcome === "failed");
      if (peers.some(({ result }) => result?.outcome === "succeeded")) {
        this.#fail(`${task.service} repeats a completion that succeeded`);
      }
      if (failed.length > mode.retries) {
        this.#fail(
          `${task.service} retries ${failed.length} times, but the limit is ${mode.retries}`,
        );
      }
      // A task on a lost node does not count: a replacement or another completion runs instead.
      const replaced = new Set([...others, task].map(({ replaces }) => replaces));
      const reachable = others.filter((each) => this.#cluster.quietMsOf(each) >= convergedMs);
      const active = [...reachable, task].filter(
        ({ id, result }) => result === undefined && !replaced.has(id),
      );
      if (mode.kind === "replicated-job" && active.length > mode.parallelism) {
        this.#fail(`${task.service} runs ${active.length} tasks at once, not ${mode.parallelism}`);
      }
    }
  }

  /** Each due time runs at most once, and a finished run never changes. */
  #checkRuns(before: ClusterState, state: ClusterState, key: ServiceKey, service: Service): void {
    if (!before.services.has(key)) this.#seen.delete(key);
    if (service === before.services.get(key) || service.runs === undefined) return;
    const seen = this.#seen.get(key) ?? {
      sinceIndex: state.index,
      dueMs: new Set(),
      runs: new Map(),
    };
    this.#seen.set(key, seen);
    for (const run of service.runs) {
      const known = seen.runs.get(run.number);
      seen.runs.set(run.number, run);
      if (known === undefined) this.#checkNewRun(key, service, run, seen);
      else if (known.state !== "active" && known.state !== run.state) {
        this.#fail(`run ${run.number} of ${key} was ${known.state} and is ${run.state}`);
      }
      const hasSucceeded = run.state === "succeeded" && known?.state !== "succeeded";
      if (run.cause === "deadline" && known?.state === "active")
        this.#checkDeadline(key, service, run);
      if (hasSucceeded) this.#checkSuccess([before, state], key, service, run);
    }
    const active = service.runs.filter((run) => run.state === "active");
    const { schedule } = service.spec;
    if (active.length > 1 && schedule?.overlap !== "allow") {
      this.#fail(`${active.length} runs of ${key} are active at once`);
    }
  }

  #checkNewRun(key: ServiceKey, { spec }: Service, run: JobRun, seen: JobHistory): void {
    const { number, dueAtMs, state, trigger, revision } = run;
    const isRepeated = [...seen.runs.values()].some(
      (other) => other !== run && other.trigger === "deploy" && other.revision === revision,
    );
    if (trigger === "deploy" && isRepeated) this.#fail(`${key} was run twice for ${revision}`);
    if (trigger === "schedule" && spec.schedule?.isSuspended !== false) {
      this.#fail(`${key} was run though it is suspended`);
    }
    if (state !== "skipped") this.runs += 1;
    if (number < Math.max(...seen.runs.keys()))
      this.#fail(`run ${number} of ${key} started out of order`);
    if (dueAtMs === undefined) return;
    if (seen.dueMs.has(dueAtMs)) this.#fail(`${key} was run twice for ${dueAtMs}`);
    if ([...seen.dueMs].some((other) => other > dueAtMs && !isFarAhead(other, run.startedAtMs))) {
      this.#fail(`${key} was run for ${dueAtMs} after a later due time`);
    }
    seen.dueMs.add(dueAtMs);
    if (spec.schedule === undefined) return;
    if (findDueMs(spec.schedule, { afterMs: dueAtMs - 1, untilMs: dueAtMs }) === undefined) {
      this.#fail(`${key} was run for ${dueAtMs}, when nothing was due`);
    }
  }

  #checkDeadline(key: ServiceKey, { spec }: Service, run: JobRun): void {
    const { number, startedAtMs, endedAtMs = 0 } = run;
    if (endedAtMs < startedAtMs + (spec.runDeadlineMs ?? 0))
      this.#fail(`run ${number} of ${key} was ended before its deadline`);
  }

  #checkSuccess(
    states: readonly ClusterState[],
    key: ServiceKey,
    { spec }: Service,
    run: JobRun,
  ): void {
    if (spec.mode.kind !== "replicated-job") return;
    const sinceIndex = this.#seen.get(key)?.sinceIndex ?? 0;
    const tasks = states
      .flatMap((state) => [...state.tasks.values()])
      .filter((task) => task.service === key && task.run === run.number)
      .filter(({ createdAtIndex = 0 }) => createdAtIndex >= sinceIndex);
    const done = tasks.filter(({ result }) => result?.outcome === "succeeded");
    const slots = new Set(done.map(({ slot }) => slot));
    if (slots.size < spec.mode.completions) {
      this.#fail(`run ${run.number} of ${key} has succeeded with ${slots.size} of its tasks`);
    }
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}
