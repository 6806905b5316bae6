// Network policy: a service may reach another if they share a network and its allow list permits
// it.

import type { DiscoveryService } from "./discovery-table.ts";

type Member = Pick<DiscoveryService, "key" | "networks" | "allow">;

/** Why one service may not reach another. */
export type PolicyDenial = "no_common_network" | "not_allowed";

/** Returns the networks of `to` that `from` is also on. */
export function commonNetworks(from: Member, to: Member): Member["networks"] {
  return to.networks.filter(({ name }) => from.networks.some((each) => each.name === name));
}

/** Returns why `from` may not connect to `to`, or undefined if it may. */
export function findPolicyDenial(from: Member, to: Member): PolicyDenial | undefined {
  if (commonNetworks(from, to).length === 0) return "no_common_network";
  const isAllowed = to.allow === undefined || from.key === to.key || to.allow.includes(from.key);
  return isAllowed ? undefined : "not_allowed";
}
