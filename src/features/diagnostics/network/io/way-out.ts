import type { runTool } from "../../../../lib/io/run-tool.ts";

/**
 * Whether the host lacks a source NAT rule for container egress. The engine does not restore its
 * rule after a firewall flush. False if the rules cannot be read.
 */
export async function lacksWayOut(run: typeof runTool): Promise<boolean> {
  const [ofIptables, ofNft = ""] = await Promise.all([
    run("iptables", ["-w", "-t", "nat", "-S"]).catch(() => undefined),
    run("nft", ["--terse", "list", "ruleset"]).catch(() => undefined),
  ]);
  // Skein's own SNAT rule uses a map instead of an address, so it does not match.
  const translation = /masquerade|-j SNAT|snat (?:ip )?to \d/i;
  return ofIptables !== undefined && !translation.test(ofIptables + ofNft);
}
