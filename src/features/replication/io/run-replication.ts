// Connects the replicator and the leader's planner to a running node.

import type { NodeContext } from "../../../node/context.ts";
import { startGroupPlanner } from "../planner/group-planner.ts";
import type { ReplicatorDeps } from "../replicator/deps.ts";
import { type Replicator, startReplicator } from "../replicator/replicator.ts";
import { createShutdownSteps } from "../shutdown-steps.ts";
import { createPeers, servePeers } from "./peers/connect-peers.ts";

export function runReplication(
  context: NodeContext & Pick<ReplicatorDeps, "host">,
  store: ReplicatorDeps["store"],
): Replicator {
  const { resources, raft } = context;
  const replicator = resources.use(
    startReplicator({
      ...context,
      store,
      peers: createPeers(context),
      barrier: (options) => raft.barrier(options),
    }),
  );
  resources.use(servePeers(context, replicator.standby));
  resources.use(startGroupPlanner(context));
  for (const step of createShutdownSteps(context, replicator)) context.shutdown.addStep(step);
  return replicator;
}
