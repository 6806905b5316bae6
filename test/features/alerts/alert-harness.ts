import {
  type ActiveAlert,
  AlertEvaluator,
  type AlertInputs,
  toLeaderInputs,
} from "../../../src/features/alerts/index.ts";
import { planRecords } from "../../../src/features/alerts/records.ts";
import { type NodeId, nodeId } from "../../../src/lib/index.ts";
import type { LogStatus, NodeReport, Observations } from "../../../src/model/state/index.ts";
import { computeOnsets } from "../../../src/model/state/index.ts";
import { withFailureCode } from "../../model/reasons/coded-status.ts";
import type { FakeCluster } from "../../scheduler/fake-cluster.ts";

export const leaderStatus: LogStatus = {
  leader: nodeId("n1"),
  term: 1,
  commitIndex: 1,
  appliedIndex: 1,
  voters: ["n1", "n2", "n3"].map(nodeId),
  learners: [],
  hasQuorum: true,
};

/** Evaluates alerts over the scheduler's cluster model, adding onsets to its reports. */
export class AlertHarness {
  /** Extra report fields, by node. */
  readonly reportOverrides = new Map<string, Partial<NodeReport>>();
  inputOverrides: Partial<AlertInputs> = {};
  readonly #world: FakeCluster;
  readonly #evaluator = new AlertEvaluator();
  #recorder = new AlertEvaluator();
  readonly #reports = new Map<NodeId, NodeReport>();

  constructor(world: FakeCluster) {
    this.#world = world;
  }

  get inputs(): AlertInputs {
    return {
      self: nodeId("n1"),
      state: this.#world.state,
      observations: this.#observations(),
      log: leaderStatus,
      nowMs: this.#world.now,
      startedAtMs: 0,
      leaderlessSinceMs: undefined,
      warnings: [],
      queuedChanges: [],
      findPastFailure: () => undefined,
      ...this.inputOverrides,
    };
  }

  alerts(): readonly ActiveAlert[] {
    return this.#evaluator.evaluate(this.inputs).alerts;
  }

  /** Returns the cause, remedy and commands of each alert. */
  texts(): readonly (readonly string[])[] {
    return this.alerts().map(({ cause, remedy, actions }) => [
      cause,
      remedy,
      ...actions.map(({ command }) => command),
    ]);
  }

  /** Advances the model, and returns each distinct set of alert ids in order. */
  run(ms: number): readonly string[] {
    const shown: string[] = [];
    const ids = () => this.alerts().map(({ id }) => id);
    this.#world.run(ms, () => shown.push(ids().join()));
    return shown.filter((each, i) => each !== shown[i - 1]);
  }

  /** What a node answers that has never been asked before. */
  query(): readonly ActiveAlert[] {
    return new AlertEvaluator().evaluate(this.inputs).alerts;
  }

  /** Advances the model while the leader records. Returns each distinct set of queried reasons. */
  record(seconds: number, eachSecond: () => void = () => undefined): readonly string[] {
    const world = this.#world;
    const shown: string[] = [];
    for (let second = 0; second < seconds; second += 1) {
      world.run(1_000, undefined, 1_000);
      eachSecond();
      const inputs = toLeaderInputs(this.inputs, world.now);
      const findings = this.#recorder.evaluate(inputs, { isPeriodic: true });
      const command = planRecords(world.state, findings, world.now);
      if (command !== undefined) world.submit(command);
      const reasons = this.query()
        .map(({ reason }) => reason)
        .join();
      if (reasons !== shown.at(-1)) shown.push(reasons);
    }
    return shown;
  }

  /** Discards what daemons hold in memory: onsets, the failures of tasks, and the leader's timers. */
  restartDaemons(): void {
    const world = this.#world;
    world.now += 1;
    this.#recorder = new AlertEvaluator();
    this.#reports.clear();
    world.changeLeader();
    for (const id of world.state.nodes.keys()) world.setMember(id, "alive");
    for (const id of world.state.tasks.keys()) world.setStatus(id, { message: "" });
  }

  #observations(): Observations {
    const { state, now: nowMs, observations, lastPlan } = this.#world;
    const pending = [...lastPlan.explanations.keys()].map((service) => ({ service, reasons: [] }));
    for (const [id, plain] of observations.reports) {
      // The model reports messages without codes, like a 0.2 node.
      const coded = {
        tasks: plain.tasks.map(withFailureCode),
        images: plain.images?.map(withFailureCode) ?? [],
      };
      const report = {
        ...plain,
        ...coded,
        ...(id === "n1" && { pending }),
        ...this.reportOverrides.get(id),
      };
      const isDraining = state.nodes.get(id)?.eligibility === "drain";
      const onsets = computeOnsets(report, this.#reports.get(id), { nowMs, isDraining });
      this.#reports.set(id, { ...report, onsets });
    }
    return { members: observations.members, reports: new Map(this.#reports) };
  }
}
