// Reads the rules of the host's other firewalls from the kernel. The commands of ufw and firewalld
// would each start a Python interpreter.

import { existsSync } from "node:fs";
import { tryReadFile } from "../../../lib/io/read-file.ts";
import { runTool } from "../../../lib/io/run-tool.ts";
import type { PacketFilter } from "../blocked/packet-filter.ts";
import { parseIptables } from "../blocked/parse-iptables.ts";
import { listInputTables, parseNftables } from "../blocked/parse-nftables.ts";

export function detectManager(): "absent" | "inactive" | "active" {
  if (existsSync("/run/firewalld")) return "active";
  const ufw = tryReadFile("/etc/ufw/ufw.conf");
  if (ufw !== undefined) return /^ENABLED=yes/m.test(ufw) ? "active" : "inactive";
  return existsSync("/etc/firewalld") ? "inactive" : "absent";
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
