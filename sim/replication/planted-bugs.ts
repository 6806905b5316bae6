// Deliberate bugs that the replication simulation must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedReplicationBugs: readonly PlantedStorageBug[] = [
  {
    name: "promotes a standby before the lease has ended",
    section: "one writer",
    seeds: 100,
    file: "features/replication/planner/plan-failover.ts",
    find: "waitMs = fence.leaseMs +",
    replace: "waitMs =",
  },
  {
    name: "takes an abandoned snapshot for an ancestor",
    section: "diverged data",
    seeds: 400,
    file: "model/state/replication/groups.ts",
    find: "return origin?.epoch === snapshot.epoch && snapshot.sequence <= origin.sequence;",
    replace: "return true;",
  },
  {
    name: "starts on the plain volume instead of the pool",
    section: "current data",
    seeds: 100,
    file: "features/volumes/io/pools/pool-mounts.ts",
    find: "if (binding === undefined) return mount;",
    replace: "if (binding !== null) return mount;",
  },
  {
    name: "takes a move's last snapshot while the task is still stopping",
    section: "lossless move",
    seeds: 100,
    file: "features/replication/replicator/operations.ts",
    find: 'await awaitStop(copy, group.volumes, options);\n  if (request.kind === "restore")',
    replace:
      'if (request.kind === "restore") await awaitStop(copy, group.volumes, options);\n  if (request.kind === "restore")',
  },
  {
    name: "keeps a lagging standby in sync",
    section: "bounded loss",
    seeds: 1_500,
    file: "features/replication/replicator/rules.ts",
    find: "(inSync.includes(node) ? maxLossMs :",
    replace: "(inSync.includes(node) ? 1e9 :",
  },
  {
    name: "does not hold the old primary's last writes",
    section: "diverged data",
    seeds: 100,
    file: "features/replication/replicator/live-data.ts",
    find: ', hold: "diverged" }',
    replace: " }",
  },
];
