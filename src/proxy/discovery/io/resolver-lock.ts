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
import { apiAddress } from "../../../model/state/network/address-range.ts";
import { listenTcp } from "./listen.ts";

/** Listening on this port locks a resolver address. The kernel releases it if the process dies. */
export const resolverLockPort = 61_000;

/** One proxy's lock on its resolver address. */
export type ResolverLock = Disposable & { readonly resolver: string };

/**
 * Locks the address stored at `path`, since containers keep their resolver for life. Otherwise
 * locks the first free address from `first` on.
 */
export async function acquireResolverLock(
  range: string,
  { path, first }: { readonly path: string; readonly first: number },
): Promise<ResolverLock> {
  const base = parseCidr(range).first;
  const stored = await readStoredResolver(path);
  const storedOffset = ipv4ToNumber(stored ?? "") - base;
  const start = storedOffset > 0 && storedOffset < reservedAddresses ? storedOffset : first;
  const candidates = reservedAddresses - 1;
  for (let i = 0; i < candidates; i += 1) {
    const resolver = numberToIpv4(base + 1 + ((start - 1 + i) % candidates));
    // Release 0.2 did not reserve that address, and its containers may still use it.
    if (resolver === apiAddress(range) && resolver !== stored) continue;
    const server = await tryLock(resolver);
    if (server === undefined) continue;
    // If the write fails, as on a full disk, the next search most likely finds the same address.
    if (resolver !== stored) await writeFileAtomic(path, `${resolver}\n`).catch(() => undefined);
    return { resolver, [Symbol.dispose]: () => server.close() };
  }
  throw new Error(`port ${resolverLockPort} is taken by another program`);
}

export function readStoredResolver(path: string): Promise<string | undefined> {
  const validate = (text: string) => (Number.isNaN(ipv4ToNumber(text)) ? undefined : text);
  return readFile(path, "utf8").then(
    (text) => validate(text.trim()),
    () => undefined,
  );
}

/** Whether a running proxy holds the address. */
export async function isResolverLocked(resolver: string): Promise<boolean> {
  // If the range is no longer routed, no proxy can hold the address.
  return await tryLock(resolver).then(
    (server) => server?.close() === undefined,
    () => false,
  );
}

async function tryLock(resolver: string): Promise<Server | undefined> {
  try {
    return (await listenTcp(resolver, resolverLockPort)).on("connection", (socket) =>
      socket.destroy(),
    );
  } catch (error) {
    if (codeOf(error) === "EADDRINUSE") return undefined;
    throw error;
  }
}
