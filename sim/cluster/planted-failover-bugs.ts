// Deliberate bugs that the failover simulation must detect. `section` is the check that fails.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedFailoverBugs: readonly PlantedStorageBug[] = [
  {
    name: "renews a lease by a read barrier that needs no leader",
    section: "one writer",
    seeds: 30,
    file: "raft/runner/raft-runner.ts",
    find: 'throw noQuorumError("no leader can be found");\n    return await this.#reads',
    replace: "return 0;\n    return await this.#reads",
  },
  {
    name: "waits for only a tenth of the primary's lease",
    section: "one writer",
    seeds: 30,
    file: "features/replication/planner/plan-failover.ts",
    find: "waitMs = fence.leaseMs +",
    replace: "waitMs = fence.leaseMs / 10 +",
  },
  {
    name: "lets the primary write while its daemon hangs or is dead",
    section: "one writer",
    seeds: 30,
    file: "node/fencing/watchdog.ts",
    find: "await kill();",
    replace: "void kill;",
  },
  {
    name: "starts a moved database on a snapshot from before its last writes",
    section: "lossless move",
    seeds: 60,
    file: "features/replication/replicator/operations.ts",
    find: 'await awaitStop(copy, group.volumes, options);\n  if (request.kind === "restore")',
    replace:
      'if (request.kind === "restore") await awaitStop(copy, group.volumes, options);\n  if (request.kind === "restore")',
  },
];
