import type { runTool } from "../../../../lib/io/run-tool.ts";

/**
 * Whether the host lacks a source NAT rule for container egress. The engine does not restore its
 * rule after a firewall flush. False if the rules cannot be read.
 */
export async function isMasqueradeMissing(run: typeof runTool): Promise<boolean> {
  const [iptablesRules, nftRules = ""] = await Promise.all([
    run("iptables", ["-w", "-t", "nat", "-S"]).catch(() => undefined),
    run("nft", ["--terse", "list", "ruleset"]).catch(() => undefined),
  ]);
  // Skein's own SNAT rule uses a map instead of an address, so it does not match.
  const sourceNat = /masquerade|-j SNAT|snat (?:ip )?to \d/i;
  return iptablesRules !== undefined && !sourceNat.test(iptablesRules + nftRules);
}
