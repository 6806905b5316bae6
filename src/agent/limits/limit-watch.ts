// Detects OOM kills and CPU throttling of containers, from engine events and cgroup counters.

import type { Clock, TaskId } from "../../lib/index.ts";
import {
  type ControlGroup,
  type KernelCounters,
  KillCount,
  Throttling,
} from "../../lib/stats/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import type { ContainerHealth } from "../health/health.ts";
import type { Incident } from "../incident.ts";
import { keepNotesOf, lifeOf, type Notes } from "../notes.ts";
import type { Container, ContainerRequest, MemoryAlarm } from "../runtime/index.ts";
import { containerNameOf } from "../task-record.ts";
import { killText, throttlingText } from "./limit-texts.ts";

const measureEveryMs = 5_000;
/**
 * Time for all OOM events of one kill to arrive, and for the container to exit if it did not
 * survive.
 */
const settleMs = 1_000;
/** An exit is attributed to an OOM kill only within this time. */
const dyingMs = 5_000;
/**
 * How long to remember a run. An OOM event may arrive after its container was removed or restarted.
 */
const rememberMs = 10_000;
/** Only the last kills of a larger burst are reported. Their sequence numbers reveal the total. */
const maxToldAtOnce = 100;
/** Far more than the starts that can happen between two listings. */
const maxStartsKept = 1_000;
/** Less throttling than this does not explain a failed health check. */
const tellingPercent = 10;

export type LimitWatchOptions = {
  /** If absent, only the engine's information is used. */
  readonly counters?: KernelCounters | undefined;
  readonly templateOf: (container: MemoryAlarm) => TaskTemplate | undefined;
  /** The number of OOM kills already reported, per container run. */
  readonly notes: Notes;
  readonly clock: Clock;
  readonly onIncident: (incident: Incident) => void;
  /** Called when a throttling percentage changes. */
  readonly onChange: () => void;
};

/** One run of a container, from start to exit. Times are monotonic. */
type Life = {
  readonly container: MemoryAlarm;
  readonly kills: KillCount;
  readonly throttling: Throttling;
  template: TaskTemplate | undefined;
  seenAtMs: number;
  group?: ControlGroup | undefined;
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
export class LimitWatch implements Disposable {
  readonly #options: LimitWatchOptions;
  readonly #lives = new Map<string, Life>();
  /** The host's OOM kill count before each task's last start, oldest first. */
  readonly #killsBefore = new Map<TaskId, number>();
  readonly #stopping = new AbortController();
  /** The running containers that have a limit, by id. No timer runs while this is empty. */
  #limited: ReadonlyMap<string, Life> = new Map();
  #isMeasuring = false;

  constructor(options: LimitWatchOptions) {
    this.#options = options;
  }

  /** Processes a container listing and returns it with corrected `isOomKilled` flags. */
  watch(containers: readonly Container[]): readonly Container[] {
    const { notes, clock } = this.#options;
    const limited = new Map<string, Life>();
    const judged = containers.map((container) => {
      const { id, state } = container;
      if (this.#isEarlierEnd(container)) return container;
      const life = this.#lifeOf(container);
      if (state.kind === "exited") return { ...container, state: this.#ended(life, state) };
      this.#findGroup(life, container);
      if (life.group !== undefined && isLimited(life)) limited.set(id, life);
      return container;
    });
    this.#limited = limited;
    for (const [key, { seenAtMs }] of this.#lives) {
      if (clock.monotonic() - seenAtMs > rememberMs) this.#lives.delete(key);
    }
    keepNotesOf(notes, containers);
    this.#measureSoon();
    return judged;
  }

  beforeStart({ taskId, template }: Pick<ContainerRequest, "taskId" | "template">): void {
    const { counters } = this.#options;
    if (counters === undefined || template.limits.memoryBytes === undefined) return;
    this.#killsBefore.delete(taskId);
    this.#killsBefore.set(taskId, counters.oomKills());
    const [oldest = taskId] = this.#killsBefore.keys();
    if (this.#killsBefore.size > maxStartsKept) this.#killsBefore.delete(oldest);
  }

  alarm(container: MemoryAlarm): void {
    const life = this.#lifeOf(container);
    // With the OOM killer disabled, processes block instead of being killed.
    if (life.template?.engine?.oomKillDisable !== true) life.kills.alarm();
    this.#countKills(life);
  }

  throttledPercentOf(containerId: string): number {
    return this.#limited.get(containerId)?.throttling.percent ?? 0;
  }

  /** Appends the throttling to the message of a failing health check. */
  explain(containerId: string, health: ContainerHealth | undefined): ContainerHealth | undefined {
    const life = this.#limited.get(containerId);
    if (life === undefined || health === undefined || health.message === "") return health;
    // Measure now: an unhealthy container is stopped before the next measurement.
    if (health.health === "unhealthy") this.#measureThrottling(life);
    const { percent } = life.throttling;
    if (percent < tellingPercent) return health;
    return { ...health, message: `${health.message} ${throttlingText(life.template, percent)}` };
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }

  #lifeOf(container: MemoryAlarm): Life {
    const { notes, templateOf, clock } = this.#options;
    const key = lifeOf(container);
    const life = this.#lives.get(key) ?? {
      container,
      kills: new KillCount(notes.get(key) ?? 0),
      throttling: new Throttling(),
      template: undefined,
      seenAtMs: 0,
    };
    life.template ??= templateOf(container);
    life.seenAtMs = clock.monotonic();
    this.#lives.set(key, life);
    return life;
  }

  /**
   * Whether the exit belongs to the previous run. A container is renamed before its restart, while
   * it still shows that exit.
   */
  #isEarlierEnd(container: Container): boolean {
    const { id, state } = container;
    if (state.kind !== "exited") return false;
    const own = this.#lives.get(lifeOf(container));
    if (own?.end !== undefined) return false;
    const earlier = this.#lives
      .values()
      .find((each) => each.container.id === id && each.end?.finishedAtMs === state.finishedAtMs);
    if (earlier !== undefined) earlier.seenAtMs = this.#options.clock.monotonic();
    return earlier !== undefined;
  }

  #findGroup(life: Life, { id, pid }: Container): void {
    if (pid === undefined || "group" in life) return;
    life.group = this.#options.counters?.groupOf({ id, pid });
    this.#countKills(life);
    this.#measureThrottling(life);
  }

  #ended(
    life: Life,
    state: Extract<Container["state"], { readonly kind: "exited" }>,
  ): Container["state"] {
    const { exitCode, isOomKilled, finishedAtMs } = state;
    if (life.end === undefined) {
      life.end = { exitCode, finishedAtMs, atMs: this.#options.clock.monotonic() };
      // A restart creates a new cgroup at the same path.
      delete life.group;
      life.kills.atLeast(
        Number(isOomKilled || (state.isKilledUnwatched === true && this.#hasKernelKilled(life))),
      );
      this.#settle(life);
    }
    const { killedAtMs, end } = life;
    const isOfKill = killedAtMs === undefined ? isOomKilled : end.atMs - killedAtMs < dyingMs;
    return { ...state, isOomKilled: isOfKill && exitCode !== 0 };
  }

  /**
   * Whether the host had any OOM kill since the container started. An immediate kill leaves no
   * other trace.
   */
  #hasKernelKilled({ container }: Life): boolean {
    const before = this.#killsBefore.get(container.taskId);
    return before !== undefined && this.#options.counters?.oomKills() !== before;
  }

  #countKills(life: Life): void {
    life.kills.atLeast(life.group?.oomKills());
    if (!life.kills.isOpen || life.isSettling) return;
    life.isSettling = true;
    const settle = () => {
      life.isSettling = false;
      this.#settle(life);
    };
    this.#after(settleMs, () => {
      // A missing cgroup may mean that it has exited, which a busy engine is slow to report.
      const isUnclear = life.end === undefined && life.group?.oomKills() === undefined;
      if (isUnclear) this.#after(dyingMs, settle);
      else settle();
    });
  }

  #settle(life: Life): void {
    const { notes, clock, onIncident } = this.#options;
    const { container, template, kills, group, end } = life;
    const fresh = kills.settle(group?.oomKills(), { hasEnded: end !== undefined });
    if (fresh === 0) return;
    life.killedAtMs = clock.monotonic();
    const { told } = kills;
    for (let number = told - Math.min(fresh, maxToldAtOnce) + 1; number <= told; number += 1) {
      const exitCode = number === told && end?.exitCode !== 0 ? end?.exitCode : undefined;
      const message = killText({
        container: containerNameOf(container),
        template,
        number,
        exitCode,
      });
      onIncident({ taskId: container.taskId, reason: "OOMKilled", message });
    }
    notes.set(lifeOf(container), told);
  }

  #measureSoon(): void {
    if (this.#isMeasuring || this.#limited.size === 0) return;
    this.#isMeasuring = true;
    this.#after(measureEveryMs, () => {
      let hasChanged = false;
      for (const life of this.#limited.values()) {
        const before = life.throttling.percent;
        this.#countKills(life);
        this.#measureThrottling(life);
        hasChanged ||= life.throttling.percent !== before;
      }
      this.#isMeasuring = false;
      this.#measureSoon();
      if (hasChanged) this.#options.onChange();
    });
  }

  #measureThrottling(life: Life): void {
    const throttledMs = hasCpuLimit(life) ? life.group?.throttledMs() : undefined;
    if (throttledMs !== undefined)
      life.throttling.add({ atMs: this.#options.clock.monotonic(), throttledMs });
  }

  #after(ms: number, work: () => void): void {
    const how = { slackMs: ms / 10, signal: this.#stopping.signal };
    this.#options.clock.sleep(ms, how).then(work, () => undefined);
  }
}

function hasCpuLimit({ template }: Life): boolean {
  return (template?.limits.cpuMillis ?? template?.engine?.cpuQuotaMicros ?? 0) > 0;
}

function isLimited(life: Life): boolean {
  return hasCpuLimit(life) || life.template?.limits.memoryBytes !== undefined;
}
