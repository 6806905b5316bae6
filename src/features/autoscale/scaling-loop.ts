// The autoscaler's control loop on the leader: polls nodes for load and submits replica counts.

import {
  type Abortable,
  type Controller,
  elapsedMs,
  type NodeId,
  type ServiceKey,
  startController,
} from "../../lib/index.ts";
import type { AutoscaleSpec } from "../../model/spec/index.ts";
import {
  autoscaleOf,
  type Command,
  isAsleep,
  type Service,
  scalingVersion,
  standingOf,
  type Task,
} from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { NodeFigures } from "./figures.ts";
import { policyOf } from "./need.ts";
import { type Round, readingOf } from "./reading.ts";
import { Scaler } from "./scaler.ts";

const roundsPerWindow = 5;
const maxPauseMs = 2_000;
/** A proxy keeps serving while its daemon is down. After this long its unknown load is ignored. */
const daemonAwayMs = 300_000;
/** Shorter gaps in the metrics, such as a daemon restart, cause no warning. */
const warnAfterMs = 15_000;

export type Step = Extract<Command, { readonly kind: "autoscale_service" }>;

type ScalingLoopOptions = Pick<
  NodeContext,
  "state" | "observations" | "clock" | "logger" | "isLeader"
> & {
  /** Rejects quickly if the node does not respond. */
  readonly figuresOf: (node: NodeId, options: Abortable) => Promise<NodeFigures>;
  readonly submit: (step: Step, options: Abortable) => Promise<unknown>;
  readonly onMissing: (service: ServiceKey, message: string) => void;
};

type Awake = {
  readonly key: ServiceKey;
  readonly service: Service;
  readonly autoscale: AutoscaleSpec;
};

type Watched = {
  /** The service's version. A change by a user resets the windows. */
  readonly version: number;
  readonly scaler: Scaler;
  reason?: string;
  warnsAtMs: number;
};

/**
 * Polls load and scales services while this node is the leader. Runs no timer if nothing
 * autoscales.
 */
export class ScalingLoop implements AsyncDisposable {
  readonly #options: ScalingLoopOptions;
  readonly #controller: Controller;
  readonly #watched = new Map<ServiceKey, Watched>();
  readonly #running = new AsyncDisposableStack();
  #nextRoundAtMs = Number.NEGATIVE_INFINITY;
  #answers: Round["figures"] = new Map();

  constructor(options: ScalingLoopOptions) {
    this.#options = options;
    const { isLeader, state, clock, logger } = options;
    this.#controller = startController({
      watch: [isLeader, state],
      reconcile: (pass) => this.#reconcile(pass),
      delayMs: () => this.#nextRoundAtMs - clock.monotonic(),
      retryMaxMs: maxPauseMs,
      failureMessage: "autoscaling failed",
      clock,
      logger,
    });
    this.#running.use(this.#controller);
    this.#running.defer(isLeader.subscribe(() => this.#watched.clear()));
    this.#running.defer(state.subscribe(() => this.#forgetChanged()));
  }

  /** Returns the reason for the latest decision on a service. */
  explain(service: ServiceKey): string | undefined {
    return this.#watched.get(service)?.reason;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running.disposeAsync();
  }

  async #reconcile({ signal }: Abortable): Promise<void> {
    const pauses = this.#awake().map(({ autoscale }) => autoscale.windowMs / roundsPerWindow);
    if (pauses.length === 0) {
      this.#answers = new Map();
      return;
    }
    try {
      await this.#round(signal);
    } finally {
      this.#nextRoundAtMs = this.#options.clock.monotonic() + Math.min(maxPauseMs, ...pauses);
      this.#controller.wake();
    }
  }

  #awake(): readonly Awake[] {
    const { isLeader, state } = this.#options;
    const awake: Awake[] = [];
    for (const [key, service] of isLeader.get() ? state.get().services : []) {
      const autoscale = autoscaleOf(service);
      if (autoscale !== undefined && !isAsleep(service)) awake.push({ key, service, autoscale });
    }
    return awake;
  }

  #forgetChanged(): void {
    for (const [key, { version }] of this.#watched) {
      const service = this.#options.state.get().services.get(key);
      if (service?.version !== version || isAsleep(service)) this.#watched.delete(key);
    }
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { state, observations, submit, clock } = this.#options;
    const figures = await this.#gather(signal);
    signal.throwIfAborted();
    const round = {
      state: state.get(),
      observations: observations.get(),
      figures,
      atMs: clock.monotonic(),
    };
    const wanted = round.state.tasks.values().filter(({ desired }) => desired === "running");
    const tasks = Map.groupBy(wanted, ({ service }) => service);
    const steps = this.#awake().flatMap(
      (each) => this.#judge(round, each, tasks.get(each.key) ?? []) ?? [],
    );
    await Promise.all(steps.map((step) => submit(step, { signal })));
  }

  async #gather(signal: AbortSignal): Promise<Round["figures"]> {
    const { state, observations, figuresOf, clock } = this.#options;
    const answers = new Map<NodeId, NodeFigures | undefined>();
    const ask = async (node: NodeId) => {
      const member = observations.get().members.get(node);
      const standing = standingOf(member);
      if (member === undefined || standing === undefined) return;
      if (standing !== "ended")
        answers.set(node, await figuresOf(node, { signal }).catch(() => undefined));
      else if (elapsedMs(member.sinceMs, clock.now()) < daemonAwayMs) answers.set(node, undefined);
    };
    await Promise.all(state.get().nodes.keys().map(ask));
    // A missing report falls back to the previous one: in a large cluster, some node is late in
    // every cooldown.
    const before = this.#answers;
    this.#answers = answers;
    return new Map([...answers].map(([node, figures]) => [node, figures ?? before.get(node)]));
  }

  #judge(
    round: Round,
    { key, service, autoscale }: Awake,
    tasks: readonly Task[],
  ): Step | undefined {
    const reading = readingOf(round, service, tasks);
    const watched = this.#watched.get(key);
    const warnsAtMs = round.atMs + warnAfterMs;
    if (watched === undefined) {
      const scaler = new Scaler(policyOf(autoscale, service.spec.template), reading);
      this.#watched.set(key, { version: service.version, scaler, warnsAtMs });
      return undefined;
    }
    if (reading.missing === undefined) watched.warnsAtMs = warnsAtMs;
    else if (round.atMs >= watched.warnsAtMs) {
      watched.warnsAtMs = Number.POSITIVE_INFINITY;
      this.#options.onMissing(key, reading.missing);
    }
    const verdict = watched.scaler.judge(reading);
    watched.reason = verdict.reason;
    if (verdict.replicas === reading.replicas) return undefined;
    return {
      kind: "autoscale_service",
      service: key,
      basedOn: scalingVersion(service),
      ...verdict,
      ...(verdict.replicas === 0 && { ports: reading.ports }),
    };
  }
}
