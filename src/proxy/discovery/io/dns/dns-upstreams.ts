import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { longestTimerMs } from "../../../../lib/io/system.ts";
import { exchange, isAnswer } from "./dns-exchange.ts";
import type { Message } from "./dns-message.ts";

export type UpstreamSettings = {
  /** Such a server is never asked: the question would come back. */
  readonly isOwn: (address: string) => boolean;
  readonly resolvConf: string;
  readonly upstreamPort: number;
  /** How long a server has before the next is asked as well. */
  readonly patienceMs: number;
  /** For all servers together. */
  readonly timeoutMs: number;
};

/** As many as the C libraries use. */
const serversMax = 3;
const rememberedMax = 64;
/** The lead of a server that was silent: one that is near, and only missed a question, still wins. */
const shortPatienceMs = 20;

/** The servers that know names outside. Their order counts: the first may know more than the next. */
export class Upstreams implements Disposable {
  readonly #settings: UpstreamSettings;
  readonly #silent = new Set<string>();
  /** Those whose answer is awaited although another's came first, to learn whether they live. */
  readonly #probed = new Set<string>();
  readonly #open = new Set<AbortController>();
  #isDisposed = false;

  constructor(settings: UpstreamSettings) {
    this.#settings = settings;
  }

  /** Undefined when none has an answer in time. */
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

/** Read for each question, as musl does: it costs less than the socket, and is never out of date. */
function serversIn(resolvConf: string): readonly string[] {
  const listed = textOf(resolvConf).match(/(?<=^nameserver[ \t]+)[^\s#;]+/gm);
  // Where it names none, resolv.conf(5) means the machine itself.
  return listed ?? ["127.0.0.1"];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
