import type { runTool } from "../../../../lib/io/run-tool.ts";

/**
 * Whether no rule gives containers the machine's address on their way out. That rule is the
 * engine's, which does not bring it back after a flush. False where the rules cannot be read.
 */
export async function lacksWayOut(run: typeof runTool): Promise<boolean> {
  const [ofIptables, ofNft = ""] = await Promise.all([
    run("iptables", ["-w", "-t", "nat", "-S"]).catch(() => undefined),
    run("nft", ["--terse", "list", "ruleset"]).catch(() => undefined),
  ]);
  // Our own translation goes by a map, and names no address.
  const translation = /masquerade|-j SNAT|snat (?:ip )?to \d/i;
  return ofIptables !== undefined && !translation.test(ofIptables + ofNft);
}
