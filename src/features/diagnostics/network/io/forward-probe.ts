// Tests whether the host's firewall lets the kernel forward a connection between two containers.

import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { probeFrom } from "./probe.ts";

/** `unknown`: the packet was not forwarded, or Skein's own network policy dropped it. */
export type ForwardVerdict = "open" | "blocked" | "unknown";

export type ForwardProbe = {
  /** The address of this node's resolver, which every container routes to the host. */
  readonly resolver: string;
  readonly source: { readonly address: string; readonly pid: number };
  /** The bridge address of a container, which may be the source. It receives nothing. */
  readonly target: string;
};

/** A port of the resolver's address that serves nothing. */
const probePort = 1;
/** The packet is counted as soon as it is sent, so there is no response to wait for. */
const connectTimeoutMs = 20;

/**
 * The priorities at which the packet is counted in the forward hook. Skein's own chains have -11
 * and -10, so a packet that is lost anywhere else was dropped by the host's firewall.
 */
const checkpoints = { first: -300, before_skein: -12, after_skein: -9, last: 2 ** 31 - 1 };

/**
 * Sends one TCP packet on the path of a local service connection: from a container to the host, and
 * after address translation back to the bridge. A temporary nftables table translates and counts
 * it. Counting also detects iptables rules, and tells a firewall's reject from a closed port.
 * Calls for one resolver must not overlap.
 */
export async function probeForwarding(
  probe: ForwardProbe,
  signal: AbortSignal,
): Promise<ForwardVerdict> {
  const { resolver, source } = probe;
  const table = `ip skein_probe_${resolver.replaceAll(".", "_")}`;
  await runTool("nft", ["-f", "-"], buildScript(table, probe));
  try {
    const target = { host: resolver, port: probePort, protocol: "tcp" } as const;
    const timing = { timeoutMs: connectTimeoutMs, holdMs: 0 };
    await probeFrom(source.pid, { ...target, ...timing, resolver }, signal);
    return judge(await runTool("nft", [`list table ${table}`]));
  } finally {
    await runTool("nft", [`delete table ${table}`]);
  }
}

/**
 * Returns a digest of the host's firewall rules, which is much cheaper than a probe. It leaves out
 * counters, the elements of sets and Skein's own tables, which change all the time.
 */
export async function readRulesDigest(): Promise<string> {
  const ruleset = await runTool("nft", ["--terse", "--stateless", "list", "ruleset"]);
  const foreignTables = ruleset.replaceAll(/^table \w+ skein.*?^\}\n/gms, "");
  // nft also lists the rules of iptables, unless the host uses its legacy backend.
  const legacyTables = await readFile("/proc/net/ip_tables_names", "utf8").catch(() => "");
  const legacyRules = legacyTables.includes("filter")
    ? await runTool("iptables", ["--wait", "1", "-S"]).catch(() => "")
    : "";
  return hash("sha256", foreignTables + legacyRules);
}

function buildScript(table: string, { resolver, source, target }: ForwardProbe): string {
  const packet = `ip saddr ${source.address} tcp dport ${probePort}`;
  const counters = Object.entries(checkpoints).map(([name, priority]) => {
    const verdict = name === "last" ? "drop" : "accept";
    const rule = `${packet} ip daddr ${target} ct status dnat counter ${verdict}`;
    return `chain at_${name} { type filter hook forward priority ${priority}; ${rule}; }`;
  });
  return [
    // A daemon that was killed during a probe has left its table.
    `add table ${table}`,
    `delete table ${table}`,
    `table ${table} {`,
    `chain translate { type nat hook prerouting priority -120; ${packet} ip daddr ${resolver} dnat to ${target}; }`,
    ...counters,
    "}\n",
  ].join("\n");
}

function judge(listing: string): ForwardVerdict {
  const hasReached = (checkpoint: keyof typeof checkpoints) =>
    new RegExp(`chain at_${checkpoint} \\{[^}]*counter packets [1-9]`).test(listing);
  if (hasReached("last")) return "open";
  if (hasReached("after_skein")) return "blocked";
  if (hasReached("before_skein")) return "unknown";
  return hasReached("first") ? "blocked" : "unknown";
}
