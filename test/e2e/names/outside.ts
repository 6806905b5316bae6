import { neighbour } from "../machines.ts";

/** The world around the test machines. All of it is their neighbour. */

/** Where the neighbour answers as the probe does. */
export const outsidePort = 9_000;

/** Every name below it exists, and has this address. */
export const wildcard = { domain: "corp.test", address: "10.98.0.200" } as const;

export const resolvConf = `nameserver ${neighbour.address}\nsearch ${wildcard.domain}\n`;

/** More than a datagram holds, also with EDNS. */
export const manyAddresses = Array.from({ length: 100 }, (_, i) => `10.98.0.${100 + i}`);

export const outsideNames: ReadonlyMap<string, readonly string[]> = new Map([
  ["www.outside.test", [neighbour.address]],
  ["pinned.outside.test", [neighbour.address]],
  ["many.outside.test", manyAddresses],
]);
