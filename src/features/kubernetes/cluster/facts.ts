// Facts about the whole cluster that appear in several kinds.

import { parseBindAddress } from "../../../model/spec/network/port-address.ts";
import { splitAddress } from "../../../model/state/index.ts";
import { findActiveAddress } from "../../../model/state/network/address-holders.ts";
import type { View } from "../resource.ts";

/** A status that listed every node of a large cluster would be unreadable. */
const maxNodeAddresses = 16;

/** The creation time of built-in objects. */
export function clusterCreatedAtMs({ state }: Pick<View, "state">): number {
  return state.nodes.values().next().value?.admittedAtMs ?? 0;
}

/** Changes whenever {@link listIngressAddresses} may. */
export function ingressAddressSource(state: View["state"]): unknown {
  return findActiveAddress(state)?.spec.address ?? state.nodes;
}

/** The public address, or else those of the oldest nodes, as a load balancer's status lists them. */
export function listIngressAddresses({
  state,
}: Pick<View, "state">): { ip?: string; hostname?: string }[] {
  const publicAddress = findActiveAddress(state)?.spec.address;
  if (publicAddress !== undefined) return [{ ip: publicAddress }];
  const nodes = [...state.nodes.values().take(maxNodeAddresses)];
  const hosts = new Set(nodes.flatMap(({ address }) => splitAddress(address)?.host ?? []));
  return [...hosts].map((host) => (parseBindAddress(host) ? { ip: host } : { hostname: host }));
}
