// Detects from /proc whether a container listens on a loopback port.

import { readFile } from "node:fs/promises";
import type { IpProtocol } from "../../../proxy/discovery/index.ts";

/** 127.0.0.0/8, its IPv4-mapped form, and ::1, as a little-endian kernel lists them. */
const loopback = "(?:(?:0{16}FFFF0000)?[0-9A-F]{6}7F|0{24}01000000)";
const listeningState = { tcp: "0A", udp: "07" };

/** Whether a socket listens on this loopback port in the network namespace of `pid`. */
export async function listensOnLoopback(
  pid: number,
  protocol: IpProtocol,
  port: number,
): Promise<boolean> {
  const hex = port.toString(16).toUpperCase().padStart(4, "0");
  const listener = new RegExp(`: ${loopback}:${hex} 0+:0000 ${listeningState[protocol]} `);
  const tables = [protocol, `${protocol}6`].map((name) =>
    readFile(`/proc/${pid}/net/${name}`, "latin1").catch(() => ""),
  );
  return (await Promise.all(tables)).some((table) => listener.test(table));
}
