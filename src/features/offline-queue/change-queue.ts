// The durable, ordered queue of changes that wait for a quorum on this node.

import { Cell, CodedError, type ReadableCell } from "../../lib/index.ts";
import { type ClusterState, preview } from "../../model/state/index.ts";
import {
  affectedNamespaces,
  encodeQueue,
  type QueueableCommand,
  type QueuedChange,
  type QueueRefusal,
  rebaseQueuedChange,
  type StoredQueue,
} from "./queued-change.ts";

/** Maximum number of queued changes per node. */
export const maxQueuedChanges = 100;
/** Maximum encoded size of the whole queue. */
export const maxQueueBytes = 4 * 2 ** 20;

/**
 * - `queue_full`: the count or size limit is reached.
 * - `disk_full`: the write failed for lack of space, and the queue is unchanged.
 * - `not_found`: no change has this number.
 * - `in_flight`: the change is being committed.
 */
export class ChangeQueueError extends CodedError<
  "queue_full" | "disk_full" | "not_found" | "in_flight"
> {}

/** Holds changes in submission order, and persists every modification. */
export class ChangeQueue {
  readonly #save: (bytes: Uint8Array) => void;
  readonly #changes: Cell<readonly QueuedChange[]>;
  #next: number;
  #inFlight: number | undefined;

  /** `save` must return only once the bytes are durable, and throw otherwise. */
  constructor(stored: StoredQueue, save: (bytes: Uint8Array) => void) {
    this.#save = save;
    this.#next = stored.next;
    this.#changes = new Cell(stored.changes);
  }

  get changes(): ReadableCell<readonly QueuedChange[]> {
    return this.#changes;
  }

  /** Appends a change durably. @throws ChangeQueueError `queue_full`, `disk_full` */
  enqueue(draft: Omit<QueuedChange, "number" | "refusal">): QueuedChange {
    const before = this.#changes.get();
    if (before.length >= maxQueuedChanges) {
      const text = `${maxQueuedChanges} changes are already queued on this node.`;
      throw new ChangeQueueError("queue_full", text);
    }
    const change = { ...draft, number: this.#next };
    const changes = [...before, change];
    const bytes = encodeQueue({ next: change.number + 1, changes });
    if (bytes.byteLength > maxQueueBytes) {
      const text = `The queue on this node would grow to ${bytes.byteLength} bytes; the limit is ${maxQueueBytes}.`;
      throw new ChangeQueueError("queue_full", text);
    }
    this.#next = change.number + 1;
    this.#store(changes);
    return change;
  }

  /** Removes a change. @throws ChangeQueueError `not_found`, `in_flight`, `disk_full` */
  cancel(number: number): QueuedChange {
    const change = this.#requireIdle(number);
    this.#store(this.#changes.get().filter((each) => each !== change));
    return change;
  }

  /**
   * Requeues a change with a new proposal id and author, and without its version preconditions.
   * @throws ChangeQueueError `not_found`, `in_flight`, `disk_full`
   */
  retry(number: number, origin: Pick<QueuedChange, "author" | "from" | "proposalId">): void {
    const { refusal: _, from: _first, ...change } = this.#requireIdle(number);
    const { expected: __, ...command } = change.command;
    this.#replace({ ...change, command, ...origin });
  }

  /** Returns the first change that is neither refused nor blocked by a refused one. */
  next(): QueuedChange | undefined {
    return this.#changes
      .get()
      .find((change) => change.refusal === undefined && this.findBlocker(change) === undefined);
  }

  /**
   * Returns the earlier refused change that blocks this one. Changes to a namespace stay in order.
   */
  findBlocker({ number, command }: QueuedChange): QueuedChange | undefined {
    return this.#changes
      .get()
      .find(
        (each) =>
          each.number < number && each.refusal !== undefined && overlaps(each.command, command),
      );
  }

  /** Whether submitting `command` now would overtake a queued change to the same namespace. */
  hasPendingBefore(command: QueueableCommand): boolean {
    return this.#changes
      .get()
      .some(
        (each) =>
          each.refusal === undefined &&
          overlaps(each.command, command) &&
          this.findBlocker(each) === undefined,
      );
  }

  /**
   * Marks a change as in flight, so that it cannot be cancelled. Returns a function that clears the
   * mark.
   */
  begin({ number }: QueuedChange): () => void {
    this.#inFlight = number;
    return () => {
      this.#inFlight = undefined;
    };
  }

  /** Removes a change committed at `index` and rebases the later ones, in a single write. */
  markCommitted({ number, command }: QueuedChange, index: number): void {
    const rest = this.#changes.get().filter((each) => each.number !== number);
    this.#store(
      rest.map((each) => (each.number > number ? rebaseQueuedChange(each, command, index) : each)),
    );
  }

  markRefused({ number }: QueuedChange, refusal: QueueRefusal): void {
    const change = this.#find(number);
    this.#replace({ ...change, refusal });
  }

  /** Returns the state as it will be once the queued changes are committed. */
  preview(state: ClusterState): ClusterState {
    return this.#changes
      .get()
      .filter(({ refusal }) => refusal === undefined)
      .reduce((now, { command }) => preview(now, command).state, state);
  }

  #find(number: number): QueuedChange {
    const found = this.#changes.get().find((each) => each.number === number);
    if (found !== undefined) return found;
    const text = `Queued change ${number} not found on this node. See: skein queue ls`;
    throw new ChangeQueueError("not_found", text);
  }

  #requireIdle(number: number): QueuedChange {
    const change = this.#find(number);
    if (number !== this.#inFlight) return change;
    const text = `Change ${number} is being committed. Check again in a moment: skein queue ls`;
    throw new ChangeQueueError("in_flight", text);
  }

  #replace(change: QueuedChange): void {
    this.#store(this.#changes.get().map((each) => (each.number === change.number ? change : each)));
  }

  #store(changes: readonly QueuedChange[]): void {
    this.#save(encodeQueue({ next: this.#next, changes }));
    this.#changes.set(changes);
  }
}

function overlaps(left: QueueableCommand, right: QueueableCommand): boolean {
  return !affectedNamespaces(left).isDisjointFrom(affectedNamespaces(right));
}
