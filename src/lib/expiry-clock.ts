// Decides whether this node's wall clock may be used to delete things by their age.

import { type Clock, maxClockSkewMs } from "./clock.ts";

/** The clock of every deletion by age. Limits of size and number do not need it. */
export interface ExpiryClock {
  /** The wall clock, except that it stands still while there is a doubt. */
  now(): number;
  /** Why nothing may expire at present, as a clause. */
  findDoubt(): string | undefined;
  /** Whether the doubt concerns this node's own clock, and so the dates that it writes. */
  isSuspect(): boolean;
}

/** What is known of the other nodes' clocks. */
export type ClockAgreement = "agreed" | "other_differs" | "own_differs";

/** What a restarted daemon needs to continue. All values are in ms. */
export type ClockRecord = {
  readonly wallMs: number;
  readonly trustedMs: number;
  /** How much longer each doubt lasts. */
  readonly stepHoldMs: number;
  readonly disagreementHoldMs: number;
};

const hourMs = 3_600_000;
/** The time that an operator has to notice and undo a wrong step. */
export const stepHoldMs = 24 * hourMs;
/** Outlasts a restart of the node that differs, and of this one. */
const disagreementHoldMs = hourMs;
/** A longer downtime cannot be told from a clock that was set ahead meanwhile. */
const maxDowntimeMs = 24 * hourMs;

/** Detects steps by comparing the wall clock with the monotonic one, at every call. */
export class ClockGuard implements ExpiryClock {
  readonly #clock: Pick<Clock, "now" | "monotonic">;
  #readAgreement: () => ClockAgreement = () => "agreed";
  /** The wall clock minus the monotonic clock, at the last call. */
  #offsetMs: number;
  #trustedMs: number;
  /** When each doubt ends, on the monotonic clock. */
  #steppedUntilMs = -Infinity;
  #disagreedUntilMs = -Infinity;

  constructor(clock: Pick<Clock, "now" | "monotonic">, earlier?: ClockRecord) {
    const [wallMs, monotonicMs] = [clock.now(), clock.monotonic()];
    this.#clock = clock;
    this.#offsetMs = wallMs - monotonicMs;
    this.#trustedMs = earlier?.trustedMs ?? wallMs;
    if (earlier === undefined) return;
    const downtimeMs = wallMs - earlier.wallMs;
    const wasStepped = downtimeMs < -maxClockSkewMs || downtimeMs > maxDowntimeMs;
    this.#steppedUntilMs = monotonicMs + (wasStepped ? stepHoldMs : earlier.stepHoldMs);
    this.#disagreedUntilMs = monotonicMs + earlier.disagreementHoldMs;
  }

  /** Until this is called, the clocks count as agreed: the network starts after the first user. */
  compareWith(readAgreement: () => ClockAgreement): void {
    this.#readAgreement = readAgreement;
  }

  now(): number {
    return this.record().trustedMs;
  }

  findDoubt(): string | undefined {
    const record = this.record();
    if (record.disagreementHoldMs > 0)
      return "the nodes' clocks disagree, or did so within the last hour";
    if (record.stepHoldMs > 0) return "this node's clock has jumped within the last day";
    return undefined;
  }

  isSuspect(): boolean {
    return this.record().stepHoldMs > 0 || this.#readAgreement() === "own_differs";
  }

  /** Reads the clocks, and returns the result. */
  record(): ClockRecord {
    const [wallMs, monotonicMs] = [this.#clock.now(), this.#clock.monotonic()];
    const offsetMs = wallMs - monotonicMs;
    if (Math.abs(offsetMs - this.#offsetMs) > maxClockSkewMs)
      this.#steppedUntilMs = monotonicMs + stepHoldMs;
    this.#offsetMs = offsetMs;
    if (this.#readAgreement() !== "agreed")
      this.#disagreedUntilMs = monotonicMs + disagreementHoldMs;
    const isDoubted = monotonicMs < Math.max(this.#steppedUntilMs, this.#disagreedUntilMs);
    // It follows a clock that goes back, or what is dated by that clock would seem old at once.
    this.#trustedMs = isDoubted ? Math.min(this.#trustedMs, wallMs) : wallMs;
    return {
      wallMs,
      trustedMs: this.#trustedMs,
      stepHoldMs: Math.max(0, this.#steppedUntilMs - monotonicMs),
      disagreementHoldMs: Math.max(0, this.#disagreedUntilMs - monotonicMs),
    };
  }
}
