// Forwards queries for external names to upstream DNS servers, with staggered failover.

import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { longestTimerMs } from "../../../../lib/io/system.ts";
import { exchange, isAnswer } from "./dns-exchange.ts";
import type { Message } from "./dns-message.ts";

export type UpstreamSettings = {
  /** Identifies this resolver's own address, which is skipped to avoid a loop. */
  readonly isOwn: (address: string) => boolean;
  readonly resolvConf: string;
  readonly upstreamPort: number;
  /** How long to wait for a server before also querying the next. */
  readonly patienceMs: number;
  /** The total for all servers. */
  readonly timeoutMs: number;
};

/** The same limit as in libc. */
const serversMax = 3;
const rememberedMax = 64;
/** Head start of a server that timed out before. A nearby one that lost one query still wins. */
const shortPatienceMs = 20;

/** Queries the servers in order, since the first may know names that the others do not. */
export class Upstreams implements Disposable {
  readonly #settings: UpstreamSettings;
  readonly #silent = new Set<string>();
  /** Servers with a query left running after another one answered, to detect their recovery. */
  readonly #probed = new Set<string>();
  readonly #open = new Set<AbortController>();
  #isDisposed = false;

  constructor(settings: UpstreamSettings) {
    this.#settings = settings;
  }

  /** Returns undefined if no server answers in time. */
  async ask(query: Message, servers: readonly string[] | undefined): Promise<Message | undefined> {
    const { isOwn, resolvConf, patienceMs, timeoutMs } = this.#settings;
    const usable = (servers ?? serversIn(resolvConf)).filter((host) => isIP(host) && !isOwn(host));
    const deadline = performance.now() + timeoutMs;
    const first = Promise.withResolvers<Message>();
    const waiting = new Map<string, Attempt>();
    try {
      for (const host of [...new Set(usable)].slice(0, serversMax)) {
        if (this.#isDisposed) return undefined;
        const attempt = this.#attempt(query, host, deadline, first.resolve);
        waiting.set(host, attempt);
        const ended = attempt.ended.then(() => void waiting.delete(host));
        const leadMs = this.#silent.has(host) ? shortPatienceMs : patienceMs;
        const answer = await within(leadMs, Promise.race([first.promise, ended]));
        if (answer !== undefined) return answer;
        if (waiting.has(host)) this.#noteSilence(host);
      }
      const all = Promise.all(waiting.values().map(({ ended }) => ended));
      return await Promise.race([first.promise, all.then(() => undefined)]);
    } finally {
      for (const [host, attempt] of waiting) this.#leave(host, attempt);
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const stop of this.#open) stop.abort();
  }

  #attempt(
    query: Message,
    host: string,
    deadline: number,
    take: (answer: Message) => void,
  ): Attempt {
    const { upstreamPort: port, patienceMs } = this.#settings;
    const stop = new AbortController();
    const leftMs = Math.max(1, deadline - performance.now());
    const timer = setTimeout(() => stop.abort(), Math.min(leftMs, longestTimerMs));
    this.#open.add(stop);
    const ended = exchange(query, { host, port, patienceMs, signal: stop.signal }).then((reply) => {
      clearTimeout(timer);
      this.#open.delete(stop);
      if (reply === undefined) return;
      this.#silent.delete(host);
      if (isAnswer(reply)) take(reply);
    });
    return { stop, ended };
  }

  #noteSilence(host: string): void {
    if (this.#silent.size >= rememberedMax) this.#silent.clear();
    this.#silent.add(host);
  }

  #leave(host: string, { stop, ended }: Attempt): void {
    if (this.#probed.has(host)) {
      stop.abort();
      return;
    }
    this.#probed.add(host);
    void ended.then(() => this.#probed.delete(host));
  }
}

type Attempt = { readonly stop: AbortController; readonly ended: Promise<void> };

function within<T>(ms: number, promise: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), Math.min(ms, longestTimerMs));
  return Promise.race([promise, late.promise]).finally(() => clearTimeout(timer));
}

/** Reads the file for each query, as musl does. That is cheaper than the socket and never stale. */
function serversIn(resolvConf: string): readonly string[] {
  const listed = textOf(resolvConf).match(/(?<=^nameserver[ \t]+)[^\s#;]+/gm);
  // Without entries, resolv.conf(5) defaults to the local host.
  return listed ?? ["127.0.0.1"];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
