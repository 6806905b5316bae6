import { neighbour } from "../test-hosts.ts";

/** The external network of the test cluster, which one neighbouring host simulates. */

/** The port of the neighbour's probe server. */
export const outsidePort = 9_000;

/** Every name in this domain resolves to this address. */
export const wildcard = { domain: "corp.test", address: "10.98.0.200" } as const;

export const resolvConf = `nameserver ${neighbour.address}\nsearch ${wildcard.domain}\n`;

/** More records than fit in a datagram, even with EDNS. */
export const manyAddresses = Array.from({ length: 100 }, (_, i) => `10.98.0.${100 + i}`);

export const outsideNames: ReadonlyMap<string, readonly string[]> = new Map([
  ["www.outside.test", [neighbour.address]],
  ["pinned.outside.test", [neighbour.address]],
  ["many.outside.test", manyAddresses],
]);
