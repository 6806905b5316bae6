// Starts libp2p, and keeps its member list in line with the cluster state.

import { Cell, type NodeId, nodeId, selectChanges } from "../lib/index.ts";
import { type Libp2pNetwork, startLibp2pNetwork } from "../transport/io/libp2p-network.ts";
import type { LocalContext } from "./context.ts";
import { dialBulk } from "./dial-bulk.ts";
import { createAddressLookup } from "./identity/enter-cluster.ts";

export async function startNetwork(context: LocalContext): Promise<Libp2pNetwork> {
  const { identity, credentials, state, removedBy, clock, random, logger } = context;
  const seeds = credentials.seeds.map((seed) => nodeId(seed.nodeId));
  const listMembers = () => {
    const nodes = state.get().nodes;
    // Until the first entry is applied, the only known members are the seeds from the join.
    return new Set(nodes.size > 0 ? nodes.keys() : [identity.nodeId, ...seeds]);
  };
  const members = new Cell<ReadonlySet<NodeId>>(listMembers());
  const removed = new Cell<ReadonlySet<NodeId>>(state.get().removedNodes);
  selectChanges(state, ({ nodes, removedNodes }) => [nodes, removedNodes]).subscribe(() => {
    removed.set(state.get().removedNodes);
    const next = listMembers();
    if (next.symmetricDifference(members.get()).size > 0) members.set(next);
  });
  return await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: createAddressLookup(credentials, () => state.get()),
    dialBulk,
    members,
    removed,
    onRemoved: (by) => removedBy.set(by),
    clock,
    random,
    logger: logger.child({ part: "network" }),
  });
}
