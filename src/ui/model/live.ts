// The client of the watch API: keeps a mirror of the cluster current, and tracks the connection
// state.

import type { WatchDocument } from "../../api/contract/index.ts";
import { Cell, type Clock, codeOf, messageOf, type ReadableCell } from "../../lib/index.ts";
import { msOf } from "./formats.ts";
import { Mirror } from "./mirror.ts";
import { keepTrying } from "./retry.ts";

/** Opens the watch, resuming from `after` or starting with a snapshot. */
export type WatchPort = (asked: {
  readonly after: string | undefined;
  readonly signal: AbortSignal;
}) => AsyncIterable<WatchDocument>;

export type Link =
  | { readonly kind: "connecting" }
  | { readonly kind: "live" }
  | {
      readonly kind: "disconnected";
      /** The time of the last document, if any. */
      readonly asOfMs: number | undefined;
      readonly reason: string;
      /** The API error code, such as `unauthorized`. */
      readonly code: string | undefined;
    };

/** The overall state, which a UI shows before any data. */
export type Condition = "connecting" | "disconnected" | "no_quorum" | "empty" | "live";

/** Heartbeats come every ten seconds. The margin allows for a slow link. */
export const silenceMs = 25_000;

/** Stays current while {@link follow} runs. */
export class Live {
  readonly mirror: Mirror = new Mirror();
  readonly #changes = new Cell(0);
  /** Increments when the mirror or the connection state changes. */
  readonly changes: ReadableCell<number> = this.#changes;
  link: Link = { kind: "connecting" };
  readonly #watch: WatchPort;
  readonly #clock: Clock;
  #heardMs: number | undefined;
  #aheadMs = 0;

  constructor(watch: WatchPort, clock: Clock) {
    this.#watch = watch;
    this.#clock = clock;
  }

  get condition(): Condition {
    if (this.link.kind !== "live") return this.link.kind;
    if (this.mirror.cluster?.quorum.hasQuorum === false) return "no_quorum";
    return this.mirror.services.all.length === 0 ? "empty" : "live";
  }

  /** Uses the cluster's clock, so that ages are right even if the client's clock is wrong. */
  now(): number {
    return this.#clock.now() + this.#aheadMs;
  }

  /** Runs until `signal` aborts, and never rejects. A later call resumes the watch. */
  follow(signal: AbortSignal): Promise<void> {
    return keepTrying(
      () => this.#listen(signal),
      (error) => {
        const [reason, code] = [messageOf(error), codeOf(error)];
        this.link = { kind: "disconnected", asOfMs: this.#heardMs, reason, code };
        this.#changes.set(this.#changes.get() + 1);
      },
      { clock: this.#clock, signal },
    );
  }

  async #listen(outer: AbortSignal): Promise<void> {
    const over = new AbortController();
    const signal = AbortSignal.any([outer, over.signal]);
    let heardMs = this.#clock.monotonic();
    const read = async () => {
      for await (const document of this.#watch({ after: this.mirror.index, signal })) {
        if (signal.aborted) return;
        heardMs = this.#clock.monotonic();
        this.#take(document);
      }
    };
    const untilSilent = async () => {
      for (let leftMs = silenceMs; leftMs > 0; ) {
        await this.#clock.sleep(leftMs, { signal });
        leftMs = heardMs + silenceMs - this.#clock.monotonic();
      }
      throw new Error(`No heartbeat for ${silenceMs / 1_000} seconds.`);
    };
    await Promise.race([read(), untilSilent()]).finally(() => over.abort());
  }

  #take(document: WatchDocument): void {
    const isNews = document.kind !== "alive" || this.link.kind !== "live";
    this.mirror.apply(document);
    this.#heardMs = msOf(document.time);
    // Small offsets are ignored, since a delayed document would set the clock back.
    const aheadMs = this.#heardMs - this.#clock.now();
    this.#aheadMs = Math.abs(aheadMs) < 2_000 ? 0 : aheadMs;
    this.link = { kind: "live" };
    if (isNews) this.#changes.set(this.#changes.get() + 1);
  }
}
