// Runs the scheduler on the leader: plans after each relevant change and submits the result.

import {
  type Abortable,
  Cell,
  type Clock,
  type Controller,
  type Logger,
  type Random,
  type ReadableCell,
  randomName,
  startController,
  taskId,
} from "../lib/index.ts";
import type { ClusterState, Command, Observations, Outcome } from "../model/state/index.ts";
import type { Explanations } from "./explain/pending.ts";
import { FencedStopTracker } from "./fenced-stop-tracker.ts";
import { ClockSkewCorrector } from "./jobs/clock-skew.ts";
import { OutageTracker } from "./outage-tracker.ts";
import { plan } from "./plan.ts";
import { defaultSchedulerSettings, type SchedulerSettings } from "./scheduler-view.ts";
import { areReportsEquivalent } from "./scheduling-report.ts";

/**
 * The first change of a burst triggers a pass at once. Further ones within this window are
 * coalesced.
 */
const coalesceMs = 20;
const resyncMs = 5_000;
const retryMaxMs = 5_000;
/** How long a new leader waits at most for its members' reports. */
const graceMs = 2_000;
const taskIdLength = 12;

export type SchedulerLoopOptions = {
  readonly isLeader: ReadableCell<boolean>;
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  /** Resolves once this node has applied the command. */
  readonly submit: (command: Command, options: Abortable) => Promise<Outcome>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly settings?: SchedulerSettings;
};

/** A running scheduler. Disposing it stops planning and undoes nothing. */
export interface SchedulerLoop extends AsyncDisposable {
  /** Why replicas are pending, as of the last pass. Empty unless this node leads. */
  readonly explanations: ReadableCell<Explanations>;
}

type Leadership = { readonly monotonicMs: number };

/**
 * While this node leads, plans after every change to the scheduler's inputs and submits the plan.
 */
export async function startSchedulerLoop(options: SchedulerLoopOptions): Promise<SchedulerLoop> {
  return new RunningSchedulerLoop(options);
}

class RunningSchedulerLoop implements SchedulerLoop {
  readonly #options: SchedulerLoopOptions;
  readonly #explanations = new Cell<Explanations>(new Map());
  readonly #skewCorrector = new ClockSkewCorrector();
  readonly #controller: Controller;
  readonly #subscriptions = new DisposableStack();
  #isCoalescing = false;
  /** Whether a change arrived during the current coalescing window. */
  #hasPendingChange = false;
  /** Set while report changes wait for the throttle. */
  #throttleTimer: AbortController | undefined;
  #observed: Observations;
  #leadership: Leadership | undefined;
  readonly #throttle = new PassThrottle();
  readonly #outages = new OutageTracker();
  readonly #stops = new FencedStopTracker();

  constructor(options: SchedulerLoopOptions) {
    this.#options = options;
    const { isLeader, state, observations, clock, logger } = options;
    this.#observed = observations.get();
    this.#onLeadershipChange();
    // Not in `watch`: changes are rate-limited before they wake the controller.
    this.#subscriptions.defer(
      isLeader.subscribe(() => {
        this.#onLeadershipChange();
        this.#requestPass();
      }),
    );
    this.#subscriptions.defer(state.subscribe(() => this.#requestPass()));
    this.#subscriptions.defer(observations.subscribe(() => this.#onObservationsChange()));
    this.#controller = startController({
      reconcile: ({ signal }) => this.#reconcile(signal),
      resyncMs,
      retryMaxMs,
      failureMessage: "scheduler pass failed; will retry",
      clock,
      logger,
    });
  }

  get explanations(): ReadableCell<Explanations> {
    return this.#explanations;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#subscriptions.dispose();
    this.#throttleTimer?.abort();
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { state, observations, submit, clock, random, logger } = this.#options;
    this.#throttleTimer?.abort();
    this.#throttleTimer = undefined;
    const leadership = this.#leadership;
    if (leadership === undefined) {
      if (this.#explanations.get().size > 0) this.#explanations.set(new Map());
      return;
    }
    const graceLeftMs = leadership.monotonicMs + graceMs - clock.monotonic();
    if (graceLeftMs > 0 && !hasAllReports(state.get(), observations.get())) {
      this.#controller.wakeAfter(graceLeftMs);
      return;
    }
    const now = { wallMs: clock.now(), monotonicMs: clock.monotonic() };
    const inputs = { state: state.get(), observations: observations.get() };
    const { command, explanations, nextWakeMs } = plan({
      ...this.#skewCorrector.correct(inputs, now),
      now: now.wallMs,
      newTaskId: () => taskId(randomName(random, taskIdLength)),
      settings: this.#options.settings ?? defaultSchedulerSettings,
      leaderSinceMs: now.wallMs - (now.monotonicMs - leadership.monotonicMs),
      silentForMs: this.#outages.ages(inputs.observations, now.monotonicMs),
      stoppedForMs: this.#stops.ages(inputs.state, now.monotonicMs),
    });
    this.#explanations.set(explanations);
    this.#throttle.recordPass(now.monotonicMs, clock.monotonic());
    if (nextWakeMs !== undefined) this.#controller.wakeAfter(nextWakeMs - now.wallMs);
    if (command === undefined) return;
    const outcome = await submit(command, { signal });
    const { create, stop, forget, rollouts } = command;
    const counts = { create: create.length, stop: stop.length, forget: forget.length, rollouts };
    if (outcome.kind === "accepted") {
      logger.info({ index: outcome.index, ...counts }, "tasks updated");
    } else {
      // Throwing makes the controller plan again, with backoff.
      throw new Error(
        `The plan was rejected and will be recomputed (${outcome.code}): ${outcome.message}`,
      );
    }
  }

  #onLeadershipChange(): void {
    const { isLeader, clock } = this.#options;
    if (!isLeader.get()) {
      this.#leadership = undefined;
      this.#outages.reset();
      this.#stops.reset();
    } else this.#leadership ??= { monotonicMs: clock.monotonic() };
  }

  /** Only report changes are throttled. Membership changes, commits and deadlines never are. */
  #onObservationsChange(): void {
    const { observations, clock } = this.#options;
    const [before, observed] = [this.#observed, observations.get()];
    this.#observed = observed;
    if (this.#leadership === undefined) return;
    if (observed.members !== before.members) {
      this.#requestPass();
      return;
    }
    if (this.#throttleTimer !== undefined || areReportsEquivalent(before.reports, observed.reports))
      return;
    const waitMs = this.#throttle.nextPassAtMs - clock.monotonic();
    if (waitMs <= 0) this.#requestPass();
    else {
      this.#throttleTimer = new AbortController();
      this.#after(waitMs, this.#throttleTimer.signal, () => this.#requestPass());
    }
  }

  #requestPass(): void {
    this.#hasPendingChange = this.#isCoalescing;
    if (this.#isCoalescing) return;
    this.#isCoalescing = true;
    this.#controller.wake();
    this.#after(coalesceMs, this.#controller.signal, () => {
      this.#isCoalescing = false;
      if (this.#hasPendingChange) this.#requestPass();
    });
  }

  #after(ms: number, signal: AbortSignal, action: () => void): void {
    // The sleep rejects only on abort, when the action is no longer needed.
    this.#options.clock.sleep(ms, { signal }).then(action, () => undefined);
  }
}

/** Whether every node has a membership status and every live one has reported. */
function hasAllReports(state: ClusterState, { members, reports }: Observations): boolean {
  for (const node of state.nodes.keys()) if (!members.has(node)) return false;
  for (const [node, { status }] of members) {
    if (status === "alive" && !reports.has(node)) return false;
  }
  return true;
}

/** Limits report-triggered planning to a tenth of the leader's time. */
const waitFactor = 9;
const maxWaitMs = 1_000;
/**
 * The fastest of this many passes sets the cost, since one may be slow only because the host was
 * busy.
 */
const sampleSize = 3;

/**
 * Computes the wait after a pass from the cost of recent passes. It is negligible in a small
 * cluster, but with thousands of tasks some report is always new. Times are monotonic.
 */
class PassThrottle {
  #costsMs: readonly number[] = Array.from({ length: sampleSize }, () => 0);
  #endedAtMs = Number.NEGATIVE_INFINITY;

  recordPass(fromMs: number, untilMs: number): void {
    this.#costsMs = [...this.#costsMs.slice(1), untilMs - fromMs];
    this.#endedAtMs = untilMs;
  }

  get nextPassAtMs(): number {
    return this.#endedAtMs + Math.min(waitFactor * Math.min(...this.#costsMs), maxWaitMs);
  }
}
