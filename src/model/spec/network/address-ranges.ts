import { readAddress } from "./port-address.ts";

/** What the word `private` stands for. */
const privateRanges = [
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "127.0.0.0/8",
  "fc00::/7",
  "::1",
];

export const rangeShapes = "an address, a network such as `10.0.0.0/8`, or `private`";

type Range = { readonly hostBits: bigint; readonly network: bigint };

export function isAddressRange(text: string): boolean {
  return rangesOf(text).length > 0;
}

/** Networks of IPv4 and IPv6. A text that names none adds nobody. */
export class AddressRanges {
  readonly #ranges: readonly Range[];

  constructor(texts: readonly string[]) {
    this.#ranges = texts.flatMap(rangesOf);
  }

  has(address: string): boolean {
    const bits = addressBits(address);
    if (bits === undefined) return false;
    return this.#ranges.some(({ hostBits, network }) => bits >> hostBits === network);
  }
}

function rangesOf(text: string): readonly Range[] {
  if (text === "private") return privateRanges.flatMap(rangesOf);
  const [, address = "", length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bits = addressBits(address);
  const width = address.includes(":") ? 128 : 32;
  const hostBits = BigInt(width - Number(length ?? width));
  return bits === undefined || hostBits < 0n ? [] : [{ hostBits, network: bits >> hostBits }];
}

/** The 128 bits of an address; one of IPv4 as IPv6 maps it. */
export function addressBits(text: string): bigint | undefined {
  const known = text === "" ? undefined : readAddress(text);
  if (known === undefined) return undefined;
  const address = known || (text.includes(".") ? "0.0.0.0" : "::");
  if (!address.includes(":")) {
    return BigInt(address.split(".").reduce((bits, octet) => bits * 256 + Number(octet), 0xffff));
  }
  const [left = [], right = []] = address.split("::").map((half) => half.split(":"));
  const groups = [...left, ...new Array(8 - left.length - right.length).fill(""), ...right];
  return BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}
