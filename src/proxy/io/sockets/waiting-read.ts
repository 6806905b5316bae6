import { turn } from "./turn.ts";

const waitingMaxBytes = 2_048;

type Owner = { onWaited(lent: Buffer): void };

/** The one short read of a socket that may wait for the end of the turn. */
export class WaitingRead {
  readonly #batch: typeof turn.reads;
  readonly #owner: Owner;
  #at = 0;
  #length = 0;

  constructor(batch: typeof turn.reads, owner: Owner) {
    this.#batch = batch;
    this.#owner = owner;
  }

  /** False when this one cannot wait. Then `deliver` has to come before it. */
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

  /** Ahead of time: before the socket's next read or its end is acted on. */
  deliver(): void {
    const end = this.#take();
    if (end > this.#at) this.#owner.onWaited(this.#batch.bytes.subarray(this.#at, end));
  }

  /** All reads before `place` are done with, so the start of the batch is free. */
  deliverInTurn(place: number): void {
    // It was delivered ahead of time, and may have a later place by now.
    if (this.#length === 0 || place !== this.#at) return;
    this.#owner.onWaited(this.#batch.toFront(place, this.#take()));
  }

  /** Where it ends. */
  #take(): number {
    const end = this.#at + this.#length;
    this.#length = 0;
    return end;
  }
}
