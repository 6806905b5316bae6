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
  availabilityOf,
  type Command,
  isScaledToZero,
  type Service,
  scalingVersion,
  selectFromServices,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { NodeLoadReport } from "./load-report.ts";
import { resolveScalingPolicy } from "./policy.ts";
import { type PollRound, sampleService } from "./sample.ts";
import { Scaler } from "./scaler.ts";

const roundsPerWindow = 5;
const maxIntervalMs = 2_000;
/** A proxy keeps serving while its daemon is down. After this long its unknown load is ignored. */
const daemonDownGraceMs = 300_000;
/** Shorter gaps in the metrics, such as a daemon restart, cause no warning. */
const warnAfterMs = 15_000;

export type AutoscaleCommand = Extract<Command, { readonly kind: "autoscale_service" }>;

type ScalingLoopOptions = Pick<
  NodeContext,
  "state" | "observations" | "clock" | "logger" | "isLeader"
> & {
  /** Rejects quickly if the node does not respond. */
  readonly fetchLoad: (node: NodeId, options: Abortable) => Promise<NodeLoadReport>;
  readonly submit: (command: AutoscaleCommand, options: Abortable) => Promise<unknown>;
  readonly onMissing: (service: ServiceKey, message: string) => void;
};

type AwakeService = {
  readonly key: ServiceKey;
  readonly service: Service;
  readonly autoscale: AutoscaleSpec;
};

type TrackedService = {
  /** The service's version. A change by a user resets the windows. */
  readonly version: number;
  readonly scaler: Scaler;
  reason?: string;
  warnsAtMs: number;
};

const autoscaledServices = selectFromServices((service) => autoscaleOf(service) && service);

/**
 * Polls load and scales services while this node is the leader. Runs no timer if nothing
 * autoscales.
 */
export class ScalingLoop implements AsyncDisposable {
  readonly #options: ScalingLoopOptions;
  readonly #controller: Controller;
  readonly #tracked = new Map<ServiceKey, TrackedService>();
  readonly #running = new AsyncDisposableStack();
  #nextRoundAtMs = Number.NEGATIVE_INFINITY;
  #lastReports: PollRound["reports"] = new Map();

  constructor(options: ScalingLoopOptions) {
    this.#options = options;
    const { isLeader, state, clock, logger } = options;
    this.#controller = startController({
      watch: [isLeader, state],
      reconcile: (pass) => this.#reconcile(pass),
      delayMs: () => this.#nextRoundAtMs - clock.monotonic(),
      retryMaxMs: maxIntervalMs,
      failureMessage: "autoscaling failed",
      clock,
      logger,
    });
    this.#running.use(this.#controller);
    this.#running.defer(isLeader.subscribe(() => this.#tracked.clear()));
    this.#running.defer(state.subscribe(() => this.#forgetChanged()));
  }

  /** Returns the reason for the latest decision on a service. */
  explain(service: ServiceKey): string | undefined {
    return this.#tracked.get(service)?.reason;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#running.disposeAsync();
  }

  async #reconcile({ signal }: Abortable): Promise<void> {
    const intervals = this.#listAwake().map(
      ({ autoscale }) => autoscale.windowMs / roundsPerWindow,
    );
    if (intervals.length === 0) {
      this.#lastReports = new Map();
      return;
    }
    try {
      await this.#runRound(signal);
    } finally {
      this.#nextRoundAtMs = this.#options.clock.monotonic() + Math.min(maxIntervalMs, ...intervals);
      this.#controller.wake();
    }
  }

  #listAwake(): readonly AwakeService[] {
    const { isLeader, state } = this.#options;
    const awake: AwakeService[] = [];
    for (const [key, service] of isLeader.get() ? autoscaledServices(state.get()) : []) {
      const autoscale = autoscaleOf(service);
      if (autoscale !== undefined && !isScaledToZero(service))
        awake.push({ key, service, autoscale });
    }
    return awake;
  }

  #forgetChanged(): void {
    for (const [key, { version }] of this.#tracked) {
      const service = this.#options.state.get().services.get(key);
      if (service?.version !== version || isScaledToZero(service)) this.#tracked.delete(key);
    }
  }

  async #runRound(signal: AbortSignal): Promise<void> {
    const { state, observations, submit, clock } = this.#options;
    const reports = await this.#pollNodes(signal);
    signal.throwIfAborted();
    const round = {
      state: state.get(),
      observations: observations.get(),
      reports,
      atMs: clock.monotonic(),
    };
    const runningOf = (key: ServiceKey) =>
      tasksOf(round.state, key).filter(({ desired }) => desired === "running");
    const commands = this.#listAwake().flatMap(
      (each) => this.#decide(round, each, runningOf(each.key)) ?? [],
    );
    await Promise.all(commands.map((command) => submit(command, { signal })));
  }

  async #pollNodes(signal: AbortSignal): Promise<PollRound["reports"]> {
    const { state, observations, fetchLoad, clock } = this.#options;
    const reports = new Map<NodeId, NodeLoadReport | undefined>();
    const poll = async (node: NodeId) => {
      const member = observations.get().members.get(node);
      const status = availabilityOf(member);
      if (member === undefined || status === undefined) return;
      if (status !== "ended")
        reports.set(node, await fetchLoad(node, { signal }).catch(() => undefined));
      else if (elapsedMs(member.sinceMs, clock.now()) < daemonDownGraceMs)
        reports.set(node, undefined);
    };
    await Promise.all(state.get().nodes.keys().map(poll));
    // A missing report falls back to the previous one: in a large cluster, some node is late in
    // every cooldown.
    const before = this.#lastReports;
    this.#lastReports = reports;
    return new Map([...reports].map(([node, reports]) => [node, reports ?? before.get(node)]));
  }

  #decide(
    round: PollRound,
    { key, service, autoscale }: AwakeService,
    tasks: readonly Task[],
  ): AutoscaleCommand | undefined {
    const sample = sampleService(round, service, tasks);
    const tracked = this.#tracked.get(key);
    const warnsAtMs = round.atMs + warnAfterMs;
    if (tracked === undefined) {
      const scaler = new Scaler(resolveScalingPolicy(autoscale, service.spec.template), sample);
      this.#tracked.set(key, { version: service.version, scaler, warnsAtMs });
      return undefined;
    }
    if (sample.missing === undefined) tracked.warnsAtMs = warnsAtMs;
    else if (round.atMs >= tracked.warnsAtMs) {
      tracked.warnsAtMs = Number.POSITIVE_INFINITY;
      this.#options.onMissing(key, sample.missing);
    }
    const decision = tracked.scaler.decide(sample);
    tracked.reason = decision.reason;
    if (decision.replicas === sample.replicas) return undefined;
    return {
      kind: "autoscale_service",
      service: key,
      basedOn: scalingVersion(service),
      ...decision,
      ...(decision.replicas === 0 && { ports: sample.ports }),
    };
  }
}
