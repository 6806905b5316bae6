import { existsSync } from "node:fs";
import { firewallTableName } from "../../features/firewall/firewall-rules.ts";
import { isInRange, parseCidr } from "../../model/state/index.ts";
import type { Paths } from "../../node/paths.ts";
import { formatTableRemoval } from "../../proxy/discovery/index.ts";
import { unrouteRange } from "../../proxy/discovery/io/local-range.ts";
import {
  listResolversWithRules,
  removeOtherBackendRules,
} from "../../proxy/discovery/io/netfilter/choose-backend.ts";
import { permitInput } from "../../proxy/discovery/io/netfilter/input-permit.ts";
import { nft } from "../../proxy/discovery/io/netfilter/nftables.ts";
import { readStoredResolver } from "../../proxy/discovery/io/resolver-lock.ts";
import { run, succeeds } from "./system.ts";

/** Removes the firewall rules and the route that outlive this daemon and its proxy. */
export async function clearNetwork(paths: Paths): Promise<void> {
  // The table may be left over from a former data directory.
  const hasTable = await succeeds("nft", "list", "table", ...firewallTableName.split(" "));
  if (hasTable || existsSync(paths.firewall)) await nft(formatTableRemoval(firewallTableName));
  const resolver = await readStoredResolver(paths.resolver);
  if (resolver === undefined) return;
  await removeOtherBackendRules("off", resolver);
  const routes = await run(
    "ip",
    "-4",
    "route",
    "show",
    "table",
    "local",
    "dev",
    "lo",
    "proto",
    "boot",
  );
  const range = routes.match(/[\d.]+\/\d+/g)?.find((each) => isInRange(parseCidr(each), resolver));
  if (range === undefined) return;
  if ((await listResolversWithRules(resolver)).some((other) => isInRange(parseCidr(range), other)))
    return;
  // A host without iptables has no such rule.
  await permitInput(range, []).catch(() => undefined);
  await unrouteRange(range);
}
