// The protobuf wire format, without a schema.

import { StatusError } from "../status.ts";
import { maxValues, tooManyValues } from "./json.ts";

export type WireValue = number | Uint8Array;

const wireTypes = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 };
const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** The fields of one message. Nested messages are parsed on demand, and share its budget. */
export class WireMessage {
  readonly #fields = new Map<number, WireValue[]>();
  readonly #bytes: Uint8Array;
  readonly #budget: { values: number };
  #offset = 0;

  constructor(bytes: Uint8Array, budget = { values: maxValues }) {
    this.#bytes = bytes;
    this.#budget = budget;
    while (this.#offset < bytes.length) {
      if (--budget.values < 0) throw tooManyValues();
      const tag = this.#readVarint();
      const values = this.all(tag >>> 3);
      values.push(this.#readValue(tag & 7));
      this.#fields.set(tag >>> 3, values);
    }
  }

  all(number: number): WireValue[] {
    return this.#fields.get(number) ?? [];
  }

  integer(number: number): number | undefined {
    const value = this.all(number).at(-1);
    return value === undefined ? undefined : toInteger(value);
  }

  text(number: number): string {
    return toText(this.all(number).at(-1));
  }

  message(number: number): WireMessage {
    return this.parse(this.all(number).at(-1));
  }

  messages(number: number): WireMessage[] {
    return this.all(number).map((value) => this.parse(value));
  }

  parse(value: WireValue | undefined): WireMessage {
    return new WireMessage(toBytes(value), this.#budget);
  }

  #readValue(wireType: number): WireValue {
    if (wireType === wireTypes.varint) return this.#readVarint();
    if (wireType === wireTypes.bytes) return this.#readBytes(this.#readVarint());
    if (wireType === wireTypes.fixed64) return this.#readBytes(8);
    if (wireType === wireTypes.fixed32) return this.#readBytes(4);
    throw malformed(`unknown wire type ${wireType}`);
  }

  #readVarint(): number {
    let value = 0n;
    for (let shift = 0n; shift < 64n; shift += 7n) {
      const byte = this.#bytes[this.#offset++];
      if (byte === undefined) break;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return Number(BigInt.asIntN(64, value));
    }
    throw malformed("a number does not end");
  }

  #readBytes(length: number): Uint8Array {
    const start = this.#offset;
    this.#offset += length;
    if (length < 0 || this.#offset > this.#bytes.length) throw malformed("a field is truncated");
    return this.#bytes.subarray(start, this.#offset);
  }
}

export function toInteger(value: WireValue = 0): number {
  if (typeof value !== "number") throw malformed("a numeric field holds bytes");
  return value;
}

export function toBytes(value: WireValue = new Uint8Array()): Uint8Array {
  if (typeof value === "number") throw malformed("a string or message field holds a number");
  return value;
}

export function toText(value: WireValue | undefined): string {
  return utf8.decode(toBytes(value));
}

export function malformed(problem: string): StatusError {
  return new StatusError("BadRequest", `the body is not valid protobuf: ${problem}`);
}
