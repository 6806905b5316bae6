// Writes the MessagePack of a large object in chunks. Joined, they equal `packr.pack(object)`.

import { Packr } from "msgpackr";

export const packr = new Packr({ useRecords: false });

const markers = { array16: 0xdc, array32: 0xdd, map16: 0xde };
/** Shorter lists have another header, and are packed whole. */
const minSplitLength = 16;

/** Each item of a long list is one chunk, and is packed when it is requested. */
export function* packChunks(value: unknown): Generator<Uint8Array, undefined> {
  if (Array.isArray(value) && value.length >= minSplitLength) {
    yield value.length < 2 ** 16
      ? encodeHeader(markers.array16, value.length, 2)
      : encodeHeader(markers.array32, value.length, 4);
    for (const item of value) yield packr.pack(item);
  } else if (value instanceof Object && value.constructor === Object) {
    const fields = Object.entries(value);
    // msgpackr uses this form even for small objects.
    yield encodeHeader(markers.map16, fields.length, 2);
    for (const [name, field] of fields) {
      yield packr.pack(name);
      yield* packChunks(field);
    }
  } else {
    yield packr.pack(value);
  }
}

function encodeHeader(marker: number, length: number, lengthBytes: number): Uint8Array {
  const header = Buffer.alloc(1 + lengthBytes);
  header.writeUInt8(marker);
  header.writeUIntBE(length, 1, lengthBytes);
  return header;
}
