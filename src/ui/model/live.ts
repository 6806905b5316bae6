import type { WatchDocument } from "../../api/contract/index.ts";
import { Cell, type Clock, codeOf, messageOf, type ReadableCell } from "../../lib/index.ts";
import { msOf } from "./formats.ts";
import { Mirror } from "./mirror.ts";
import { keepTrying } from "./retry.ts";

/** Opens the watch, from where `after` says or with a snapshot. */
export type WatchPort = (asked: {
  readonly after: string | undefined;
  readonly signal: AbortSignal;
}) => AsyncIterable<WatchDocument>;

export type Link =
  | { readonly kind: "connecting" }
  | { readonly kind: "live" }
  | {
      readonly kind: "cut_off";
      /** When the last document came; undefined where none has. */
      readonly asOfMs: number | undefined;
      readonly reason: string;
      /** Of the API's problem, such as `unauthorized`. */
      readonly code: string | undefined;
    };

/** What a view has to say about itself before all else. */
export type Condition = "connecting" | "cut_off" | "no_quorum" | "empty" | "live";

/** A sign of life comes every ten seconds; a slow line may take a while over one. */
export const silenceMs = 25_000;

/** The cluster as it is now, for as long as {@link follow} runs. */
export class Live {
  readonly mirror: Mirror = new Mirror();
  readonly #changes = new Cell(0);
  /** Counts up whenever mirror or link have changed. */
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

  /** By the cluster's clock, so that ages are right on a laptop whose own is not. */
  now(): number {
    return this.#clock.now() + this.#aheadMs;
  }

  /** Until `signal` aborts; never rejects. Called again, it goes on where it was. */
  follow(signal: AbortSignal): Promise<void> {
    return keepTrying(
      () => this.#listen(signal),
      (error) => {
        const [reason, code] = [messageOf(error), codeOf(error)];
        this.link = { kind: "cut_off", asOfMs: this.#heardMs, reason, code };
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
      throw new Error(`No sign of life for ${silenceMs / 1_000} seconds.`);
    };
    await Promise.race([read(), untilSilent()]).finally(() => over.abort());
  }

  #take(document: WatchDocument): void {
    const isNews = document.kind !== "alive" || this.link.kind !== "live";
    this.mirror.apply(document);
    this.#heardMs = msOf(document.time);
    // A document that was long on its way would set the clock back: small differences are ignored.
    const aheadMs = this.#heardMs - this.#clock.now();
    this.#aheadMs = Math.abs(aheadMs) < 2_000 ? 0 : aheadMs;
    this.link = { kind: "live" };
    if (isNews) this.#changes.set(this.#changes.get() + 1);
  }
}
