// Removes the firewall rules and the route that the demo's service discovery has set up.

import { isInRange, numberToIpv4, parseCidr } from "../../src/model/state/index.ts";
import { unrouteRange } from "../../src/proxy/discovery/io/local-range.ts";
import { permitInput } from "../../src/proxy/discovery/io/netfilter/input-permit.ts";
import { openIptables } from "../../src/proxy/discovery/io/netfilter/iptables.ts";
import { openNftables } from "../../src/proxy/discovery/io/netfilter/nftables.ts";

/** A dedicated range, which distinguishes the demo's rules from those of another daemon. */
export const demoRange = "198.19.240.0/20";

/**
 * A killed proxy leaves its rules and route behind. Without privileges there are none to remove.
 */
export async function cleanUpDemoNetwork(): Promise<void> {
  const range = parseCidr(demoRange);
  const removals = [openNftables, openIptables].map(async (open) => {
    const firewall = await open(numberToIpv4(range.first + 1));
    for (const resolver of await firewall.resolvers()) {
      if (isInRange(range, resolver)) await firewall.remove(resolver);
    }
  });
  await Promise.allSettled([...removals, permitInput(demoRange, []), unrouteRange(demoRange)]);
}
