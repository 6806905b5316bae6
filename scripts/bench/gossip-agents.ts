import { setTimeout as sleep } from "node:timers/promises";
import { UnableToRun } from "./errors.ts";

const pollMs = 20;

/** A gossip cluster of one implementation, Skein or serf, as the `gossip` benchmark drives it. */
export interface Agents extends AsyncDisposable {
  readonly name: string;
  readonly names: readonly string[];
  readonly views: AgentViews;
  /** The pids of the running agents. */
  pids(): readonly number[];
  pidOf(agent: string): number;
  start(agent: string): Promise<void>;
  /** Broadcasts a 400-byte message that starts with the key. */
  broadcast(from: string, key: string): void;
}

/** The member statuses and messages that each agent reported, with their arrival times. */
export class AgentViews {
  readonly #statuses = new Map<string, { readonly status: string; readonly atMs: number }>();
  readonly #received = new Map<string, Map<string, number>>();
  /** The number of times that any agent was marked failed. */
  failures = 0;

  status(on: string, of: string, status: string): void {
    const known = this.#statuses.get(`${on} ${of}`);
    if (known?.status === status) return;
    if (status === "failed") this.failures += 1;
    this.#statuses.set(`${on} ${of}`, { status, atMs: performance.now() });
  }

  recordMessage(on: string, key: string): void {
    const receivers = this.#received.get(key) ?? new Map<string, number>();
    this.#received.set(key, receivers);
    if (!receivers.has(on)) receivers.set(on, performance.now());
  }

  /** Clears the view of an agent that restarts. */
  forget(on: string): void {
    for (const key of this.#statuses.keys()) {
      if (key.startsWith(`${on} `)) this.#statuses.delete(key);
    }
  }

  /** Waits until all observers report the status, and returns the time of the last report. */
  async whenAll(
    on: readonly string[],
    { of, status, withinMs, signal }: ExpectedStatus,
  ): Promise<number> {
    return await until(withinMs, signal, () => {
      const times: number[] = [];
      for (const each of on) {
        for (const subject of of) {
          const view = this.#statuses.get(`${each} ${subject}`);
          if (each === subject) continue;
          if (view?.status !== status) return `${each} sees ${subject} as ${view?.status}`;
          times.push(view.atMs);
        }
      }
      return Math.max(...times);
    });
  }

  async whenReceived(
    on: readonly string[],
    { key, withinMs, signal }: { key: string; withinMs: number; signal: AbortSignal },
  ): Promise<number> {
    return await until(withinMs, signal, () => {
      const times = on.map((each) => this.#received.get(key)?.get(each));
      const missing = times.indexOf(undefined);
      if (missing >= 0) return `${on[missing]} has not received ${key}`;
      return Math.max(...times.filter((time) => time !== undefined));
    });
  }
}

type ExpectedStatus = {
  readonly of: readonly string[];
  readonly status: "alive" | "failed";
  readonly withinMs: number;
  readonly signal: AbortSignal;
};

/** Polls until `check` returns a time. A string describes what is still missing. */
async function until(
  withinMs: number,
  signal: AbortSignal,
  check: () => number | string,
): Promise<number> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    const found = check();
    if (typeof found === "number") return found;
    if (performance.now() > deadline) throw new UnableToRun(`After ${withinMs} ms ${found}.`);
    await sleep(pollMs, undefined, { signal });
  }
}
