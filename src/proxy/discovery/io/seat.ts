// Claims a resolver address, so that several proxies can share a host.

import { readFile } from "node:fs/promises";
import type { Server } from "node:net";
import { codeOf } from "../../../lib/index.ts";
import { writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import {
  ipv4ToNumber,
  numberToIpv4,
  parseCidr,
  reservedAddresses,
} from "../../../model/state/index.ts";
import { listenTcp } from "./listen.ts";

/** Listening on this port locks a resolver address. The kernel releases it if the process dies. */
export const seatPort = 61_000;

/** One proxy's lock on its resolver address. */
export type Seat = Disposable & { readonly resolver: string };

/**
 * Locks the address stored at `path`, since containers keep their resolver for life. Otherwise
 * locks the first free address from `first` on.
 */
export async function takeSeat(
  range: string,
  { path, first }: { readonly path: string; readonly first: number },
): Promise<Seat> {
  const base = parseCidr(range).first;
  const noted = await notedResolver(path);
  const own = ipv4ToNumber(noted ?? "") - base;
  const start = own > 0 && own < reservedAddresses ? own : first;
  const seats = reservedAddresses - 1;
  for (let i = 0; i < seats; i += 1) {
    const resolver = numberToIpv4(base + 1 + ((start - 1 + i) % seats));
    const server = await hold(resolver);
    if (server === undefined) continue;
    // If the write fails, as on a full disk, the next search most likely finds the same address.
    if (resolver !== noted) await writeFileAtomic(path, `${resolver}\n`).catch(() => undefined);
    return { resolver, [Symbol.dispose]: () => server.close() };
  }
  throw new Error(`port ${seatPort} is taken by another program`);
}

export function notedResolver(path: string): Promise<string | undefined> {
  const checked = (text: string) => (Number.isNaN(ipv4ToNumber(text)) ? undefined : text);
  return readFile(path, "utf8").then(
    (text) => checked(text.trim()),
    () => undefined,
  );
}

/** Whether a running proxy holds the address. */
export async function isSeatTaken(resolver: string): Promise<boolean> {
  // If the range is no longer routed, no proxy can hold the address.
  return await hold(resolver).then(
    (server) => server?.close() === undefined,
    () => false,
  );
}

async function hold(resolver: string): Promise<Server | undefined> {
  try {
    return (await listenTcp(resolver, seatPort)).on("connection", (socket) => socket.destroy());
  } catch (error) {
    if (codeOf(error) === "EADDRINUSE") return undefined;
    throw error;
  }
}
