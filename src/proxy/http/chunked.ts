// An incremental parser for HTTP/1.1 chunked transfer coding.

import { mayTrail } from "./known-fields.ts";
import { isFieldText, isToken } from "./octets.ts";

/** Size limits of a chunk extension and of the trailer section. */
const extensionMaxBytes = 256;
const trailersMaxBytes = 8192;
/** Twelve hexadecimal digits fit in a safe integer. */
const sizeMaxDigits = 12;

const lineFeed = 10;
const carriageReturn = 13;
const tab = 9;
const space = 32;
const semicolon = 59;

type State =
  | "size-first"
  | "size"
  | "padding"
  | "extension"
  | "size-line-feed"
  | "data"
  | "data-return"
  | "data-line-feed"
  | "trailer-start"
  | "trailer"
  | "trailer-line-feed"
  | "last-line-feed"
  | "done";

const beforeTrailers: ReadonlySet<State> = new Set<State>([
  "size-first",
  "size",
  "extension",
  "size-line-feed",
  "data",
  "data-return",
  "data-line-feed",
]);

/**
 * Tracks the framing of a chunked body across arbitrary read boundaries, without copying. Trailers
 * are held back for filtering, so the caller writes `ending` once `isDone`.
 */
export class ChunkedScanner {
  #state: State = "size-first";
  #left = 0;
  #digits = 0;
  #extensionBytes = 0;
  #trailerBytes = 0;
  #consumed = 0;
  #trailers = "";
  readonly #allowsPadding: boolean;

  /**
   * `allowsPadding` accepts whitespace after a size. It is safe only if the caller reframes the
   * data.
   */
  constructor({ allowsPadding = false } = {}) {
    this.#allowsPadding = allowsPadding;
  }

  /** The text after the last chunk's line: the allowed trailers and the blank line. */
  get ending(): string {
    if (this.#trailers === "") return "\r\n";
    const kept = this.#trailers.split("\n").filter((line) => mayTrail(line));
    return [...kept, "\r\n"].join("\r\n");
  }

  get isDone(): boolean {
    return this.#state === "done";
  }

  /** The offset after the last body byte that the latest scan consumed. */
  get consumed(): number {
    return this.#consumed;
  }

  /**
   * Returns the offset up to which bytes may be forwarded, or -1 if the framing is invalid. Calls
   * `onData` with the range of each chunk's data.
   */
  scan(
    bytes: Uint8Array,
    start: number,
    end: number,
    onData?: (start: number, end: number) => void,
  ): number {
    let position = start;
    let forward = start;
    while (position < end && this.#state !== "done") {
      if (this.#state === "data") {
        const taken = Math.min(this.#left, end - position);
        onData?.(position, position + taken);
        this.#left -= taken;
        position += taken;
        if (this.#left === 0) this.#state = "data-return";
      } else {
        if (!this.#takeOctet(bytes[position] ?? 0)) return -1;
        position += 1;
      }
      // The last chunk's line (`0` and CRLF) is forwarded, but nothing after it.
      if (beforeTrailers.has(this.#state) || this.#isAtTrailers) forward = position;
    }
    this.#consumed = position;
    return forward;
  }

  /** Whether the previous byte ended the last chunk's line. */
  get #isAtTrailers(): boolean {
    return this.#state === "trailer-start" && this.#trailerBytes === 0;
  }

  #takeOctet(octet: number): boolean {
    switch (this.#state) {
      case "size-first":
      case "size":
        return this.#takeSize(octet);
      case "padding":
        return this.#takeSizeEnd(octet);
      case "extension":
        if (octet === carriageReturn) return this.#go("size-line-feed");
        this.#extensionBytes += 1;
        return isFieldText[octet] === 1 && this.#extensionBytes <= extensionMaxBytes;
      case "size-line-feed":
        this.#digits = 0;
        this.#extensionBytes = 0;
        return octet === lineFeed && this.#go(this.#left === 0 ? "trailer-start" : "data");
      case "data-return":
        return octet === carriageReturn && this.#go("data-line-feed");
      case "data-line-feed":
        return octet === lineFeed && this.#go("size-first");
      case "trailer-start":
        if (octet === carriageReturn) return this.#go("last-line-feed");
        this.#trailerBytes += 1;
        this.#trailers += String.fromCharCode(lineFeed, octet);
        return isToken[octet] === 1 && this.#go("trailer");
      case "trailer":
        if (octet === carriageReturn) return this.#go("trailer-line-feed");
        this.#trailerBytes += 1;
        this.#trailers += String.fromCharCode(octet);
        return isFieldText[octet] === 1 && this.#trailerBytes <= trailersMaxBytes;
      case "trailer-line-feed":
        return octet === lineFeed && this.#go("trailer-start");
      case "last-line-feed":
        return octet === lineFeed && this.#go("done");
      default:
        return false;
    }
  }

  #takeSize(octet: number): boolean {
    const value = hexadecimal(octet);
    if (value >= 0) {
      this.#digits += 1;
      this.#left = this.#left * 16 + value;
      return this.#digits <= sizeMaxDigits && this.#go("size");
    }
    return this.#state === "size" && this.#takeSizeEnd(octet);
  }

  #takeSizeEnd(octet: number): boolean {
    if (this.#allowsPadding && (octet === space || octet === tab)) {
      this.#extensionBytes += 1;
      return this.#extensionBytes <= extensionMaxBytes && this.#go("padding");
    }
    if (octet === carriageReturn) return this.#go("size-line-feed");
    return octet === semicolon && this.#go("extension");
  }

  #go(state: State): true {
    this.#state = state;
    return true;
  }
}

function hexadecimal(octet: number): number {
  if (octet >= 48 && octet <= 57) return octet - 48;
  const lower = octet | 0x20;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}
