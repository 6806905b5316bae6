import ipaddr from "ipaddr.js";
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

const ipv4MappedPrefix = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

export const rangeShapes = "an address, a network such as `10.0.0.0/8`, or `private`";

type Range = [network: ipaddr.IPv6, prefixLength: number];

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
    const parsed = parseIp(address);
    return parsed !== undefined && this.#ranges.some((range) => parsed.match(range));
  }
}

function rangesOf(text: string): readonly Range[] {
  if (text === "private") return privateRanges.flatMap(rangesOf);
  const [, address = "", length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const network = parseIp(address);
  const width = address.includes(":") ? 128 : 32;
  const hostBits = width - Number(length ?? width);
  return network === undefined || hostBits < 0 ? [] : [[network, 128 - hostBits]];
}

/** Parses an IP address strictly. An IPv4 address is returned in its IPv4-mapped IPv6 form. */
export function parseIp(text: string): ipaddr.IPv6 | undefined {
  const known = text === "" ? undefined : readAddress(text);
  if (known === undefined) return undefined;
  const address = known || (text.includes(".") ? "0.0.0.0" : "::");
  if (address.includes(":")) return ipaddr.IPv6.parse(address);
  // Runs per request. `toIPv4MappedAddress` would format and parse the address a second time.
  return new ipaddr.IPv6([...ipv4MappedPrefix, ...address.split(".").map(Number)]);
}

/** The /64 prefix of an IPv6 address, such as `2001:db8:0:1`. Empty for an invalid address. */
export function ipv6Network(address: string): string {
  return parseIp(address)?.toNormalizedString().split(":", 4).join(":") ?? "";
}
