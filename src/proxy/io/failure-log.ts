import type { Logger } from "../../lib/index.ts";
import { failureKindsMax, failureLogIntervalMs } from "./limits.ts";

type Entry = { readonly sinceMs: number; repeats: number };

const otherReasons = "Other reasons, omitted to limit the log size.";

/** A rate-limited log of failed requests: each reason once, then its repeat count per interval. */
export class FailureLog {
  readonly #logger: Logger;
  readonly #entries = new Map<string, Entry>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  record(message: string, nowMs: number, task?: string): void {
    const hasCapacity = this.#entries.has(message) || this.#entries.size < failureKindsMax;
    const reason = hasCapacity ? message : otherReasons;
    const entry = this.#entries.get(reason);
    if (entry === undefined) {
      this.#entries.set(reason, { sinceMs: nowMs, repeats: 0 });
      this.#logger.warn({ reason: message, task }, "request failed");
    } else {
      entry.repeats += 1;
      this.#logger.debug({ reason: message, task }, "request failed again");
    }
  }

  sweep(nowMs: number): void {
    for (const [reason, { sinceMs, repeats }] of this.#entries) {
      if (nowMs - sinceMs < failureLogIntervalMs) continue;
      this.#entries.delete(reason);
      if (repeats > 0) this.#logger.warn({ reason, repeats }, "more requests failed");
    }
  }
}
