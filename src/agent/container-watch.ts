// Collects what a container listing lacks: health, hook progress, resource limits, ports and last
// output.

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
  /** Called on a change that may require an action. */
  readonly onHealth: () => void;
  /** Called on a change that only affects the reported status. */
  readonly onDetail: () => void;
};

/** Owns the individual monitors and combines their results. */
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

  /**
   * Reads the containers' last output and listening ports. Returns them with corrected OOM flags.
   */
  async examine(listed: readonly Container[], signal: AbortSignal): Promise<readonly Container[]> {
    const containers = this.limits.watch(listed);
    await this.lastOutput.read(containers, signal);
    await this.networks.watch(containers);
    return containers;
  }

  /** Runs the containers' `post_start` hooks, and then their health checks. */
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
