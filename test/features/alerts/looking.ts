import { type Circumstances, type Concern, Lookout } from "../../../src/features/alerts/index.ts";
import { type NodeId, nodeId } from "../../../src/lib/index.ts";
import { upgradeStatus } from "../../../src/model/reasons/legacy/failures.ts";
import type { LogStatus, NodeReport, Observations } from "../../../src/model/state/index.ts";
import { onsetsOf } from "../../../src/model/state/index.ts";
import type { World } from "../../scheduler/world.ts";

export const leading: LogStatus = {
  leader: nodeId("n1"),
  term: 1,
  commitIndex: 1,
  appliedIndex: 1,
  voters: ["n1", "n2", "n3"].map(nodeId),
  learners: [],
  hasQuorum: true,
};

/** A machine that looks at the scheduler's model of a cluster, whose reports get their onsets. */
export class Looking {
  /** More that machines say of themselves. */
  readonly said = new Map<string, Partial<NodeReport>>();
  own: Partial<Circumstances> = {};
  readonly #world: World;
  readonly #lookout = new Lookout();
  readonly #reports = new Map<NodeId, NodeReport>();

  constructor(world: World) {
    this.#world = world;
  }

  get circumstances(): Circumstances {
    return {
      self: nodeId("n1"),
      state: this.#world.state,
      observations: this.#observations(),
      log: leading,
      nowMs: this.#world.now,
      startedAtMs: 0,
      leaderlessSinceMs: undefined,
      warnings: [],
      intents: [],
      recall: () => undefined,
      ...this.own,
    };
  }

  concerns(): readonly Concern[] {
    return this.#lookout.look(this.circumstances).concerns;
  }

  /** Of each: cause, remedy and commands. */
  words(): readonly (readonly string[])[] {
    return this.concerns().map(({ cause, remedy, actions }) => [
      cause,
      remedy,
      ...actions.map(({ command }) => command),
    ]);
  }

  /** Lets the world run, and returns the ids that were shown at each step. */
  run(ms: number): readonly string[] {
    const shown: string[] = [];
    const ids = () => this.concerns().map(({ id }) => id);
    this.#world.run(ms, () => shown.push(ids().join()));
    return shown.filter((each, i) => each !== shown[i - 1]);
  }

  #observations(): Observations {
    const { state, now: nowMs, observations, lastPlan } = this.#world;
    const pending = [...lastPlan.explanations.keys()].map((service) => ({ service, reasons: [] }));
    for (const [id, plain] of observations.reports) {
      // The model reports sentences only, like a node of 0.2.
      const coded = {
        tasks: plain.tasks.map(upgradeStatus),
        images: plain.images?.map(upgradeStatus) ?? [],
      };
      const report = { ...plain, ...coded, ...(id === "n1" && { pending }), ...this.said.get(id) };
      const isDraining = state.nodes.get(id)?.eligibility === "drain";
      const onsets = onsetsOf(report, this.#reports.get(id), { nowMs, isDraining });
      this.#reports.set(id, { ...report, onsets });
    }
    return { members: observations.members, reports: new Map(this.#reports) };
  }
}
