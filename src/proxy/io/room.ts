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
}
