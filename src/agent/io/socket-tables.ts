import { closeSync, openSync, readSync } from "node:fs";
import { open } from "node:fs/promises";
import { endianness } from "node:os";
import type { Listener } from "../index.ts";

/** A line of /proc/PID/net/tcp and its kin. Addresses are absent where they are IPv6 only. */
type Row = {
  readonly address: string | undefined;
  readonly port: number;
  readonly peer: string | undefined;
  readonly state: string;
  readonly inode: string;
};

export type KernelListener = Listener & { readonly inode: string };

type Caller = { readonly peer: string; readonly port: number };

const established = "01";
/** To the kernel a UDP socket without a peer is closed. */
const waiting = { tcp: "0A", udp: "07" };
const pageBytes = 4096;
const scratch = Buffer.alloc(pageBytes);

/** The first page of a file that the kernel makes up at once; undefined where it is gone. */
export function readSmall(path: string): string | undefined {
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

/** How many sockets the network of a process has: of all kinds, and bound ones of IPv4. */
export function countSockets(pid: number): string | undefined {
  // The other figures are of the whole machine, or of what has ended.
  return readSmall(`/proc/${pid}/net/sockstat`)
    ?.match(/used? \d+/g)
    ?.join();
}

/** All that listen in the network of a process. */
export async function readListeners(pid: number | "self"): Promise<readonly KernelListener[]> {
  const found: KernelListener[] = [];
  for (const protocol of ["tcp", "udp"] as const) {
    for (const table of tablesInUse(pid, protocol)) {
      for await (const { address, port, state, inode } of rowsOf(table)) {
        const isWaiting = state === waiting[protocol];
        // They come first, and thousands of connections may follow.
        if (!isWaiting && protocol === "tcp") break;
        if (isWaiting && address !== undefined) found.push({ protocol, address, port, inode });
      }
    }
  }
  return found;
}

/** The open TCP connections to listeners in the network of a process. */
export async function readCallers(pid: number): Promise<readonly Caller[]> {
  const callers: Caller[] = [];
  for (const table of tablesInUse(pid, "tcp")) {
    const ports = new Set<number>();
    for await (const { port, peer, state } of rowsOf(table)) {
      if (state === waiting.tcp) ports.add(port);
      else if (state === established && ports.has(port) && peer !== undefined) {
        callers.push({ peer, port });
      }
    }
  }
  return callers;
}

/** An empty table takes as long to read as any. A kernel without IPv6 has no files for it. */
function tablesInUse(pid: number | "self", protocol: Listener["protocol"]): readonly string[] {
  return ["", "6"].flatMap((family) => {
    const counts = readSmall(`/proc/${pid}/net/sockstat${family}`);
    const none = new RegExp(`^${protocol}${family}: inuse 0\\b`, "im");
    const isEmpty = counts === undefined ? family === "6" : none.test(counts);
    return isEmpty ? [] : [`/proc/${pid}/net/${protocol}${family}`];
  });
}

async function* rowsOf(path: string): AsyncGenerator<Row> {
  await using file = await open(path);
  const page = Buffer.allocUnsafe(pageBytes);
  let rest = "";
  for (;;) {
    const { bytesRead } = await file.read(page, 0, pageBytes);
    if (bytesRead === 0) return;
    const lines = (rest + page.toString("latin1", 0, bytesRead)).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const [number, local = "", remote = "", state = "", ...others] = line.trim().split(/ +/);
      if (number === "sl") continue; // The heading.
      const port = Number.parseInt(local.slice(-4), 16);
      const inode = others[5] ?? "";
      yield { address: addressOf(local), port, peer: addressOf(remote), state, inode };
    }
  }
}

/** Of `0100007F:1F90`: words of 32 bits in the processor's order, and the port. */
function addressOf(field: string): string | undefined {
  const bytes = Buffer.from(field.slice(0, -5), "hex");
  if (endianness() === "LE") bytes.swap32();
  // `::` and `::ffff:a.b.c.d` take IPv4 as well.
  const isReached = bytes.length === 4 || /^0{20}(0{12}|f{4})/.test(bytes.toString("hex"));
  return isReached ? bytes.subarray(-4).join(".") : undefined;
}
