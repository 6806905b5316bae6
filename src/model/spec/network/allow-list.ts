// Matches and combines lists of the client addresses that may use a route or port.

import ipaddr from "ipaddr.js";
import { parseAddressRanges } from "./address-ranges.ts";

type Address = ipaddr.IPv4 | ipaddr.IPv6;
type Network = { readonly address: Address; readonly prefixLength: number };

/** Invalid entries match nothing. IPv4 clients never match an IPv6 network, not even `::/0`. */
export class AllowList {
  readonly #networks: readonly Network[];

  constructor(ranges: readonly string[]) {
    this.#networks = parseNetworks(ranges);
  }

  has(text: string): boolean {
    const address = parseAddress(text);
    return address !== undefined && this.#networks.some((network) => contains(network, address));
  }
}

/** Returns the list of the addresses that both lists allow. An absent list allows everyone. */
export function intersectRanges(
  first: readonly string[] | undefined,
  second: readonly string[] | undefined,
): string[] | undefined {
  if (first === undefined || second === undefined) return (first ?? second)?.slice();
  const others = parseNetworks(second);
  const common = parseNetworks(first).flatMap((one) =>
    others.flatMap((other) => {
      const [wide, narrow] = one.prefixLength < other.prefixLength ? [one, other] : [other, one];
      return contains(wide, narrow.address) ? `${narrow.address}/${narrow.prefixLength}` : [];
    }),
  );
  return [...new Set(common)];
}

function contains(network: Network, address: Address): boolean {
  if (network.address.kind() !== address.kind()) return false;
  return address.match(network.address, network.prefixLength);
}

function parseNetworks(ranges: readonly string[]): readonly Network[] {
  return ranges.flatMap(parseAddressRanges).flatMap((range) => {
    const address = parseAddress(range.address.replace(/^\[(.*)\]$/, "$1"));
    const prefixLength = (address?.kind() === "ipv4" ? 32 : 128) - range.hostBits;
    return address === undefined || prefixLength < 0 ? [] : { address, prefixLength };
  });
}

/** An IPv4-mapped address is returned as IPv4. */
function parseAddress(text: string): Address | undefined {
  if (text.includes(":")) return ipaddr.IPv6.isValid(text) ? ipaddr.process(text) : undefined;
  return ipaddr.IPv4.isValid(text) ? ipaddr.IPv4.parse(text) : undefined;
}
