// Starts gossip, and derives the observed state from it.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gossipTimings, startGossip } from "../../gossip/index.ts";
import { Cell, type NodeId, nodeId } from "../../lib/index.ts";
import { writeFileAtomicSync } from "../../lib/io/atomic-file.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { createNodeSigner } from "../../transport/io/pki/node-signer.ts";
import type { LocalContext, NodeContext } from "../context.ts";
import { decodeObservations, supportsGossipDeltas } from "./observe.ts";

export async function startObserving(
  context: LocalContext & Pick<NodeContext, "network" | "raft">,
): Promise<Pick<NodeContext, "observations" | "gossip">> {
  const { self, settings, paths, store, state, identity, credentials, network, raft } = context;
  const { clock, random, logger, resources, openGossip = startGossip } = context;
  const seeds = credentials.seeds.map((seed) => nodeId(seed.nodeId));
  const admitted = new Cell<ReadonlySet<NodeId>>(new Set([self, ...seeds]));
  let known: ClusterState["nodes"] | undefined;
  const update = () => {
    const { nodes } = state.get();
    if (nodes === known) return;
    known = nodes;
    const next = new Set<NodeId>(nodes.size > 0 ? nodes.keys() : [self, ...seeds]);
    if (next.symmetricDifference(admitted.get()).size > 0) admitted.set(next);
  };
  update();
  resources.defer(state.subscribe(update));
  const gossip = resources.use(
    await openGossip(
      {
        network,
        signer: createNodeSigner(identity),
        admitted,
        incarnation: createIncarnationStore(paths.data),
        lastContactMs: (node) => raft.lastContactMs(node),
        supportsDeltas: () => supportsGossipDeltas(state.get()),
        clock,
        random,
        logger: logger.child({ part: "gossip" }),
        timing: gossipTimings[settings.timing],
      },
      { store, log: raft },
    ),
  );
  const observing = decodeObservations(gossip);
  resources.defer(observing.stop);
  return { observations: observing.cell, gossip };
}

/** Persists this node's gossip incarnation across restarts, since peers ignore a lower one. */
function createIncarnationStore(directory: string): {
  load(): number;
  save(value: number): void;
} {
  const file = join(directory, "incarnation");
  return {
    load: () => {
      if (!existsSync(file)) return 0;
      const value = Number(readFileSync(file, "utf8"));
      return Number.isSafeInteger(value) && value >= 0 ? value : 0;
    },
    save: (value) => writeFileAtomicSync(file, String(value)),
  };
}
