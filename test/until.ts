// The one way for a test to poll for a condition that has no event to await.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { availableParallelism, loadavg } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { waitsChannel } from "../scripts/test-steps.ts";

/** Returns text that helps to explain a timeout, such as a log or a screen. */
type Describe = () => string | Promise<string>;

export type WaitOptions = {
  /** The limit on an idle host. It grows with the load. */
  readonly timeoutMs?: number;
  /** The pause between two probes. */
  readonly pollMs?: number;
  /** Its text is added to the error after a timeout. */
  readonly describe?: Describe;
  readonly signal?: AbortSignal;
};

type Truthy<T> = Exclude<T, false | 0 | "" | null | undefined>;

const defaultTimeoutMs = 120_000;
const defaultPollMs = 100;
const describeTimeoutMs = 20_000;
const logTailLength = 3_000;
const noAnswer = Symbol("no answer");

const sharedDescriptions = new Set<Describe>();

/** The details are not in the message, because tap joins the lines of a message into one. */
export class WaitTimeoutError extends Error {
  readonly details: string;

  constructor(message: string, details: string) {
    super(message);
    this.details = details;
  }

  override toString(): string {
    return `${this.message}\n${this.details}`;
  }
}

/**
 * Scales a time limit for dedicated hosts by the CPU overload of this host, which simulates them
 * all.
 */
export function allowedMs(nominalMs: number): number {
  const [load = 0] = loadavg();
  return nominalMs * Math.max(1, load / availableParallelism());
}

/**
 * Calls `probe` until it returns a truthy value, and returns that value. An error of the probe ends
 * the wait. So does a single call that takes the whole time limit.
 *
 * After a timeout, the error's `details` are the text of `describe` and the daemons' logs.
 */
export async function until<T>(
  what: string,
  probe: () => T | Promise<T>,
  options: WaitOptions = {},
): Promise<Truthy<T>> {
  const { timeoutMs = defaultTimeoutMs, pollMs = defaultPollMs, describe, signal } = options;
  const limit = new TimeLimit(timeoutMs);
  using _announcement = announceWait(what, describe);
  for (;;) {
    const value = await callWithin(timeoutMs, probe, signal);
    if (value !== noAnswer && value) return value as Truthy<T>;
    if (value === noAnswer || limit.isExceeded()) {
      const hang = value === noAnswer ? " (the last probe did not return)" : "";
      const headline = `timed out after ${limit.elapsedMs()} ms waiting for: ${what}${hang}`;
      throw new WaitTimeoutError(headline, (await collectDescriptions(describe)).join("\n"));
    }
    await sleep(pollMs, undefined, { signal });
  }
}

/**
 * Like {@link until}, for a value that must satisfy `holds`. Returns that value, and shows the last
 * one after a timeout. Undefined means that `read` has no value yet.
 */
export async function untilValue<T>(
  what: string,
  read: () => T | undefined | Promise<T | undefined>,
  holds: (value: T) => unknown,
  options: WaitOptions = {},
): Promise<T> {
  let last: T | undefined;
  const probe = async () => {
    last = await read();
    return last !== undefined && (await holds(last)) ? { value: last } : undefined;
  };
  const describe = async () => {
    const shown = typeof last === "string" ? last : inspect(last, { depth: 6 });
    return `the last value: ${shown}\n${(await options.describe?.()) ?? ""}`;
  };
  const { value } = await until(what, probe, { ...options, describe });
  return value;
}

/** Adds a description to every timeout in this process, until the returned function is called. */
export function describeOnTimeout(describe: Describe): () => void {
  sharedDescriptions.add(describe);
  return () => void sharedDescriptions.delete(describe);
}

/** The end of a log under a heading, for a description. */
export function formatLogTail(name: string, log: string): string {
  return `--- the end of the log of ${name} ---\n${log.slice(-logTailLength).trimEnd()}`;
}

/** Names the wait in the runner's report, if the case reaches its own time limit first. */
function announceWait(what: string, describe: Describe | undefined): Disposable {
  const addWait = (waits: unknown) => {
    const details = collectDescriptions(describe).then((texts) => texts.join("\n"));
    (waits as unknown[]).push(`waiting for: ${what}`, details);
  };
  subscribe(waitsChannel, addWait);
  return { [Symbol.dispose]: () => void unsubscribe(waitsChannel, addWait) };
}

/** Not `performance.now` or `Date.now`, which tests replace to make time pass for the product. */
function readClockMs(): number {
  return process.uptime() * 1_000;
}

/** A limit that grows with the load. It never shrinks, since the time lost to load stays lost. */
class TimeLimit {
  readonly #fromMs = readClockMs();
  readonly #nominalMs: number;
  #limitMs = 0;

  constructor(nominalMs: number) {
    this.#nominalMs = nominalMs;
  }

  elapsedMs(): number {
    return Math.round(readClockMs() - this.#fromMs);
  }

  isExceeded(): boolean {
    this.#limitMs = Math.max(this.#limitMs, allowedMs(this.#nominalMs));
    return this.elapsedMs() > this.#limitMs;
  }
}

/** Abandons a call that exceeds the limit. The call itself cannot be stopped. */
async function callWithin<T>(
  timeoutMs: number,
  call: () => T | Promise<T>,
  signal?: AbortSignal,
): Promise<T | typeof noAnswer> {
  const limit = new TimeLimit(timeoutMs);
  const abandoned = Promise.withResolvers<typeof noAnswer>();
  const timer = setInterval(() => {
    if (signal?.aborted) abandoned.reject(signal.reason);
    else if (limit.isExceeded()) abandoned.resolve(noAnswer);
  }, defaultPollMs);
  try {
    return await Promise.race([call(), abandoned.promise]);
  } finally {
    clearInterval(timer);
  }
}

/** A description that fails or hangs must not hide the timeout. */
async function collectDescriptions(own: Describe | undefined): Promise<readonly string[]> {
  const all = own === undefined ? [...sharedDescriptions] : [own, ...sharedDescriptions];
  const texts = await Promise.all(
    all.map(async (describe) => {
      try {
        const text = await callWithin(describeTimeoutMs, describe);
        return text === noAnswer ? "(a description did not return)" : text.trimEnd();
      } catch (error) {
        return `(a description failed: ${error})`;
      }
    }),
  );
  return texts.filter((text) => text !== "");
}
