// The scheduler's memory during one leadership: its timers and its caches.

import type { TaskId } from "../lib/index.ts";
import { FencedStopTracker } from "./fenced-stop-tracker.ts";
import { IncrementalPlanner, type Steps } from "./incremental/planner.ts";
import { ClockSkewCorrector, type Now } from "./jobs/clock-skew.ts";
import { OutageTracker } from "./outage-tracker.ts";
import type { Plan } from "./plan.ts";
import type { SchedulerSettings, SchedulerViewInput } from "./scheduler-view.ts";

export class LeaderTerm {
  /** When this node became leader, by its monotonic clock. */
  readonly sinceMs: number;
  readonly #settings: SchedulerSettings;
  readonly #corrector = new ClockSkewCorrector();
  readonly #outages = new OutageTracker();
  readonly #stops = new FencedStopTracker();
  #planner: IncrementalPlanner | undefined;
  /** Set while the clock is in doubt: when that began, or the clock was last stepped. */
  #steadySinceMs: number | undefined;

  constructor(sinceMs: number, settings: SchedulerSettings) {
    this.sinceMs = sinceMs;
    this.#settings = settings;
  }

  /** Builds the input of a pass: the cluster, and how long this leader has seen it so. */
  *observe(
    { state, observations }: Pick<SchedulerViewInput, "state" | "observations">,
    now: Now & { readonly isDoubted?: boolean },
  ): Steps<SchedulerViewInput> {
    const offsetBeforeMs = this.#corrector.offsetMs;
    yield* this.#corrector.observe({ state, observations }, now);
    const { offsetMs } = this.#corrector;
    const wasStepped = offsetMs !== offsetBeforeMs;
    const wasDoubted = this.#steadySinceMs !== undefined;
    // A step of the wall clock moves every deadline, and a doubt about it moves every expiry.
    if (wasStepped || wasDoubted !== Boolean(now.isDoubted)) {
      this.#planner = undefined;
      this.#steadySinceMs = now.isDoubted ? now.wallMs : undefined;
    }
    return {
      state,
      observations,
      now: now.wallMs,
      settings: this.#settings,
      corrections: this.#corrector,
      leaderSinceMs: this.sinceMs + offsetMs,
      ...(this.#steadySinceMs !== undefined && { steadySinceMs: this.#steadySinceMs }),
      // With a fixed offset, an outage has the same wall-clock start in every pass.
      silentForMs: this.#outages.ages(observations, now.wallMs - offsetMs),
      stoppedForMs: this.#stops.ages(state, now.monotonicMs),
    };
  }

  *plan(input: SchedulerViewInput, newTaskId: () => TaskId): Steps<Plan> {
    const planner = this.#planner ?? new IncrementalPlanner();
    // A pass that throws leaves its caches half updated.
    this.#planner = undefined;
    const plan = yield* planner.plan(input, newTaskId);
    this.#planner = planner;
    return plan;
  }

  resync(): void {
    this.#planner?.resync();
  }
}
