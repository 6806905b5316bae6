// Parses address ranges: an IP address, a CIDR network, or the keyword `private`.

import { parseBindAddress } from "./port-address.ts";

export const privateKeyword = "private";

/** The ranges that `private` expands to. */
export const privateRanges: readonly string[] = [
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "127.0.0.0/8",
  "fc00::/7",
  "::1",
];

export const addressRangeSyntax = "an address, a network such as `10.0.0.0/8`, or `private`";

type Range = { readonly address: string; readonly hostBits: number };

export function isAddressRange(text: string): boolean {
  return parseAddressRanges(text).length > 0;
}

/** Parses an address, a CIDR network or `private`. Empty if the text is invalid. */
export function parseAddressRanges(text: string): readonly Range[] {
  if (text === privateKeyword) return privateRanges.flatMap(parseAddressRanges);
  const [, address = "", length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const width = address.includes(":") ? 128 : 32;
  const hostBits = width - Number(length ?? width);
  const isValid = address !== "" && parseBindAddress(address) !== undefined && hostBits >= 0;
  return isValid ? [{ address, hostBits }] : [];
}
