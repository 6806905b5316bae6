// A msgpack codec that bounds the number and nesting of values in untrusted input.

import { Packr } from "msgpackr";
import { NetworkError } from "./errors.ts";

/** Far more than any peer message needs, except for long lists. */
const defaultMaxValues = 2 ** 17;
/** Maximum nesting of arrays and maps. */
const maxDepth = 16;

/** A decoded msgpack value header, which is `head` bytes long. */
type ValueHeader =
  | { readonly kind: "bytes"; readonly head: number; readonly bytes: number }
  | { readonly kind: "list"; readonly head: number; readonly values: number };

/**
 * Encodes messages between nodes. A value costs the sender one byte but the receiver an object, and
 * millions fit in a frame, so values are counted before any is allocated.
 */
export class PeerCodec {
  readonly #packr = new Packr({ useRecords: false });
  readonly #maxValues: number;

  constructor({ maxValues = defaultMaxValues }: { readonly maxValues?: number } = {}) {
    this.#maxValues = maxValues;
  }

  pack(value: unknown): Uint8Array {
    return this.#packr.pack(value);
  }

  /** @throws NetworkError `too_large`, or a msgpack decoding error. */
  unpack(bytes: Uint8Array): unknown {
    assertBounded(bytes, this.#maxValues);
    return this.#packr.unpack(bytes);
  }
}

/** Scans the headers of all values and skips their payloads. */
function assertBounded(bytes: Uint8Array, maxValues: number): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  /** Remaining values in each open array or map. */
  const open = [1];
  let values = 1;
  let offset = 0;
  while (open.length > 0) {
    const last = open.length - 1;
    const remaining = open[last] ?? 0;
    if (remaining === 0) {
      open.pop();
      continue;
    }
    open[last] = remaining - 1;
    const header = readValueHeader(view, offset);
    offset += header.head;
    if (header.kind === "bytes") {
      offset += header.bytes;
      continue;
    }
    values += header.values;
    if (values > maxValues) {
      throw new NetworkError(
        "too_large",
        `A peer's message has more than ${maxValues} values. If this persists, check that all nodes run the same version.`,
      );
    }
    open.push(header.values);
    if (open.length > maxDepth) {
      throw new NetworkError(
        "too_large",
        `A peer's message is nested more than ${maxDepth} levels deep. If this persists, check that all nodes run the same version.`,
      );
    }
  }
}

/** @throws RangeError past the end, NetworkError for a type that Skein never sends. */
function readValueHeader(view: DataView, offset: number): ValueHeader {
  const first = view.getUint8(offset);
  if (first < 0x80 || first >= 0xe0) return scalar(0);
  if (first < 0x90) return { kind: "list", head: 1, values: 2 * (first & 0x0f) };
  if (first < 0xa0) return { kind: "list", head: 1, values: first & 0x0f };
  if (first < 0xc0) return scalar(first & 0x1f);
  return readLongHeader(view, offset, first);
}

/** @see https://github.com/msgpack/msgpack/blob/master/spec.md */
function readLongHeader(view: DataView, offset: number, first: number): ValueHeader {
  switch (first) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      return scalar(0);
    case 0xcc: // 8-bit integers
    case 0xd0:
      return scalar(1);
    case 0xcd:
    case 0xd1:
      return scalar(2);
    case 0xca:
    case 0xce:
    case 0xd2:
      return scalar(4);
    case 0xcb:
    case 0xcf:
    case 0xd3:
      return scalar(8);
    case 0xc4: // bin and str
    case 0xd9:
      return { kind: "bytes", head: 2, bytes: view.getUint8(offset + 1) };
    case 0xc5:
    case 0xda:
      return { kind: "bytes", head: 3, bytes: view.getUint16(offset + 1) };
    case 0xc6:
    case 0xdb:
      return { kind: "bytes", head: 5, bytes: view.getUint32(offset + 1) };
    case 0xdc: // arrays
      return { kind: "list", head: 3, values: view.getUint16(offset + 1) };
    case 0xdd:
      return { kind: "list", head: 5, values: view.getUint32(offset + 1) };
    case 0xde: // maps
      return { kind: "list", head: 3, values: 2 * view.getUint16(offset + 1) };
    case 0xdf:
      return { kind: "list", head: 5, values: 2 * view.getUint32(offset + 1) };
    case 0xd4: // fixext 1; type 0 encodes `undefined`
      if (view.getUint8(offset + 1) === 0) return scalar(2);
      break;
    default:
      break;
  }
  throw new NetworkError(
    "too_large",
    `A peer's message has a value of unsupported type ${first}. If this persists, check that all nodes run the same version.`,
  );
}

function scalar(bytes: number): ValueHeader {
  return { kind: "bytes", head: 1, bytes };
}
