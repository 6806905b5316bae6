// An incremental parser for HTTP/1.1 chunked transfer coding.

import { isFieldText, isToken } from "./byte-classes.ts";
import { isAllowedTrailer } from "./known-fields.ts";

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
  #remaining = 0;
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
    const kept = this.#trailers.split("\n").filter((line) => isAllowedTrailer(line));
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
        const taken = Math.min(this.#remaining, end - position);
        onData?.(position, position + taken);
        this.#remaining -= taken;
        position += taken;
        if (this.#remaining === 0) this.#state = "data-return";
      } else {
        if (!this.#takeByte(bytes[position] ?? 0)) return -1;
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

  #takeByte(byte: number): boolean {
    switch (this.#state) {
      case "size-first":
      case "size":
        return this.#takeSize(byte);
      case "padding":
        return this.#takeSizeEnd(byte);
      case "extension":
        if (byte === carriageReturn) return this.#enter("size-line-feed");
        this.#extensionBytes += 1;
        return isFieldText[byte] === 1 && this.#extensionBytes <= extensionMaxBytes;
      case "size-line-feed":
        this.#digits = 0;
        this.#extensionBytes = 0;
        return byte === lineFeed && this.#enter(this.#remaining === 0 ? "trailer-start" : "data");
      case "data-return":
        return byte === carriageReturn && this.#enter("data-line-feed");
      case "data-line-feed":
        return byte === lineFeed && this.#enter("size-first");
      case "trailer-start":
        if (byte === carriageReturn) return this.#enter("last-line-feed");
        this.#trailerBytes += 1;
        this.#trailers += String.fromCharCode(lineFeed, byte);
        return isToken[byte] === 1 && this.#enter("trailer");
      case "trailer":
        if (byte === carriageReturn) return this.#enter("trailer-line-feed");
        this.#trailerBytes += 1;
        this.#trailers += String.fromCharCode(byte);
        return isFieldText[byte] === 1 && this.#trailerBytes <= trailersMaxBytes;
      case "trailer-line-feed":
        return byte === lineFeed && this.#enter("trailer-start");
      case "last-line-feed":
        return byte === lineFeed && this.#enter("done");
      default:
        return false;
    }
  }

  #takeSize(byte: number): boolean {
    const value = parseHexDigit(byte);
    if (value >= 0) {
      this.#digits += 1;
      this.#remaining = this.#remaining * 16 + value;
      return this.#digits <= sizeMaxDigits && this.#enter("size");
    }
    return this.#state === "size" && this.#takeSizeEnd(byte);
  }

  #takeSizeEnd(byte: number): boolean {
    if (this.#allowsPadding && (byte === space || byte === tab)) {
      this.#extensionBytes += 1;
      return this.#extensionBytes <= extensionMaxBytes && this.#enter("padding");
    }
    if (byte === carriageReturn) return this.#enter("size-line-feed");
    return byte === semicolon && this.#enter("extension");
  }

  #enter(state: State): true {
    this.#state = state;
    return true;
  }
}

function parseHexDigit(byte: number): number {
  if (byte >= 48 && byte <= 57) return byte - 48;
  const lower = byte | 0x20;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}
