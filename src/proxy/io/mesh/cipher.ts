import { createCipheriv, createDecipheriv, randomInt } from "node:crypto";
import type { Sodium } from "libsodium";
import { headerBytes, payloadMaxBytes, writeNumber } from "../../call-frames.ts";
import { Room } from "../sockets/room.ts";

/** A record: the length of its text (4, big-endian), the text enciphered, its tag (16). */
export const lengthBytes = 4;
export const addedBytes = lengthBytes + 16;
export const textMaxBytes = 2 * (headerBytes + payloadMaxBytes);
/** Up to here libsodium is done before `node:crypto` has made its cipher object and its buffers. */
export const shortMaxBytes = 2_048;
export const keyBytes = 32;
const nonceBytes = 12;
const algorithm = "chacha20-poly1305";

const long = { record: Room.of(textMaxBytes + addedBytes), text: Room.of(textMaxBytes) };
let short: ShortRecords | undefined;
let loading: Promise<boolean> | undefined;

/** False where its WebAssembly does not run. There, and until then, `node:crypto` does all. */
export function loadSodium(): Promise<boolean> {
  loading ??= import("libsodium")
    .then(({ default: load }) => load({ getRandomValue: () => randomInt(2 ** 32) }))
    .then((sodium) => {
      if (sodium._sodium_init() >= 0) short = new ShortRecords(sodium);
      return short !== undefined;
    })
    .catch(() => false);
  return loading;
}

/**
 * ChaCha20-Poly1305 (RFC 8439) for the records of one direction. The nonce is their count, from 1,
 * so that one which is repeated, left out or moved does not open.
 */
export class Cipher {
  readonly #keyAndNonce = new Uint8Array(keyBytes + nonceBytes);
  readonly #key = this.#keyAndNonce.subarray(0, keyBytes);
  readonly #nonce = this.#keyAndNonce.subarray(keyBytes);

  constructor(key: Uint8Array) {
    if (key.length !== keyBytes)
      throw new Error(`A key has ${keyBytes} octets, not ${key.length}.`);
    this.#key.set(key);
  }

  /** The record is lent, until any cipher is used again. */
  seal(text: Uint8Array): Uint8Array {
    this.#count();
    return short !== undefined && text.length <= shortMaxBytes
      ? short.seal(text, this.#keyAndNonce)
      : this.#sealLong(text);
  }

  /** The text is lent, until any cipher opens again. Undefined for a record that is not genuine. */
  open(record: Uint8Array): Uint8Array | undefined {
    this.#count();
    return short !== undefined && record.length <= shortMaxBytes + addedBytes
      ? short.open(record, this.#keyAndNonce)
      : this.#openLong(record);
  }

  /** Apart, for V8 is slow to optimise a function of which little is run. */
  #sealLong(text: Uint8Array): Uint8Array {
    const { length } = text;
    const record = long.record.first(length + addedBytes);
    const cipher = createCipheriv(algorithm, this.#key, this.#nonce);
    writeNumber(record, 0, length);
    move(cipher.update(text), record, lengthBytes);
    cipher.final();
    record.set(cipher.getAuthTag(), lengthBytes + length);
    return record;
  }

  #openLong(record: Uint8Array): Uint8Array | undefined {
    const length = record.length - addedBytes;
    const cipher = createDecipheriv(algorithm, this.#key, this.#nonce);
    const tagAt = lengthBytes + length;
    move(cipher.update(record.subarray(lengthBytes, tagAt)), long.text.bytes, 0);
    try {
      cipher.setAuthTag(record.subarray(tagAt)).final();
      return long.text.first(length);
    } catch {
      return undefined;
    }
  }

  #count(): void {
    const nonce = this.#nonce;
    for (let at = nonceBytes - 1; at >= 0; at--) {
      nonce[at] = (nonce[at] ?? 0) + 1;
      if (nonce[at] !== 0) return;
    }
  }
}

/** Frees the source at once: left to the collector, such buffers cost more than the cipher does. */
function move(from: Buffer<ArrayBuffer>, to: Uint8Array, at: number): void {
  to.set(from, at);
  if (from.length === from.buffer.byteLength) from.buffer.transfer(0);
}

/** The same by libsodium, in places of its memory that all ciphers of this thread use in turn. */
class ShortRecords {
  readonly #encrypt: Sodium["_crypto_aead_chacha20poly1305_ietf_encrypt"];
  readonly #decrypt: Sodium["_crypto_aead_chacha20poly1305_ietf_decrypt"];
  readonly #memory: Uint8Array;
  readonly #at: Readonly<Record<"key" | "nonce" | "record" | "sealed" | "text", number>>;
  readonly #record: Room;
  readonly #text: Room;

  constructor(sodium: Sodium) {
    this.#encrypt = sodium._crypto_aead_chacha20poly1305_ietf_encrypt;
    this.#decrypt = sodium._crypto_aead_chacha20poly1305_ietf_decrypt;
    const key = sodium._malloc(keyBytes + nonceBytes);
    const record = sodium._malloc(shortMaxBytes + addedBytes);
    const text = sodium._malloc(shortMaxBytes);
    this.#at = { key, nonce: key + keyBytes, record, sealed: record + lengthBytes, text };
    // It would move only if more were allocated.
    this.#memory = sodium.HEAPU8;
    this.#record = new Room(Buffer.from(this.#memory.buffer, record, shortMaxBytes + addedBytes));
    this.#text = new Room(Buffer.from(this.#memory.buffer, text, shortMaxBytes));
  }

  seal(text: Uint8Array, keyAndNonce: Uint8Array): Uint8Array {
    const at = this.#at;
    this.#memory.set(keyAndNonce, at.key);
    this.#memory.set(text, at.sealed);
    writeNumber(this.#record.bytes, 0, text.length);
    this.#encrypt(at.sealed, 0, at.sealed, text.length, 0, 0, 0, 0, 0, at.nonce, at.key);
    return this.#record.first(text.length + addedBytes);
  }

  open(record: Uint8Array, keyAndNonce: Uint8Array): Uint8Array | undefined {
    const at = this.#at;
    this.#memory.set(keyAndNonce, at.key);
    this.#memory.set(record, at.record);
    const size = record.length - lengthBytes;
    const status = this.#decrypt(at.text, 0, 0, at.sealed, size, 0, 0, 0, 0, at.nonce, at.key);
    return status === 0 ? this.#text.first(record.length - addedBytes) : undefined;
  }
}
