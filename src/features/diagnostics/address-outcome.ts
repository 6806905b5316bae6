import type { NodeId } from "../../lib/index.ts";
import type { ClusterState, Observations } from "../../model/state/index.ts";
import {
  findActiveAddress,
  listAddressHolders,
  listAvailableCandidates,
} from "../../model/state/network/address-holders.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";

/** Says what the loss of some nodes would do to the public address. Undefined if nothing. */
export function describeAddressOutcome(
  cluster: { readonly state: ClusterState; readonly observations: Observations },
  { killed, hasQuorum }: { readonly killed: ReadonlySet<NodeId>; readonly hasQuorum: boolean },
): string | undefined {
  const record = findActiveAddress(cluster.state);
  if (record === undefined) return undefined;
  const { address, hook } = record.spec;
  // DNS records lead to all nodes of the last call.
  const targets = address ? listAddressHolders(cluster) : (record.status?.nodes ?? []);
  const killedIds: ReadonlySet<string> = killed;
  const lost = targets
    .filter(({ id }) => killedIds.has(id))
    .map(({ name }) => name)
    .join(", ");
  if (lost === "") return undefined;
  const subject = address ? `address ${address}` : "public address";
  if (hook && !hasQuorum)
    return `${subject}: would still lead to ${lost}, since its hook needs a quorum`;
  const survivors = listAvailableCandidates(cluster).filter(({ id }) => !killed.has(id));
  const next = survivors.find(isInService) ?? (hook ? undefined : survivors[0]);
  if (next === undefined)
    return `${subject}: would be unreachable, since no other node can hold it`;
  return address
    ? `${subject}: would move from ${lost} to ${next.name}`
    : `${subject}: its hook would drop ${lost}`;
}
