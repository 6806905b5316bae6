// Tracks running containers through the Docker engines' event streams.

import { type IncomingMessage, request } from "node:http";
import { text as readText } from "node:stream/consumers";
import type { TestHosts } from "../../test/e2e/test-hosts.ts";
import { UnableToRun } from "./errors.ts";

const filters = encodeURIComponent(
  JSON.stringify({ type: ["container"], event: ["start", "die"] }),
);
const callTimeoutMs = 30_000;
const maxErrorText = 500;

type EngineEvent = {
  readonly Type: string;
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: { readonly image?: string } };
  readonly timeNano: number;
};

type RunningContainer = {
  readonly id: string;
  readonly host: number;
  readonly image: string;
  /** Wall-clock time. */
  readonly startedAtMs: number;
};

/** Uses the engines' own events and timestamps, so both orchestrators are measured alike. */
export class EngineWatch implements Disposable {
  readonly #hosts: TestHosts;
  readonly #streams = new Map<number, AbortController>();
  readonly #running = new Map<string, RunningContainer>();
  readonly #listeners = new Set<() => void>();
  #lastDeathAtMs = 0;

  constructor(hosts: TestHosts) {
    this.#hosts = hosts;
  }

  get running(): readonly RunningContainer[] {
    return [...this.#running.values()];
  }

  /** The wall-clock start time of the newest running container. */
  get lastStartAtMs(): number {
    return Math.max(0, ...this.running.map(({ startedAtMs }) => startedAtMs));
  }

  get lastDeathAtMs(): number {
    return this.#lastDeathAtMs;
  }

  /** Subscribes to an engine's events. Resolves once the stream is open, so that none is missed. */
  async follow(host: number): Promise<void> {
    const stop = new AbortController();
    this.#streams.set(host, stop);
    const response = await open(this.#hosts.engineSocket(host), {
      method: "GET",
      path: `/events?filters=${filters}`,
      signal: stop.signal,
    });
    let rest = "";
    response.setEncoding("utf8").on("data", (chunk: string) => {
      const lines = (rest + chunk).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) this.#record(host, JSON.parse(line) as EngineEvent);
    });
    // Expected when the host loses power.
    response.on("error", () => undefined);
  }

  /** Forgets a lost host and its containers. */
  forget(host: number): void {
    this.#streams.get(host)?.abort();
    this.#streams.delete(host);
    for (const [id, container] of this.#running)
      if (container.host === host) this.#running.delete(id);
  }

  /** Resolves as soon as an event makes `test` true. */
  async until(
    test: () => boolean,
    options: { readonly what: string; readonly limitMs: number; readonly signal: AbortSignal },
  ): Promise<void> {
    const { what, limitMs, signal } = options;
    const limited = AbortSignal.any([signal, AbortSignal.timeout(limitMs)]);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const check = () => test() && resolve();
    const onTimeout = () => {
      const text = `Timed out after ${limitMs / 1_000} s waiting for: ${what}; ${this.#running.size} running.`;
      reject(signal.aborted ? signal.reason : new UnableToRun(text));
    };
    this.#listeners.add(check);
    limited.addEventListener("abort", onTimeout, { once: true });
    check();
    try {
      await promise;
    } finally {
      this.#listeners.delete(check);
      limited.removeEventListener("abort", onTimeout);
    }
  }

  [Symbol.dispose](): void {
    for (const stop of this.#streams.values()) stop.abort();
  }

  #record(host: number, { Action, Actor, timeNano }: EngineEvent): void {
    const atMs = timeNano / 1e6;
    if (Action === "start") {
      const image = Actor.Attributes.image ?? "";
      this.#running.set(Actor.ID, { id: Actor.ID, host, image, startedAtMs: atMs });
    } else if (this.#running.delete(Actor.ID)) {
      this.#lastDeathAtMs = Math.max(this.#lastDeathAtMs, atMs);
    }
    for (const listener of [...this.#listeners]) listener();
  }
}

/** Reads the events of any kind that an engine has had between two past wall-clock times. */
export async function readEngineEvents(
  socketPath: string,
  { fromMs, untilMs }: { readonly fromMs: number; readonly untilMs: number },
): Promise<readonly EngineEvent[]> {
  const [since, until] = [fromMs, untilMs].map((ms) => (ms / 1_000).toFixed(3));
  const response = await open(socketPath, {
    method: "GET",
    path: `/events?since=${since}&until=${until}`,
    signal: AbortSignal.timeout(callTimeoutMs),
  });
  const lines = (await readText(response)).split("\n").filter((line) => line !== "");
  return lines.map((line) => JSON.parse(line) as EngineEvent);
}

/** Calls an engine's API. @throws on an error status */
export async function callEngine<T>(
  socketPath: string,
  options: {
    readonly method?: "GET" | "POST" | "DELETE";
    readonly path: string;
    readonly body?: unknown;
    readonly signal?: AbortSignal;
  },
): Promise<T> {
  const { method = "GET", path, body, signal } = options;
  const timeout = AbortSignal.timeout(callTimeoutMs);
  const response = await open(socketPath, {
    method,
    path,
    body,
    signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
  });
  let text = "";
  for await (const chunk of response.setEncoding("utf8")) text += chunk;
  const status = response.statusCode ?? 0;
  if (status >= 300 && status !== 304) {
    throw new Error(`The engine returned ${status}: ${text.slice(0, maxErrorText)}`);
  }
  return (text === "" ? undefined : JSON.parse(text)) as T;
}

async function open(
  socketPath: string,
  options: {
    readonly method: string;
    readonly path: string;
    readonly body?: unknown;
    readonly signal: AbortSignal;
  },
): Promise<IncomingMessage> {
  const { method, path, signal, body } = options;
  const text = body === undefined ? "" : JSON.stringify(body);
  const headers = { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const outgoing = request({ socketPath, method, path, headers, signal, agent: false });
  outgoing.once("response", resolve);
  outgoing.on("error", reject);
  outgoing.end(text);
  return await promise;
}
