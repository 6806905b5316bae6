import { addressText, isInRange, rangeOf } from "../../src/model/state/index.ts";
import { unrouteRange } from "../../src/proxy/discovery/io/local-range.ts";
import { permitInput } from "../../src/proxy/discovery/io/netfilter/input-permit.ts";
import { openIptables } from "../../src/proxy/discovery/io/netfilter/iptables.ts";
import { openNftables } from "../../src/proxy/discovery/io/netfilter/nftables.ts";

/** Its own, so that what the demo has set up can be told from what another daemon has. */
export const demoRange = "198.19.240.0/20";

/** A proxy that is killed leaves its rules and the route. Who has no rights finds none. */
export async function removeFromNetwork(): Promise<void> {
  const range = rangeOf(demoRange);
  const removals = [openNftables, openIptables].map(async (open) => {
    const firewall = await open(addressText(range.first + 1));
    for (const resolver of await firewall.resolvers()) {
      if (isInRange(range, resolver)) await firewall.remove(resolver);
    }
  });
  await Promise.allSettled([...removals, permitInput(demoRange, []), unrouteRange(demoRange)]);
}
