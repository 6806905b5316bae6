// Starts libp2p, and keeps its member list in line with the cluster state.

import { type NodeId, type ReadableCell, selectChanges } from "../lib/index.ts";
import { type Libp2pNetwork, startLibp2pNetwork } from "../transport/io/libp2p-network.ts";
import type { LocalContext } from "./context.ts";
import { dialBulk } from "./dial-bulk.ts";
import { createAddressLookup } from "./identity/enter-cluster.ts";

export async function startNetwork(context: LocalContext): Promise<Libp2pNetwork> {
  const { identity, credentials, state, members, removedBy, clock, random, logger } = context;
  // Reads the state itself, so that a removal is already visible when `members` changes.
  const removed: ReadableCell<ReadonlySet<NodeId>> = {
    get: () => state.get().removedNodes,
    subscribe: (listener) =>
      selectChanges(state, ({ removedNodes }) => [removedNodes]).subscribe(listener),
  };
  return await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: createAddressLookup(credentials, () => state.get()),
    dialBulk,
    members,
    removed,
    hasReplayedLog: () => context.hasStarted.get(),
    onRemoved: (by) => removedBy.set(by),
    clock,
    random,
    logger: logger.child({ part: "network" }),
  });
}
