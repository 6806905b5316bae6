// Passive health checking: ejects an endpoint after connection failures or error responses.

import { backoffMs } from "../../lib/index.ts";

/** Initial ejection time after a connection failure. Doubles with each further failure. */
const ejectMinMs = 250;
const ejectMaxMs = 5_000;
/** Initial ejection time of an outlier. It is longer, since each failed probe fails a request. */
const outlierMinMs = 1_000;
const outlierMaxMs = 30_000;

/** The health of one endpoint, shared by all backends that contain it. */
export class EndpointHealth {
  #failures = 0;
  #skipUntilMs = 0;
  #errors = 0;
  #outlierEjections = 0;
  #outlierUntilMs = 0;
  #sinceMs: number;

  constructor(sinceMs = 0) {
    this.#sinceMs = sinceMs;
  }

  /** When the endpoint was added or last recovered. */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  get skipUntilMs(): number {
    return this.#skipUntilMs;
  }

  isEjected(nowMs: number): boolean {
    return nowMs < this.#skipUntilMs || this.isOutlier(nowMs);
  }

  /** Whether it failed repeatedly. A single dropped connection must not break session affinity. */
  isDown(nowMs: number): boolean {
    return this.#failures > 1 && nowMs < this.#skipUntilMs;
  }

  isOutlier(nowMs: number): boolean {
    return nowMs < this.#outlierUntilMs;
  }

  recordSuccess(nowMs: number): void {
    if (this.#failures > 1) this.#sinceMs = nowMs;
    this.#failures = 0;
    this.#skipUntilMs = 0;
  }

  recordFailure(nowMs: number): void {
    this.#skipUntilMs = nowMs + ejectionMs(this.#failures);
    this.#failures += 1;
  }

  /**
   * Records that the endpoint was picked. The first request after an ejection is a probe: others go
   * elsewhere until it succeeds or another backoff has passed.
   */
  recordPick(nowMs: number): void {
    if (this.#failures > 0) this.#skipUntilMs = nowMs + ejectionMs(this.#failures - 1);
  }

  /** Whether no failure is on record, so that a success changes nothing. */
  get isHealthy(): boolean {
    return this.#failures === 0 && this.#errors === 0;
  }

  recordGoodResponse(nowMs: number): void {
    if (this.#outlierEjections > 0) this.#sinceMs = nowMs;
    this.#errors = 0;
    this.#outlierEjections = 0;
  }

  /** Returns the number of consecutive error responses. */
  recordErrorResponse(): number {
    this.#errors += 1;
    return this.#errors;
  }

  ejectAsOutlier(nowMs: number): void {
    this.#outlierUntilMs =
      nowMs + backoffMs(this.#outlierEjections, { initialMs: outlierMinMs, maxMs: outlierMaxMs });
    this.#outlierEjections += 1;
  }
}

function ejectionMs(failures: number): number {
  return backoffMs(failures, { initialMs: ejectMinMs, maxMs: ejectMaxMs });
}
