import type { Logger } from "../../lib/index.ts";
import { failureKindsMax, failureLogIntervalMs } from "./limits.ts";

type Kind = { readonly sinceMs: number; repeats: number };

const otherReasons = "Other reasons, omitted to limit the log size.";

/** A rate-limited log of failed requests: each reason once, then its repeat count per interval. */
export class FailureLog {
  readonly #logger: Logger;
  readonly #kinds = new Map<string, Kind>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  note(message: string, nowMs: number, task?: string): void {
    const hasRoom = this.#kinds.has(message) || this.#kinds.size < failureKindsMax;
    const reason = hasRoom ? message : otherReasons;
    const kind = this.#kinds.get(reason);
    if (kind === undefined) {
      this.#kinds.set(reason, { sinceMs: nowMs, repeats: 0 });
      this.#logger.warn({ reason: message, task }, "request failed");
    } else {
      kind.repeats += 1;
      this.#logger.debug({ reason: message, task }, "request failed again");
    }
  }

  sweep(nowMs: number): void {
    for (const [reason, { sinceMs, repeats }] of this.#kinds) {
      if (nowMs - sinceMs < failureLogIntervalMs) continue;
      this.#kinds.delete(reason);
      if (repeats > 0) this.#logger.warn({ reason, repeats }, "more requests failed");
    }
  }
}
