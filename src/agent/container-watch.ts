import type { AgentOptions } from "./agent.ts";
import { expectationOf } from "./expectation.ts";
import type { ContainerHealth } from "./health/health.ts";
import { HealthMonitor } from "./health/health-monitor.ts";
import { LastOutput } from "./last-output.ts";
import { LimitWatch } from "./limits/limit-watch.ts";
import { NetworkWatch } from "./network/network-watch.ts";
import type { OwnTasks } from "./own-tasks.ts";
import type { Container } from "./runtime/index.ts";
import { StartHooks } from "./start-hooks.ts";

type Listener = {
  /** Something has changed that may call for an action. */
  readonly onHealth: () => void;
  /** Something has changed that is only reported. */
  readonly onDetail: () => void;
};

/** Finds out what the engine's list does not say of this node's containers. */
export class ContainerWatch implements AsyncDisposable {
  readonly #own: OwnTasks;
  readonly #health: HealthMonitor;
  readonly #hooks: StartHooks;
  readonly limits: LimitWatch;
  readonly networks: NetworkWatch;
  readonly lastOutput: LastOutput;

  constructor(options: AgentOptions, own: OwnTasks, { onHealth, onDetail }: Listener) {
    const { runtime, probes, clock } = options;
    this.#own = own;
    this.networks = new NetworkWatch({
      lookAtSockets: options.lookAtSockets,
      expectationOf: (each) =>
        expectationOf(each, options.state.get(), options.observations?.get()),
      clock,
      onChange: onDetail,
    });
    const beforeServing = this.networks.refresh.bind(this.networks);
    this.#health = new HealthMonitor({ runtime, probes, clock, beforeServing, onChange: onHealth });
    this.lastOutput = new LastOutput({ runtime, clock });
    const { notes = { hooks: new Map(), kills: new Map() }, onIncident = () => undefined } =
      options;
    this.#hooks = new StartHooks({ runtime, clock, notes: notes.hooks, onChange: onHealth });
    this.limits = new LimitWatch({
      counters: options.counters,
      templateOf: (container) => this.#own.templateOfContainer(container),
      notes: notes.kills,
      clock,
      onIncident,
      onChange: onDetail,
    });
  }

  /** Learns how they ended and where they listen; gives them back with the truth about their kills. */
  async examine(listed: readonly Container[], signal: AbortSignal): Promise<readonly Container[]> {
    const containers = this.limits.watch(listed);
    await this.lastOutput.read(containers, signal);
    await this.networks.watch(containers);
    return containers;
  }

  /** Runs the start hooks of these containers and, after those, their health checks. */
  check(containers: readonly Container[]): void {
    this.#hooks.watch(containers, (each) => this.#own.templateOfContainer(each)?.postStart);
    this.#health.watch(
      this.#own
        .healthTargets(containers)
        .filter(({ containerId }) => !this.#hooks.healthOf(containerId)),
    );
  }

  healthOf(id: string): ContainerHealth | undefined {
    return this.#hooks.healthOf(id) ?? this.limits.explain(id, this.#health.of(id));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#hooks[Symbol.dispose]();
    this.limits[Symbol.dispose]();
    await this.#health[Symbol.asyncDispose]();
    await this.networks[Symbol.asyncDispose]();
  }
}
