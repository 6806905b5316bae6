// Detects OOM kills and CPU throttling of containers, from engine events and cgroup counters.

import type { Clock, TaskId } from "../../lib/index.ts";
import {
  type Cgroup,
  type KernelCounters,
  OomKillCounter,
  ThrottlingMeter,
} from "../../lib/stats/index.ts";
import { formatBytes, formatCpus } from "../../lib/units.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { ContainerHealth } from "../health/health.ts";
import type { TaskIncident } from "../incident.ts";
import { containerRunKey, pruneRunCounters, type RunCounters } from "../run-counters.ts";
import type { Container, ContainerRequest, OomEvent } from "../runtime/index.ts";
import { containerNameOf, formatContainerSubject } from "../task-record.ts";

const measureIntervalMs = 5_000;
/**
 * Time for all OOM events of one kill to arrive, and for the container to exit if it did not
 * survive.
 */
const settleMs = 1_000;
/** An exit is attributed to an OOM kill only within this time. */
const exitWindowMs = 5_000;
/**
 * How long to remember a run. An OOM event may arrive after its container was removed or restarted.
 */
const retentionMs = 10_000;
/** Only the last kills of a larger burst are reported. Their sequence numbers reveal the total. */
const maxReportedPerBurst = 100;
/** Far more than the starts that can happen between two listings. */
const maxStartsKept = 1_000;
/** Less throttling than this does not explain a failed health check. */
const minReportedThrottlingPercent = 10;

export type LimitMonitorOptions = {
  /** If absent, only the engine's information is used. */
  readonly counters?: KernelCounters | undefined;
  readonly templateOf: (container: OomEvent) => TaskTemplate | undefined;
  /** The number of OOM kills already reported, per container run. */
  readonly runCounters: RunCounters;
  readonly clock: Clock;
  readonly onIncident: (incident: TaskIncident) => void;
  /** Called when a throttling percentage changes. */
  readonly onChange: () => void;
};

/** One run of a container, from start to exit. Times are monotonic. */
type ContainerRun = {
  readonly container: OomEvent;
  readonly kills: OomKillCounter;
  readonly throttling: ThrottlingMeter;
  template: TaskTemplate | undefined;
  seenAtMs: number;
  group?: Cgroup | undefined;
  isSettling?: boolean;
  killedAtMs?: number;
  end?: {
    readonly exitCode: number;
    readonly atMs: number;
    /** The engine's wall-clock timestamp. */
    readonly finishedAtMs: number;
  };
};

/** Tracks the effects of resource limits on each container run. */
export class LimitMonitor implements Disposable {
  readonly #options: LimitMonitorOptions;
  readonly #runs = new Map<string, ContainerRun>();
  /** The host's OOM kill count before each task's last start, oldest first. */
  readonly #killsBefore = new Map<TaskId, number>();
  readonly #stopping = new AbortController();
  /** The running containers that have a limit, by id. No timer runs while this is empty. */
  #limited: ReadonlyMap<string, ContainerRun> = new Map();
  #isMeasuring = false;

  constructor(options: LimitMonitorOptions) {
    this.#options = options;
  }

  /** Processes a container listing and returns it with corrected `isOomKilled` flags. */
  watch(containers: readonly Container[]): readonly Container[] {
    const { runCounters, clock } = this.#options;
    const limited = new Map<string, ContainerRun>();
    const corrected = containers.map((container) => {
      const { id, state } = container;
      if (this.#isPreviousExit(container)) return container;
      const run = this.#trackRun(container);
      if (state.kind === "exited") return { ...container, state: this.#recordExit(run, state) };
      this.#findCgroup(run, container);
      if (run.group !== undefined && isLimited(run)) limited.set(id, run);
      return container;
    });
    this.#limited = limited;
    for (const [key, { seenAtMs }] of this.#runs) {
      if (clock.monotonic() - seenAtMs > retentionMs) this.#runs.delete(key);
    }
    pruneRunCounters(runCounters, containers);
    this.#scheduleMeasurement();
    return corrected;
  }

  beforeStart({ taskId, template }: Pick<ContainerRequest, "taskId" | "template">): void {
    const { counters } = this.#options;
    if (counters === undefined || template.limits.memoryBytes === undefined) return;
    this.#killsBefore.delete(taskId);
    this.#killsBefore.set(taskId, counters.oomKills());
    const [oldest = taskId] = this.#killsBefore.keys();
    if (this.#killsBefore.size > maxStartsKept) this.#killsBefore.delete(oldest);
  }

  handleOomEvent(container: OomEvent): void {
    const run = this.#trackRun(container);
    // With the OOM killer disabled, processes block instead of being killed.
    if (run.template?.engine?.oomKillDisable !== true) run.kills.recordEvent();
    this.#countKills(run);
  }

  throttledPercentOf(containerId: string): number {
    return this.#limited.get(containerId)?.throttling.percent ?? 0;
  }

  /** Appends the throttling to the message of a failing health check. */
  annotateHealth(
    containerId: string,
    health: ContainerHealth | undefined,
  ): ContainerHealth | undefined {
    const run = this.#limited.get(containerId);
    if (run === undefined || health === undefined || health.message === "") return health;
    // Measure now: an unhealthy container is stopped before the next measurement.
    if (health.health === "unhealthy") this.#measureThrottling(run);
    const { percent } = run.throttling;
    if (percent < minReportedThrottlingPercent) return health;
    return { ...health, message: `${health.message} ${formatThrottling(run.template, percent)}` };
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }

  #trackRun(container: OomEvent): ContainerRun {
    const { runCounters, templateOf, clock } = this.#options;
    const key = containerRunKey(container);
    const run = this.#runs.get(key) ?? {
      container,
      kills: new OomKillCounter(runCounters.get(key) ?? 0),
      throttling: new ThrottlingMeter(),
      template: undefined,
      seenAtMs: 0,
    };
    run.template ??= templateOf(container);
    run.seenAtMs = clock.monotonic();
    this.#runs.set(key, run);
    return run;
  }

  /**
   * Whether the exit belongs to the previous run. A container is renamed before its restart, while
   * it still shows that exit.
   */
  #isPreviousExit(container: Container): boolean {
    const { id, state } = container;
    if (state.kind !== "exited") return false;
    const current = this.#runs.get(containerRunKey(container));
    if (current?.end !== undefined) return false;
    const earlier = this.#runs
      .values()
      .find((each) => each.container.id === id && each.end?.finishedAtMs === state.finishedAtMs);
    if (earlier !== undefined) earlier.seenAtMs = this.#options.clock.monotonic();
    return earlier !== undefined;
  }

  #findCgroup(run: ContainerRun, { id, pid }: Container): void {
    if (pid === undefined || "group" in run) return;
    run.group = this.#options.counters?.findCgroup({ id, pid });
    this.#countKills(run);
    this.#measureThrottling(run);
  }

  #recordExit(
    run: ContainerRun,
    state: Extract<Container["state"], { readonly kind: "exited" }>,
  ): Container["state"] {
    const { exitCode, isOomKilled, finishedAtMs } = state;
    if (run.end === undefined) {
      run.end = { exitCode, finishedAtMs, atMs: this.#options.clock.monotonic() };
      // A restart creates a new cgroup at the same path.
      delete run.group;
      run.kills.raiseTo(
        Number(isOomKilled || (state.isKilledEarly === true && this.#hasKernelKilled(run))),
      );
      this.#reportKills(run);
    }
    const { killedAtMs, end } = run;
    const isCausedByKill =
      killedAtMs === undefined ? isOomKilled : end.atMs - killedAtMs < exitWindowMs;
    return { ...state, isOomKilled: isCausedByKill && exitCode !== 0 };
  }

  /**
   * Whether the host had any OOM kill since the container started. An immediate kill leaves no
   * other trace.
   */
  #hasKernelKilled({ container }: ContainerRun): boolean {
    const before = this.#killsBefore.get(container.taskId);
    return before !== undefined && this.#options.counters?.oomKills() !== before;
  }

  #countKills(run: ContainerRun): void {
    run.kills.raiseTo(run.group?.oomKills());
    if (!run.kills.hasPending || run.isSettling) return;
    run.isSettling = true;
    const settle = () => {
      run.isSettling = false;
      this.#reportKills(run);
    };
    this.#after(settleMs, () => {
      // A missing cgroup may mean that it has exited, which a busy engine is slow to report.
      const isUnclear = run.end === undefined && run.group?.oomKills() === undefined;
      if (isUnclear) this.#after(exitWindowMs, settle);
      else settle();
    });
  }

  #reportKills(run: ContainerRun): void {
    const { runCounters, clock, onIncident } = this.#options;
    const { container, template, kills, group, end } = run;
    const newKills = kills.settle(group?.oomKills(), { hasEnded: end !== undefined });
    if (newKills === 0) return;
    run.killedAtMs = clock.monotonic();
    const { reported } = kills;
    for (
      let number = reported - Math.min(newKills, maxReportedPerBurst) + 1;
      number <= reported;
      number += 1
    ) {
      const exitCode = number === reported && end?.exitCode !== 0 ? end?.exitCode : undefined;
      const message = formatOomKill({
        container: containerNameOf(container),
        template,
        number,
        exitCode,
      });
      onIncident({ taskId: container.taskId, reason: "OOMKilled", message });
    }
    runCounters.set(containerRunKey(container), reported);
  }

  #scheduleMeasurement(): void {
    if (this.#isMeasuring || this.#limited.size === 0) return;
    this.#isMeasuring = true;
    this.#after(measureIntervalMs, () => {
      let hasChanged = false;
      for (const run of this.#limited.values()) {
        const before = run.throttling.percent;
        this.#countKills(run);
        this.#measureThrottling(run);
        hasChanged ||= run.throttling.percent !== before;
      }
      this.#isMeasuring = false;
      this.#scheduleMeasurement();
      if (hasChanged) this.#options.onChange();
    });
  }

  #measureThrottling(run: ContainerRun): void {
    const throttledMs = hasCpuLimit(run) ? run.group?.throttledMs() : undefined;
    if (throttledMs !== undefined)
      run.throttling.add({ atMs: this.#options.clock.monotonic(), throttledMs });
  }

  #after(ms: number, work: () => void): void {
    const options = { slackMs: ms / 10, signal: this.#stopping.signal };
    this.#options.clock.sleep(ms, options).then(work, () => undefined);
  }
}

function hasCpuLimit({ template }: ContainerRun): boolean {
  return (template?.limits.cpuMillis ?? template?.engine?.cpuQuotaMicros ?? 0) > 0;
}

function isLimited(run: ContainerRun): boolean {
  return hasCpuLimit(run) || run.template?.limits.memoryBytes !== undefined;
}

/**
 * `number` counts kills since the container started. `exitCode` is set if this kill terminated it.
 */
function formatOomKill(kill: {
  readonly container: string;
  readonly template: TaskTemplate | undefined;
  readonly number: number;
  readonly exitCode: number | undefined;
}): string {
  const { container, template, number, exitCode } = kill;
  const summary =
    exitCode === undefined
      ? `${formatContainerSubject(container)} ran out of memory and lost a process (OOM kill ${number} since it started).`
      : `${formatContainerSubject(container)} ran out of memory and was killed (exit code ${exitCode}).`;
  if (template === undefined) return summary;
  const { memoryBytes } = template.limits;
  const key = template.lifecycle === undefined ? "deploy.resources" : "resources";
  if (memoryBytes === undefined)
    return `${summary} It has no memory limit, so its node ran out. Set ${key} for the services on that node.`;
  return `${summary} Its limit is ${formatBytes(memoryBytes)}; to raise it, set ${key}.limits.memory.`;
}

function formatThrottling(template: TaskTemplate | undefined, percent: number): string {
  const cpuMillis = template?.limits.cpuMillis;
  const limit = cpuMillis === undefined ? "cpu_quota" : `limit of ${formatCpus(cpuMillis)}`;
  return `It was throttled ${percent} % of the time by its ${limit}: raise the limit or the health check timeout.`;
}
