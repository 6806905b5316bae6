import { addedBytes, Cipher, lengthBytes, textMaxBytes } from "./cipher.ts";

const recordMaxBytes = textMaxBytes + addedBytes;

/** Seals what one end of a link says, and opens what it hears. */
export class Records {
  readonly #sending: Cipher;
  readonly #receiving: Cipher;
  /** Octets of the present record that have arrived. */
  #seen = 0;
  #length = 0;
  /** Where a record that comes in pieces is put together. */
  #room = Buffer.alloc(0);

  constructor(keys: { readonly sending: Uint8Array; readonly receiving: Uint8Array }) {
    this.#sending = new Cipher(keys.sending);
    this.#receiving = new Cipher(keys.receiving);
  }

  /** The record is lent. */
  seal(text: Uint8Array): Uint8Array {
    return this.#sending.seal(text);
  }

  /**
   * Lends the text of each whole record to the reader. False at the first that is not genuine, or
   * that the reader refuses; nothing may be read after that.
   */
  open(chunk: Uint8Array, reader: { read(text: Uint8Array): boolean }): boolean {
    for (let at = 0; at < chunk.length; ) {
      const had = this.#seen;
      const header = Math.min(lengthBytes - had, chunk.length - at);
      for (let i = 0; i < header; i++) this.#length = this.#length * 256 + (chunk[at + i] ?? 0);
      // With a part of the length this is too small, but more than the chunk has left.
      const size = this.#length + addedBytes;
      if (size > recordMaxBytes) return false;
      const taken = Math.min(size - had, chunk.length - at);
      const piece = taken === chunk.length ? chunk : chunk.subarray(at, at + taken);
      at += taken;
      const record = taken === size ? piece : this.#collect(piece, size);
      if (record === undefined) return true;
      this.#seen = 0;
      this.#length = 0;
      const text = this.#receiving.open(record);
      if (text === undefined || !reader.read(text)) return false;
    }
    return true;
  }

  /** The record, once this piece has made it whole. */
  #collect(piece: Uint8Array, size: number): Uint8Array | undefined {
    if (this.#room.length < size) {
      this.#room = Buffer.concat([this.#room], Math.min(2 * size, recordMaxBytes));
    }
    this.#room.set(piece, this.#seen);
    this.#seen += piece.length;
    return this.#seen < size ? undefined : this.#room.subarray(0, size);
  }
}
