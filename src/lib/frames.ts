/** The layout of a length-prefixed frame: a header that ends in a big-endian length, then the payload. */
export type FrameFormat = {
  /** Header bytes before the length. */
  readonly lengthOffset?: number;
  readonly lengthBytes: 2 | 3 | 4;
  /** The largest payload that a reader accepts, and what it throws for a larger one. */
  readonly limit?: { readonly maxBytes: number; readonly error: (length: number) => Error };
};

type Frame = { readonly header: Buffer; readonly payload: Buffer };

/** Prefixes a copy of the payload with its length. */
export function encodeFrame(format: FrameFormat, payload: Uint8Array): Buffer {
  const { lengthOffset = 0, lengthBytes } = format;
  const bytes = Buffer.allocUnsafe(lengthOffset + lengthBytes + payload.byteLength);
  bytes.fill(0, 0, lengthOffset);
  bytes.writeUIntBE(payload.byteLength, lengthOffset, lengthBytes);
  bytes.set(payload, lengthOffset + lengthBytes);
  return bytes;
}

/** Splits a byte stream into frames, in linear time however it is chunked. */
export class FrameReader {
  readonly #format: FrameFormat;
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;
  #neededBytes = 0;

  constructor(format: FrameFormat) {
    this.#format = format;
  }

  /** Bytes of an incomplete frame. At the end of the stream, more than zero means truncation. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Returns the frames that `chunk` completes. Throws as soon as a header exceeds the limit. */
  push(chunk: Uint8Array): readonly Frame[] {
    this.#pending.push(chunk);
    this.#pendingBytes += chunk.byteLength;
    // Joining only when a frame can be complete keeps a large one from being copied per chunk.
    if (this.#pendingBytes < this.#neededBytes) return [];
    const { lengthOffset = 0, lengthBytes, limit } = this.#format;
    const headerBytes = lengthOffset + lengthBytes;
    const frames: Frame[] = [];
    let rest = Buffer.concat(this.#pending);
    for (;;) {
      this.#neededBytes = headerBytes;
      if (rest.byteLength < headerBytes) break;
      const length = rest.readUIntBE(lengthOffset, lengthBytes);
      if (limit !== undefined && length > limit.maxBytes) throw limit.error(length);
      this.#neededBytes += length;
      if (rest.byteLength < this.#neededBytes) break;
      frames.push({
        header: rest.subarray(0, headerBytes),
        payload: rest.subarray(headerBytes, this.#neededBytes),
      });
      rest = rest.subarray(this.#neededBytes);
    }
    this.#pending = rest.byteLength === 0 ? [] : [rest];
    this.#pendingBytes = rest.byteLength;
    return frames;
  }
}
