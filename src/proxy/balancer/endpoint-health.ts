import { backoffMs } from "../../lib/index.ts";

/** First pause of an endpoint that refused; doubled with each further refusal. */
const ejectMinMs = 250;
const ejectMaxMs = 5_000;
/** The same of one that answers with errors: each try of it costs a client its answer. */
const asideMinMs = 1_000;
const asideMaxMs = 30_000;

/** What connecting to one endpoint, and its answers, taught. Shared by all backends that contain it. */
export class EndpointHealth {
  #failures = 0;
  #skipUntilMs = 0;
  #errors = 0;
  #timesAside = 0;
  #asideUntilMs = 0;
  #sinceMs: number;

  constructor(sinceMs = 0) {
    this.#sinceMs = sinceMs;
  }

  /** When it arrived, or came back. */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  get skipUntilMs(): number {
    return this.#skipUntilMs;
  }

  isEjected(nowMs: number): boolean {
    return nowMs < this.#skipUntilMs || this.isAside(nowMs);
  }

  /** Reason enough to take sessions from it, which one dropped connection is not. */
  isDown(nowMs: number): boolean {
    return this.#failures > 1 && nowMs < this.#skipUntilMs;
  }

  isAside(nowMs: number): boolean {
    return nowMs < this.#asideUntilMs;
  }

  succeeded(nowMs: number): void {
    if (this.#failures > 1) this.#sinceMs = nowMs;
    this.#failures = 0;
    this.#skipUntilMs = 0;
  }

  failed(nowMs: number): void {
    this.#skipUntilMs = nowMs + pauseMs(this.#failures);
    this.#failures += 1;
  }

  /**
   * Called when it is chosen. The first request after a pause is the probe: until that
   * one has succeeded, the others go elsewhere for another pause.
   */
  chosen(nowMs: number): void {
    if (this.#failures > 0) this.#skipUntilMs = nowMs + pauseMs(this.#failures - 1);
  }

  /** Whether a good answer would be no news. */
  get isSound(): boolean {
    return this.#failures === 0 && this.#errors === 0;
  }

  answeredWell(nowMs: number): void {
    if (this.#timesAside > 0) this.#sinceMs = nowMs;
    this.#errors = 0;
    this.#timesAside = 0;
  }

  /** Gives how many errors in a row these are. */
  answeredBadly(): number {
    this.#errors += 1;
    return this.#errors;
  }

  setAside(nowMs: number): void {
    this.#asideUntilMs =
      nowMs + backoffMs(this.#timesAside, { initialMs: asideMinMs, maxMs: asideMaxMs });
    this.#timesAside += 1;
  }
}

function pauseMs(failures: number): number {
  return backoffMs(failures, { initialMs: ejectMinMs, maxMs: ejectMaxMs });
}
