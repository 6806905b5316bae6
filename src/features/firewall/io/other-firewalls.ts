// Reads the rules of the host's other firewalls from the kernel. The commands of ufw and firewalld
// would each start a Python interpreter.

import { existsSync, readFileSync } from "node:fs";
import { runTool } from "../../../lib/io/run-tool.ts";
import type { PacketFilter } from "../blocked/packet-filter.ts";
import { parseIptables } from "../blocked/parse-iptables.ts";
import { listInputTables, parseNftables } from "../blocked/parse-nftables.ts";

export function detectManager(): "absent" | "inactive" | "active" {
  if (existsSync("/run/firewalld")) return "active";
  try {
    return /^ENABLED=yes/m.test(readFileSync("/etc/ufw/ufw.conf", "utf8")) ? "active" : "inactive";
  } catch {
    return existsSync("/etc/firewalld") ? "inactive" : "absent";
  }
}

/** Omits the rules of a tool that is missing, or that the daemon lacks the privilege for. */
export async function readFilters(run = runTool): Promise<readonly PacketFilter[]> {
  const list = (what: string) => run("nft", ["--json", "list", ...what.split(" ")]);
  const readTable = (table: string) =>
    list(`table ${table}`)
      .then(parseNftables)
      .catch(() => []);
  const [iptables, tables] = await Promise.all([
    run("iptables", ["--wait", "1", "-S"]).catch(() => ""),
    list("chains")
      .then(listInputTables)
      .catch(() => []),
  ]);
  return [parseIptables(iptables), ...(await Promise.all(tables.map(readTable))).flat()];
}
