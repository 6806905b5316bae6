// Forwards queries for external names to upstream DNS servers, with staggered failover.

import { isIP } from "node:net";
import { tryReadFile } from "../../../../lib/io/read-file.ts";
import { longestTimerMs } from "../../../../lib/io/system.ts";
import { isAnswer, queryDnsServer } from "./dns-exchange.ts";
import type { DnsMessage } from "./dns-message.ts";

export type UpstreamSettings = {
  /** Identifies this resolver's own address, which is skipped to avoid a loop. */
  readonly isOwn: (address: string) => boolean;
  readonly resolvConf: string;
  readonly upstreamPort: number;
  /** How long to wait for a server before also querying the next. */
  readonly retryMs: number;
  /** The total for all servers. */
  readonly timeoutMs: number;
};

/** The same limit as in libc. */
const serversMax = 3;
const unresponsiveMax = 64;
/** Head start of a server that timed out before. A nearby one that lost one query still wins. */
const shortHeadStartMs = 20;

/** Queries the servers in order, since the first may know names that the others do not. */
export class DnsUpstreams implements Disposable {
  readonly #settings: UpstreamSettings;
  readonly #unresponsive = new Set<string>();
  /** Servers with a query left running after another one answered, to detect their recovery. */
  readonly #probed = new Set<string>();
  readonly #open = new Set<AbortController>();
  #isDisposed = false;

  constructor(settings: UpstreamSettings) {
    this.#settings = settings;
  }

  /** Returns undefined if no server answers in time. */
  async query(
    query: DnsMessage,
    servers: readonly string[] | undefined,
  ): Promise<DnsMessage | undefined> {
    const { isOwn, resolvConf, retryMs, timeoutMs } = this.#settings;
    const usable = (servers ?? readNameservers(resolvConf)).filter(
      (host) => isIP(host) && !isOwn(host),
    );
    const deadline = performance.now() + timeoutMs;
    const first = Promise.withResolvers<DnsMessage>();
    const waiting = new Map<string, Attempt>();
    try {
      for (const host of [...new Set(usable)].slice(0, serversMax)) {
        if (this.#isDisposed) return undefined;
        const attempt = this.#attempt(query, host, deadline, first.resolve);
        waiting.set(host, attempt);
        const ended = attempt.ended.then(() => void waiting.delete(host));
        const headStartMs = this.#unresponsive.has(host) ? shortHeadStartMs : retryMs;
        const answer = await raceTimeout(headStartMs, Promise.race([first.promise, ended]));
        if (answer !== undefined) return answer;
        if (waiting.has(host)) this.#markUnresponsive(host);
      }
      const all = Promise.all(waiting.values().map(({ ended }) => ended));
      return await Promise.race([first.promise, all.then(() => undefined)]);
    } finally {
      for (const [host, attempt] of waiting) this.#abandon(host, attempt);
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const stop of this.#open) stop.abort();
  }

  #attempt(
    query: DnsMessage,
    host: string,
    deadline: number,
    onAnswer: (answer: DnsMessage) => void,
  ): Attempt {
    const { upstreamPort: port, retryMs } = this.#settings;
    const stop = new AbortController();
    const leftMs = Math.max(1, deadline - performance.now());
    const timer = setTimeout(() => stop.abort(), Math.min(leftMs, longestTimerMs));
    this.#open.add(stop);
    const ended = queryDnsServer(query, { host, port, retryMs, signal: stop.signal }).then(
      (reply) => {
        clearTimeout(timer);
        this.#open.delete(stop);
        if (reply === undefined) return;
        this.#unresponsive.delete(host);
        if (isAnswer(reply)) onAnswer(reply);
      },
    );
    return { stop, ended };
  }

  #markUnresponsive(host: string): void {
    if (this.#unresponsive.size >= unresponsiveMax) this.#unresponsive.clear();
    this.#unresponsive.add(host);
  }

  #abandon(host: string, { stop, ended }: Attempt): void {
    if (this.#probed.has(host)) {
      stop.abort();
      return;
    }
    this.#probed.add(host);
    void ended.then(() => this.#probed.delete(host));
  }
}

type Attempt = { readonly stop: AbortController; readonly ended: Promise<void> };

function raceTimeout<T>(ms: number, promise: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), Math.min(ms, longestTimerMs));
  return Promise.race([promise, late.promise]).finally(() => clearTimeout(timer));
}

/** Reads the file for each query, as musl does. That is cheaper than the socket and never stale. */
function readNameservers(resolvConf: string): readonly string[] {
  const listed = tryReadFile(resolvConf)?.match(/(?<=^nameserver[ \t]+)[^\s#;]+/gm);
  // Without entries, resolv.conf(5) defaults to the local host.
  return listed ?? ["127.0.0.1"];
}
