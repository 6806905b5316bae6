import { turn } from "./turn.ts";

const waitingMaxBytes = 2_048;

type Owner = { onWaited(lent: Buffer): void };

/** Holds at most one short read of a socket until the end of the event loop turn. */
export class WaitingRead {
  readonly #batch: typeof turn.reads;
  readonly #owner: Owner;
  #at = 0;
  #length = 0;

  constructor(batch: typeof turn.reads, owner: Owner) {
    this.#batch = batch;
    this.#owner = owner;
  }

  /** Returns false if the read cannot be deferred. Call `deliver` before handling it. */
  keep(lent: Uint8Array): boolean {
    const batch = this.#batch;
    const fits = lent.length <= waitingMaxBytes && batch.hasRoom(lent.length);
    if (!fits || this.#length > 0 || !turn.admits()) return false;
    batch.bytes.set(lent, batch.end);
    this.#at = batch.end;
    this.#length = lent.length;
    batch.add(this, lent.length);
    return true;
  }

  /** Delivers early, before the socket's next read or EOF is handled. */
  deliver(): void {
    const end = this.#take();
    if (end > this.#at) this.#owner.onWaited(this.#batch.bytes.subarray(this.#at, end));
  }

  /** Delivers during the flush. Earlier reads are done, so the start of the batch can be reused. */
  deliverInTurn(place: number): void {
    // It was delivered early, and a newer read may be at a later offset.
    if (this.#length === 0 || place !== this.#at) return;
    this.#owner.onWaited(this.#batch.toFront(place, this.#take()));
  }

  /** Clears the read and returns its end offset. */
  #take(): number {
    const end = this.#at + this.#length;
    this.#length = 0;
    return end;
  }
}
