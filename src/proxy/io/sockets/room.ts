const shortBytes = 2_048;

/** Memory that is used again and again, from its start. */
export class Room {
  readonly bytes: Buffer;
  /** Of the short lengths, made once each: a view costs as much as reading a head does. */
  readonly #views = new Array<Buffer | undefined>(shortBytes);

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  static of(length: number): Room {
    return new Room(Buffer.allocUnsafeSlow(length));
  }

  first(length: number): Buffer {
    if (length >= shortBytes) return this.bytes.subarray(0, length);
    this.#views[length] ??= this.bytes.subarray(0, length);
    return this.#views[length];
  }

  /** Moves a part to the start, which for a short one is cheaper than a view of its own. */
  toFront(start: number, end: number): Buffer {
    this.bytes.copyWithin(0, start, end);
    return this.first(end - start);
  }

  isFront(view: Buffer): boolean {
    return view.length < shortBytes && this.#views[view.length] === view;
  }
}
