// The durable, ordered queue of changes that wait for a quorum on this node.

import { Cell, CodedError, type ReadableCell } from "../../lib/index.ts";
import { apply, type ClusterState } from "../../model/state/index.ts";
import {
  encodeIntents,
  following,
  type Intent,
  type IntentCommand,
  namespacesOf,
  type Refusal,
  type StoredIntents,
} from "./intent.ts";

/** Maximum number of queued changes per node. */
export const maxIntents = 100;
/** Maximum encoded size of the whole queue. */
export const maxIntentBytes = 4 * 2 ** 20;

/**
 * - `queue_full`: the count or size limit is reached.
 * - `disk_full`: the write failed for lack of space, and the queue is unchanged.
 * - `not_found`: no change has this number.
 * - `in_flight`: the change is being committed.
 */
export class IntentError extends CodedError<
  "queue_full" | "disk_full" | "not_found" | "in_flight"
> {}

/** Holds changes in submission order, and persists every modification. */
export class IntentQueue {
  readonly #save: (bytes: Uint8Array) => void;
  readonly #intents: Cell<readonly Intent[]>;
  #next: number;
  #inFlight: number | undefined;

  /** `save` must return only once the bytes are durable, and throw otherwise. */
  constructor(stored: StoredIntents, save: (bytes: Uint8Array) => void) {
    this.#save = save;
    this.#next = stored.next;
    this.#intents = new Cell(stored.intents);
  }

  get intents(): ReadableCell<readonly Intent[]> {
    return this.#intents;
  }

  /** Appends a change durably. @throws ChangeQueueError `queue_full`, `disk_full` */
  take(taken: Omit<Intent, "number" | "refusal">): Intent {
    const before = this.#intents.get();
    if (before.length >= maxIntents) {
      const text = `${maxIntents} changes are already queued on this node.`;
      throw new IntentError("queue_full", text);
    }
    const intent = { ...taken, number: this.#next };
    const intents = [...before, intent];
    const bytes = encodeIntents({ next: intent.number + 1, intents });
    if (bytes.byteLength > maxIntentBytes) {
      const text = `The queue on this node would grow to ${bytes.byteLength} bytes; the limit is ${maxIntentBytes}.`;
      throw new IntentError("queue_full", text);
    }
    this.#next = intent.number + 1;
    this.#store(intents);
    return intent;
  }

  /** Removes a change. @throws ChangeQueueError `not_found`, `in_flight`, `disk_full` */
  cancel(number: number): Intent {
    const intent = this.#changeable(number);
    this.#store(this.#intents.get().filter((each) => each !== intent));
    return intent;
  }

  /**
   * Requeues a change with a new proposal id and author, and without its version preconditions.
   * @throws ChangeQueueError `not_found`, `in_flight`, `disk_full`
   */
  release(number: number, by: Pick<Intent, "author" | "from" | "proposalId">): void {
    const { refusal: _, from: _first, ...intent } = this.#changeable(number);
    const { expected: __, ...command } = intent.command;
    this.#replace({ ...intent, command, ...by });
  }

  /** Returns the first change that is neither refused nor blocked by a refused one. */
  next(): Intent | undefined {
    return this.#intents
      .get()
      .find((intent) => intent.refusal === undefined && this.blockerOf(intent) === undefined);
  }

  /**
   * Returns the earlier refused change that blocks this one. Changes to a namespace stay in order.
   */
  blockerOf({ number, command }: Intent): Intent | undefined {
    return this.#intents
      .get()
      .find(
        (each) =>
          each.number < number && each.refusal !== undefined && overlaps(each.command, command),
      );
  }

  /** Whether submitting `command` now would overtake a queued change to the same namespace. */
  isAheadOf(command: IntentCommand): boolean {
    return this.#intents
      .get()
      .some(
        (each) =>
          each.refusal === undefined &&
          overlaps(each.command, command) &&
          this.blockerOf(each) === undefined,
      );
  }

  /**
   * Marks a change as in flight, so that it cannot be cancelled. Returns a function that clears the
   * mark.
   */
  begin({ number }: Intent): () => void {
    this.#inFlight = number;
    return () => {
      this.#inFlight = undefined;
    };
  }

  /** Removes a change committed at `index` and rebases the later ones, in a single write. */
  done({ number, command }: Intent, index: number): void {
    const rest = this.#intents.get().filter((each) => each.number !== number);
    this.#store(
      rest.map((each) => (each.number > number ? following(each, command, index) : each)),
    );
  }

  refused({ number }: Intent, refusal: Refusal): void {
    const intent = this.#find(number);
    this.#replace({ ...intent, refusal });
  }

  /** Returns the state as it will be once the queued changes are committed. */
  preview(state: ClusterState): ClusterState {
    return this.#intents
      .get()
      .filter(({ refusal }) => refusal === undefined)
      .reduce((now, { command }) => apply(now, now.index + 1, command).state, state);
  }

  #find(number: number): Intent {
    const found = this.#intents.get().find((each) => each.number === number);
    if (found !== undefined) return found;
    const text = `Queued change ${number} not found on this node. See: skein queue ls`;
    throw new IntentError("not_found", text);
  }

  #changeable(number: number): Intent {
    const intent = this.#find(number);
    if (number !== this.#inFlight) return intent;
    const text = `Change ${number} is being committed. Check again in a moment: skein queue ls`;
    throw new IntentError("in_flight", text);
  }

  #replace(intent: Intent): void {
    this.#store(this.#intents.get().map((each) => (each.number === intent.number ? intent : each)));
  }

  #store(intents: readonly Intent[]): void {
    this.#save(encodeIntents({ next: this.#next, intents }));
    this.#intents.set(intents);
  }
}

function overlaps(left: IntentCommand, right: IntentCommand): boolean {
  return !namespacesOf(left).isDisjointFrom(namespacesOf(right));
}
