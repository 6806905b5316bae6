// Records events when a change is queued, committed, refused or cancelled.

import type { ReadableCell, ServiceKey } from "../../lib/index.ts";
import { type EventDraft, serviceObject } from "../events/index.ts";

/** The fields of a queued change that appear in events. */
export type QueuedChangeSummary = {
  readonly number: number;
  /** The change as a CLI command. */
  readonly change: string;
  readonly services: readonly ServiceKey[];
  /** Why it was refused on replay. */
  readonly refusal?: string | undefined;
};

type QueueEventWatcherOptions = {
  readonly changes: ReadableCell<readonly QueuedChangeSummary[]>;
  readonly node: () => string;
  readonly note: (draft: EventDraft) => void;
};

/** Derives events from successive states of this node's offline queue. */
export class QueueEventWatcher implements Disposable {
  readonly #options: QueueEventWatcherOptions;
  readonly #stop: () => void;
  readonly #cancelled = new Set<number>();
  #known: ReadonlyMap<number, QueuedChangeSummary>;

  constructor(options: QueueEventWatcherOptions) {
    this.#options = options;
    this.#known = byNumber(options.changes.get());
    this.#stop = options.changes.subscribe(() => this.#diff());
  }

  /**
   * Call before cancelling a change, or its removal is reported as a commit. Returns a function
   * that undoes the mark if the cancellation fails.
   */
  markCancelled(number: number): () => void {
    if (this.#known.has(number)) this.#cancelled.add(number);
    return () => this.#cancelled.delete(number);
  }

  [Symbol.dispose](): void {
    this.#stop();
  }

  #diff(): void {
    const before = this.#known;
    this.#known = byNumber(this.#options.changes.get());
    for (const queued of this.#known.values()) {
      const previous = before.get(queued.number);
      if (previous === undefined)
        this.#emit(
          "IntentQueued",
          queued,
          "is waiting for a quorum. It is submitted when the quorum returns. See: skein queue ls",
        );
      if (queued.refusal !== undefined && previous?.refusal !== queued.refusal) {
        this.#emit("IntentRefused", queued, `was refused: ${queued.refusal} See: skein queue ls`);
      }
    }
    for (const queued of before.values()) {
      if (this.#known.has(queued.number)) continue;
      const isCancelled = this.#cancelled.delete(queued.number);
      if (isCancelled) this.#emit("IntentCancelled", queued, "was cancelled.");
      else this.#emit("IntentAgreed", queued, "was committed.");
    }
  }

  #emit(
    reason: EventDraft["reason"],
    { number, change, services }: QueuedChangeSummary,
    outcome: string,
  ) {
    const message = `Queued change ${number} (${change}) ${outcome}`;
    const node = this.#options.node();
    for (const service of services) {
      this.#options.note({ reason, object: serviceObject(service), node, message });
    }
  }
}

function byNumber(
  changes: readonly QueuedChangeSummary[],
): ReadonlyMap<number, QueuedChangeSummary> {
  return new Map(changes.map((queued) => [queued.number, queued]));
}
