// Finds a process's listening sockets and lets a successor inherit them, for hot restarts.

import { closeSync } from "node:fs";
import { readdir, readFile, readlink } from "node:fs/promises";
import { isIP, SocketAddress } from "node:net";

export type Place = {
  readonly protocol: "tcp" | "udp";
  readonly host: string;
  readonly port: number;
};
export type Listening = Place & { readonly fd: number };

/** The states of listening sockets in the kernel's tables. */
const openStates = { tcp: "0A", udp: "07" } as const;

/**
 * Lists a process's listening sockets, one per address. Reads /proc, because Node does not expose
 * descriptors.
 */
export async function listeningSockets(pid: number): Promise<readonly Listening[]> {
  const places = new Map<string, Place>();
  for (const table of ["tcp", "tcp6", "udp", "udp6"]) {
    const protocol = table.startsWith("tcp") ? "tcp" : "udp";
    const text = await readFile(`/proc/${pid}/net/${table}`, "latin1").catch(() => "");
    for (const line of text.split("\n")) {
      const [, local = "", , state, , , , , , inode] = line.trim().split(/ +/);
      if (state !== openStates[protocol]) continue;
      const [host = "", port] = local.split(":");
      places.set(`socket:[${inode}]`, { protocol, host: hostOf(host), port: Number(`0x${port}`) });
    }
  }
  const found = new Map<string, Listening>();
  const fds = await readdir(`/proc/${pid}/fd`);
  const links = await Promise.all(
    fds.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => "")),
  );
  for (const [at, link] of links.entries()) {
    const place = places.get(link);
    if (place !== undefined) found.getOrInsert(keyOf(place), { ...place, fd: Number(fds[at]) });
  }
  return [...found.values()];
}

function hostOf(hex: string): string {
  const bytes = Buffer.from(hex, "hex").swap32();
  return bytes.length === 4 ? bytes.join(".") : bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
}

function keyOf({ protocol, host, port }: Place): string {
  const address =
    isIP(host) === 6 ? new SocketAddress({ address: host, family: "ipv6" }).address : host;
  return `${protocol} ${address} ${port}`;
}

/** Module state, because descriptors belong to the whole process. */
const bequeathed = new Map<string, number>();

/** Registers the sockets that this process inherited. Disposal closes those that were not taken. */
export function offerSockets(sockets: readonly Listening[]): Disposable {
  for (const socket of sockets) bequeathed.set(keyOf(socket), socket.fd);
  return {
    [Symbol.dispose]: () => {
      for (const fd of bequeathed.values()) closeSync(fd);
      bequeathed.clear();
    },
  };
}

export function areSocketsOffered(): boolean {
  return bequeathed.size > 0;
}

/**
 * Returns the inherited socket for an address, to use instead of binding it. Each is returned only
 * once.
 */
export function takeSocket(place: Place): { readonly fd: number } | undefined {
  if (!areSocketsOffered()) return undefined;
  const fd = bequeathed.get(keyOf(place));
  bequeathed.delete(keyOf(place));
  return fd === undefined ? undefined : { fd };
}
