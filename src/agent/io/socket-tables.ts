// Parses the kernel's socket tables in /proc/PID/net.

import { closeSync, openSync, readSync } from "node:fs";
import { endianness } from "node:os";
import { openFile } from "../../lib/io/open-file.ts";
import type { ListeningSocket } from "../index.ts";

/** A row of a TCP or UDP socket table. IPv6-only addresses are undefined. */
type Row = {
  readonly address: string | undefined;
  readonly port: number;
  readonly peer: string | undefined;
  readonly state: string;
  readonly inode: string;
};

export type KernelListener = ListeningSocket & { readonly inode: string };

type InboundConnection = { readonly peer: string; readonly port: number };

const established = "01";
/** The state of a listening socket. The kernel lists an unconnected UDP socket as closed. */
const listeningStates = { tcp: "0A", udp: "07" };
const pageBytes = 4096;
const scratch = Buffer.alloc(pageBytes);

/** Synchronously reads the first page of a /proc file. Returns undefined if it cannot be read. */
export function readProcFile(path: string): string | undefined {
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    return scratch.toString("latin1", 0, readSync(file, scratch));
  } catch {
    return undefined;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/**
 * Returns the socket counts of a process's network namespace: the total, and the bound IPv4
 * sockets.
 */
export function countSockets(pid: number): string | undefined {
  // The other counters are host-wide, or count closed sockets.
  return readProcFile(`/proc/${pid}/net/sockstat`)
    ?.match(/used? \d+/g)
    ?.join();
}

/** Lists the listening sockets in a process's network namespace. */
export async function readListeners(pid: number | "self"): Promise<readonly KernelListener[]> {
  const found: KernelListener[] = [];
  for (const protocol of ["tcp", "udp"] as const) {
    for (const table of listNonEmptyTables(pid, protocol)) {
      for await (const { address, port, state, inode } of readRows(table)) {
        const isListening = state === listeningStates[protocol];
        // TCP listeners come first, and thousands of connections may follow.
        if (!isListening && protocol === "tcp") break;
        if (isListening && address !== undefined) found.push({ protocol, address, port, inode });
      }
    }
  }
  return found;
}

/** Lists the established inbound TCP connections in a process's network namespace. */
export async function readInboundConnections(pid: number): Promise<readonly InboundConnection[]> {
  const connections: InboundConnection[] = [];
  for (const table of listNonEmptyTables(pid, "tcp")) {
    const ports = new Set<number>();
    for await (const { port, peer, state } of readRows(table)) {
      if (state === listeningStates.tcp) ports.add(port);
      else if (state === established && ports.has(port) && peer !== undefined) {
        connections.push({ peer, port });
      }
    }
  }
  return connections;
}

/**
 * Returns the non-empty tables, since an empty one is just as slow to read. A kernel without IPv6
 * has no files for it.
 */
function listNonEmptyTables(
  pid: number | "self",
  protocol: ListeningSocket["protocol"],
): readonly string[] {
  return ["", "6"].flatMap((family) => {
    const counts = readProcFile(`/proc/${pid}/net/sockstat${family}`);
    const none = new RegExp(`^${protocol}${family}: inuse 0\\b`, "im");
    const isEmpty = counts === undefined ? family === "6" : none.test(counts);
    return isEmpty ? [] : [`/proc/${pid}/net/${protocol}${family}`];
  });
}

async function* readRows(path: string): AsyncGenerator<Row> {
  await using file = await openFile(path);
  const page = Buffer.allocUnsafe(pageBytes);
  let rest = "";
  for (;;) {
    const { bytesRead } = await file.read(page, 0, pageBytes);
    if (bytesRead === 0) return;
    const lines = (rest + page.toString("latin1", 0, bytesRead)).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const [number, local = "", remote = "", state = "", ...others] = line.trim().split(/ +/);
      if (number === "sl") continue; // Header row.
      const port = Number.parseInt(local.slice(-4), 16);
      const inode = others[5] ?? "";
      yield { address: parseAddress(local), port, peer: parseAddress(remote), state, inode };
    }
  }
}

/**
 * Parses the address in a field such as `0100007F:1F90`: 32-bit words in host byte order, then the
 * port.
 */
function parseAddress(field: string): string | undefined {
  const bytes = Buffer.from(field.slice(0, -5), "hex");
  if (endianness() === "LE") bytes.swap32();
  // `::` and `::ffff:a.b.c.d` also accept IPv4.
  const acceptsIpv4 = bytes.length === 4 || /^0{20}(0{12}|f{4})/.test(bytes.toString("hex"));
  return acceptsIpv4 ? bytes.subarray(-4).join(".") : undefined;
}
