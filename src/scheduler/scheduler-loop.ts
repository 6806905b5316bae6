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
import type { Explanations } from "./explain/explain.ts";
import { defaultSchedulerSettings, type SchedulerSettings } from "./facts.ts";
import { WallTimes } from "./jobs/wall-times.ts";
import { plan } from "./plan.ts";
import { areReportsAlike } from "./planned-report.ts";
import { Pace } from "./rollout/pace.ts";
import { SilenceWatch } from "./silence-watch.ts";
import { StopWatch } from "./stop-watch.ts";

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
  readonly #wallTimes = new WallTimes();
  readonly #controller: Controller;
  readonly #subscriptions = new DisposableStack();
  #isGathering = false;
  /** Whether a change arrived during the current coalescing window. */
  #hasGathered = false;
  /** Set while report changes wait for the throttle. */
  #resting: AbortController | undefined;
  #observed: Observations;
  #leadership: Leadership | undefined;
  readonly #pace = new Pace();
  readonly #silences = new SilenceWatch();
  readonly #stops = new StopWatch();

  constructor(options: SchedulerLoopOptions) {
    this.#options = options;
    const { isLeader, state, observations, clock, logger } = options;
    this.#observed = observations.get();
    this.#noteLeadership();
    // Not in `watch`: changes are rate-limited before they wake the controller.
    this.#subscriptions.defer(
      isLeader.subscribe(() => {
        this.#noteLeadership();
        this.#gather();
      }),
    );
    this.#subscriptions.defer(state.subscribe(() => this.#gather()));
    this.#subscriptions.defer(observations.subscribe(() => this.#noteObserved()));
    this.#controller = startController({
      reconcile: ({ signal }) => this.#reconcile(signal),
      resyncMs,
      retryMaxMs,
      failureMessage: "scheduler pass failed",
      clock,
      logger,
    });
  }

  get explanations(): ReadableCell<Explanations> {
    return this.#explanations;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#subscriptions.dispose();
    this.#resting?.abort();
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { state, observations, submit, clock, random, logger } = this.#options;
    this.#resting?.abort();
    this.#resting = undefined;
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
    const facts = { state: state.get(), observations: observations.get() };
    const { command, explanations, nextWakeMs } = plan({
      ...this.#wallTimes.inThePast(facts, now),
      now: now.wallMs,
      newTaskId: () => taskId(randomName(random, taskIdLength)),
      settings: this.#options.settings ?? defaultSchedulerSettings,
      leaderSinceMs: now.wallMs - (now.monotonicMs - leadership.monotonicMs),
      silentForMs: this.#silences.ages(facts.observations, now.monotonicMs),
      stoppedForMs: this.#stops.ages(facts.state, now.monotonicMs),
    });
    this.#explanations.set(explanations);
    this.#pace.notePass(now.monotonicMs, clock.monotonic());
    if (nextWakeMs !== undefined) this.#controller.wakeAfter(nextWakeMs - now.wallMs);
    if (command === undefined) return;
    const outcome = await submit(command, { signal });
    const { create, stop, forget, rollouts } = command;
    const counts = { create: create.length, stop: stop.length, forget: forget.length, rollouts };
    if (outcome.kind === "accepted") {
      logger.info({ index: outcome.index, ...counts }, "tasks updated");
    } else {
      // Throwing makes the controller plan again, with backoff.
      throw new Error(`The plan was rejected (${outcome.code}): ${outcome.message}`);
    }
  }

  #noteLeadership(): void {
    const { isLeader, clock } = this.#options;
    if (!isLeader.get()) {
      this.#leadership = undefined;
      this.#silences.forget();
      this.#stops.forget();
    } else this.#leadership ??= { monotonicMs: clock.monotonic() };
  }

  /** Only report changes are throttled. Membership changes, commits and deadlines never are. */
  #noteObserved(): void {
    const { observations, clock } = this.#options;
    const [before, observed] = [this.#observed, observations.get()];
    this.#observed = observed;
    if (this.#leadership === undefined) return;
    if (observed.members !== before.members) {
      this.#gather();
      return;
    }
    if (this.#resting !== undefined || areReportsAlike(before.reports, observed.reports)) return;
    const restMs = this.#pace.restsUntilMs - clock.monotonic();
    if (restMs <= 0) this.#gather();
    else {
      this.#resting = new AbortController();
      this.#after(restMs, this.#resting.signal, () => this.#gather());
    }
  }

  #gather(): void {
    this.#hasGathered = this.#isGathering;
    if (this.#isGathering) return;
    this.#isGathering = true;
    this.#controller.wake();
    this.#after(coalesceMs, this.#controller.signal, () => {
      this.#isGathering = false;
      if (this.#hasGathered) this.#gather();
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
