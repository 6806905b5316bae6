const shortBytes = 2_048;

/** A reusable buffer that caches views of its first bytes. */
export class ScratchBuffer {
  readonly bytes: Buffer;
  /** Views by length. Creating one costs as much as parsing a request head. */
  readonly #views = new Array<Buffer | undefined>(shortBytes);

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  static allocate(length: number): ScratchBuffer {
    return new ScratchBuffer(Buffer.allocUnsafeSlow(length));
  }

  first(length: number): Buffer {
    if (length >= shortBytes) return this.bytes.subarray(0, length);
    this.#views[length] ??= this.bytes.subarray(0, length);
    return this.#views[length];
  }

  /** Moves a range to the start, which for a short one is cheaper than creating a view. */
  toFront(start: number, end: number): Buffer {
    this.bytes.copyWithin(0, start, end);
    return this.first(end - start);
  }

  isFront(view: Buffer): boolean {
    return view.length < shortBytes && this.#views[view.length] === view;
  }
}
