// Facts about the whole cluster that appear in several kinds.

import { parseBindAddress } from "../../../model/spec/network/port-address.ts";
import { splitAddress } from "../../../model/state/index.ts";
import type { View } from "../resource.ts";

/** A status that listed every node of a large cluster would be unreadable. */
const maxNodeAddresses = 16;

/** The creation time of built-in objects. */
export function clusterCreatedAtMs({ state }: Pick<View, "state">): number {
  return state.nodes.values().next().value?.admittedAtMs ?? 0;
}

/** The addresses of the oldest nodes, as a load balancer's status lists them. */
export function listNodeAddresses({
  state,
}: Pick<View, "state">): { ip?: string; hostname?: string }[] {
  const nodes = [...state.nodes.values().take(maxNodeAddresses)];
  const hosts = new Set(nodes.flatMap(({ address }) => splitAddress(address)?.host ?? []));
  return [...hosts].map((host) => (parseBindAddress(host) ? { ip: host } : { hostname: host }));
}
