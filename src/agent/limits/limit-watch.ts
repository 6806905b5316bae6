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
/** By then all alarms of one kill have come, and it shows whether the container has survived. */
const settleMs = 1_000;
/** A container that ends later than this after a kill did not end of it. */
const dyingMs = 5_000;
/** An alarm may come when its container is gone, or started again. */
const rememberMs = 10_000;
/** Of more kills at once the last ones are told, whose numbers say the rest. */
const maxToldAtOnce = 100;
/** Far more than can have started since the last look. */
const maxStartsKept = 1_000;
/** Less throttling than this explains no failed check. */
const tellingPercent = 10;

export type LimitWatchOptions = {
  /** Absent: only what the engine says is known. */
  readonly counters?: KernelCounters | undefined;
  readonly templateOf: (container: MemoryAlarm) => TaskTemplate | undefined;
  /** How many kills of a container have been told. */
  readonly notes: Notes;
  readonly clock: Clock;
  readonly onIncident: (incident: Incident) => void;
  /** A share of throttled time has changed. */
  readonly onChange: () => void;
};

/** One container from a start to its end. Times are monotonic. */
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
    /** As the engine says it. */
    readonly finishedAtMs: number;
  };
};

/** Finds out what their limits do to containers: kills for memory, and time without a CPU. */
export class LimitWatch implements Disposable {
  readonly #options: LimitWatchOptions;
  readonly #lives = new Map<string, Life>();
  /** The kills of the whole machine before the last start of a task; the oldest first. */
  readonly #killsBefore = new Map<TaskId, number>();
  readonly #stopping = new AbortController();
  /** Those that run under a limit, by the container's id. Without any, no timer runs. */
  #limited: ReadonlyMap<string, Life> = new Map();
  #isMeasuring = false;

  constructor(options: LimitWatchOptions) {
    this.#options = options;
  }

  /** Takes in what the engine has listed, and gives it back with the truth about `isOomKilled`. */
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
    // Its processes are made to wait, not killed.
    if (life.template?.engine?.oomKillDisable !== true) life.kills.alarm();
    this.#countKills(life);
  }

  throttledPercentOf(containerId: string): number {
    return this.#limited.get(containerId)?.throttling.percent ?? 0;
  }

  /** The same health; where its check fails while it is throttled, the message says so. */
  explain(containerId: string, health: ContainerHealth | undefined): ContainerHealth | undefined {
    const life = this.#limited.get(containerId);
    if (life === undefined || health === undefined || health.message === "") return health;
    // It is stopped before the next measurement.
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

  /** A container gets its next name before it is started again, and still shows how it ended. */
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
      // Its next start makes a new group in the same place.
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

  /** Anything at all since its start: of one that died at once, no other trace is left. */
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
      // Without its group it may have ended, and a busy engine takes its time to say how.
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
