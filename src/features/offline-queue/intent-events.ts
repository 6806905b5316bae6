// Records events when a change is queued, committed, refused or cancelled.

import type { ReadableCell, ServiceKey } from "../../lib/index.ts";
import { type EventDraft, serviceObject } from "../events/index.ts";

/** The fields of a queued change that appear in events. */
export type ToldIntent = {
  readonly number: number;
  /** The change as a CLI command. */
  readonly change: string;
  readonly services: readonly ServiceKey[];
  /** Why it was refused on replay. */
  readonly refusal?: string | undefined;
};

type IntentWatchOptions = {
  readonly intents: ReadableCell<readonly ToldIntent[]>;
  readonly node: () => string;
  readonly note: (draft: EventDraft) => void;
};

/** Derives events from successive states of this node's offline queue. */
export class IntentWatch implements Disposable {
  readonly #options: IntentWatchOptions;
  readonly #stop: () => void;
  readonly #cancelled = new Set<number>();
  #known: ReadonlyMap<number, ToldIntent>;

  constructor(options: IntentWatchOptions) {
    this.#options = options;
    this.#known = byNumber(options.intents.get());
    this.#stop = options.intents.subscribe(() => this.#look());
  }

  /**
   * Call before cancelling a change, or its removal is reported as a commit. Returns a function
   * that undoes the mark if the cancellation fails.
   */
  cancelling(number: number): () => void {
    if (this.#known.has(number)) this.#cancelled.add(number);
    return () => this.#cancelled.delete(number);
  }

  [Symbol.dispose](): void {
    this.#stop();
  }

  #look(): void {
    const before = this.#known;
    this.#known = byNumber(this.#options.intents.get());
    for (const intent of this.#known.values()) {
      const was = before.get(intent.number);
      if (was === undefined) this.#tell("IntentQueued", intent, "is waiting for a quorum.");
      if (intent.refusal !== undefined && was?.refusal !== intent.refusal) {
        this.#tell("IntentRefused", intent, `was refused: ${intent.refusal}`);
      }
    }
    for (const intent of before.values()) {
      if (this.#known.has(intent.number)) continue;
      const isCancelled = this.#cancelled.delete(intent.number);
      if (isCancelled) this.#tell("IntentCancelled", intent, "was cancelled.");
      else this.#tell("IntentAgreed", intent, "was committed.");
    }
  }

  #tell(reason: EventDraft["reason"], { number, change, services }: ToldIntent, what: string) {
    const message = `Queued change ${number} (${change}) ${what}`;
    const node = this.#options.node();
    for (const service of services) {
      this.#options.note({ reason, object: serviceObject(service), node, message });
    }
  }
}

function byNumber(intents: readonly ToldIntent[]): ReadonlyMap<number, ToldIntent> {
  return new Map(intents.map((intent) => [intent.number, intent]));
}
