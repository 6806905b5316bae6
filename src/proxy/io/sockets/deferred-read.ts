import { ioBatcher } from "./io-batcher.ts";

const deferredMaxBytes = 2_048;

type Owner = { onDeferredRead(borrowed: Buffer): void };

/** Holds at most one short read of a socket until the end of the event loop turn. */
export class DeferredRead {
  readonly #batch: typeof ioBatcher.reads;
  readonly #owner: Owner;
  #at = 0;
  #length = 0;

  constructor(batch: typeof ioBatcher.reads, owner: Owner) {
    this.#batch = batch;
    this.#owner = owner;
  }

  /** Returns false if the read cannot be deferred. Call `deliver` before handling it. */
  defer(borrowed: Uint8Array): boolean {
    const batch = this.#batch;
    const fits = borrowed.length <= deferredMaxBytes && batch.hasCapacity(borrowed.length);
    if (!fits || this.#length > 0 || !ioBatcher.tryDefer()) return false;
    batch.bytes.set(borrowed, batch.end);
    this.#at = batch.end;
    this.#length = borrowed.length;
    batch.add(this, borrowed.length);
    return true;
  }

  /** Delivers early, before the socket's next read or EOF is handled. */
  deliver(): void {
    const end = this.#take();
    if (end > this.#at) this.#owner.onDeferredRead(this.#batch.bytes.subarray(this.#at, end));
  }

  /** Delivers during the flush. Earlier reads are done, so the start of the batch can be reused. */
  deliverAt(offset: number): void {
    // It was delivered early, and a newer read may be at a later offset.
    if (this.#length === 0 || offset !== this.#at) return;
    this.#owner.onDeferredRead(this.#batch.toFront(offset, this.#take()));
  }

  /** Clears the read and returns its end offset. */
  #take(): number {
    const end = this.#at + this.#length;
    this.#length = 0;
    return end;
  }
}
