import { readFile } from "node:fs/promises";
import type { Server } from "node:net";
import { codeOf } from "../../../lib/index.ts";
import { writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import {
  addressNumber,
  addressText,
  rangeOf,
  reservedAddresses,
} from "../../../model/state/index.ts";
import { listenTcp } from "./listen.ts";

/** Who listens on it at a resolver's address has that address. The kernel frees it with its holder. */
export const seatPort = 61_000;

/** The address at which one proxy of a machine is the resolver. */
export type Seat = Disposable & { readonly resolver: string };

/**
 * Containers keep their resolver for life, so it is the one noted in the file. Else it is the first
 * free one from `first` on: several daemons may share a machine.
 */
export async function takeSeat(
  range: string,
  { path, first }: { readonly path: string; readonly first: number },
): Promise<Seat> {
  const base = rangeOf(range).first;
  const noted = await notedResolver(path);
  const own = addressNumber(noted ?? "") - base;
  const start = own > 0 && own < reservedAddresses ? own : first;
  const seats = reservedAddresses - 1;
  for (let i = 0; i < seats; i += 1) {
    const resolver = addressText(base + 1 + ((start - 1 + i) % seats));
    const server = await hold(resolver);
    if (server === undefined) continue;
    // Unnoted, as on a full disk, it is most likely found again the same way.
    if (resolver !== noted) await writeFileAtomic(path, `${resolver}\n`).catch(() => undefined);
    return { resolver, [Symbol.dispose]: () => server.close() };
  }
  throw new Error(`port ${seatPort} is taken by another program`);
}

export function notedResolver(path: string): Promise<string | undefined> {
  const checked = (text: string) => (Number.isNaN(addressNumber(text)) ? undefined : text);
  return readFile(path, "utf8").then(
    (text) => checked(text.trim()),
    () => undefined,
  );
}

/** Whether a proxy that runs has it. */
export async function isSeatTaken(resolver: string): Promise<boolean> {
  // Where the range is not routed any more, nobody can have it.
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
