// Finds a process's listening sockets and lets a successor inherit them, for hot restarts.

import { closeSync } from "node:fs";
import { readdir, readFile, readlink } from "node:fs/promises";
import { isIP, SocketAddress } from "node:net";

export type ListenAddress = {
  readonly protocol: "tcp" | "udp";
  readonly host: string;
  readonly port: number;
};
export type ListenerDescriptor = ListenAddress & { readonly fd: number };

/** The states of listening sockets in the kernel's tables. */
const listeningStates = { tcp: "0A", udp: "07" } as const;

/** All listening sockets in a process's network namespace, by the link target of their descriptors. */
export async function readSocketAddresses(
  pid: number,
): Promise<ReadonlyMap<string, ListenAddress>> {
  const addresses = new Map<string, ListenAddress>();
  for (const table of ["tcp", "tcp6", "udp", "udp6"]) {
    const protocol = table.startsWith("tcp") ? "tcp" : "udp";
    const text = await readFile(`/proc/${pid}/net/${table}`, "latin1").catch(() => "");
    for (const line of text.split("\n")) {
      const [, local = "", , state, , , , , , inode] = line.trim().split(/ +/);
      if (state !== listeningStates[protocol]) continue;
      const [host = "", port] = local.split(":");
      addresses.set(`socket:[${inode}]`, {
        protocol,
        host: parseHost(host),
        port: Number(`0x${port}`),
      });
    }
  }
  return addresses;
}

/**
 * Lists a process's listening sockets, one per address. Reads /proc, because Node does not expose
 * descriptors.
 */
export async function listListeningSockets(pid: number): Promise<readonly ListenerDescriptor[]> {
  const addresses = await readSocketAddresses(pid);
  const found = new Map<string, ListenerDescriptor>();
  const fds = await readdir(`/proc/${pid}/fd`);
  const links = await Promise.all(
    fds.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(() => "")),
  );
  for (const [at, link] of links.entries()) {
    const address = addresses.get(link);
    if (address !== undefined)
      found.getOrInsert(keyOf(address), { ...address, fd: Number(fds[at]) });
  }
  return [...found.values()];
}

function parseHost(hex: string): string {
  const bytes = Buffer.from(hex, "hex").swap32();
  return bytes.length === 4 ? bytes.join(".") : bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
}

function keyOf({ protocol, host, port }: ListenAddress): string {
  const address =
    isIP(host) === 6 ? new SocketAddress({ address: host, family: "ipv6" }).address : host;
  return `${protocol} ${address} ${port}`;
}

/** Module state, because descriptors belong to the whole process. */
const inherited = new Map<string, number>();

/** Registers the sockets that this process inherited. Disposal closes those that were not taken. */
export function registerInheritedSockets(sockets: readonly ListenerDescriptor[]): Disposable {
  for (const socket of sockets) inherited.set(keyOf(socket), socket.fd);
  return {
    [Symbol.dispose]: () => {
      for (const fd of inherited.values()) closeSync(fd);
      inherited.clear();
    },
  };
}

export function hasInheritedSockets(): boolean {
  return inherited.size > 0;
}

/**
 * Returns the inherited socket for an address, to use instead of binding it. Each is returned only
 * once.
 */
export function takeInheritedSocket(address: ListenAddress): { readonly fd: number } | undefined {
  if (!hasInheritedSockets()) return undefined;
  const fd = inherited.get(keyOf(address));
  inherited.delete(keyOf(address));
  return fd === undefined ? undefined : { fd };
}
