// Deliberate bugs that the shutdown simulation must detect.

import type { PlantedStorageBug } from "../storage/planted-bugs.ts";

export const plantedShutdownBugs: readonly PlantedStorageBug[] = [
  {
    name: "fails over at once from a node that has announced its shutdown",
    section: "bounded loss",
    seeds: 300,
    file: "model/state/replication/failover-rules.ts",
    find: "if (isShuttingDown(state.nodes.get(node))) return plannedStopMs;",
    replace: "",
  },
  {
    name: "gives a daemon that got SIGTERM no time for a reboot",
    section: "bounded loss",
    seeds: 100,
    file: "model/state/replication/failover-rules.ts",
    find: '=== "left") return plannedStopMs;',
    replace: '=== "left") return 50_000;',
  },
  {
    name: "does not wait for a primary that boots last",
    section: "bounded loss",
    seeds: 600,
    file: "model/state/replication/failover-rules.ts",
    find: "if (report === undefined) return plannedStopMs;",
    replace: "if (report === undefined) return 0;",
  },
  {
    name: "sends no last snapshot",
    section: "bounded loss",
    seeds: 50,
    file: "features/replication/shutdown-steps.ts",
    find: "await replicator.flush(group.id, standby, options);",
    replace: "",
  },
  {
    name: "replaces a standby that is rebooting",
    section: "no full copy",
    seeds: 100,
    file: "features/replication/planner/choose-standbys.ts",
    find: "if (isShuttingDown(input.state.nodes.get(node))) return false;",
    replace: "",
  },
  {
    name: "hands over to a node without a copy",
    section: "no full copy",
    seeds: 100,
    file: "features/replication/planner/plan-handover.ts",
    find: ".find((node) => hasCopy(cluster, group, node));",
    replace: "[0];",
  },
  {
    name: "restarts for an upgrade under the ordinary lease",
    section: "undisturbed upgrade",
    seeds: 50,
    file: "node/fencing/fence-watch.ts",
    find: "|| !extension.request()) return;",
    replace: "|| extension) return;",
  },
  {
    name: "promotes a standby within an extended lease",
    section: "one writer",
    seeds: 100,
    file: "features/replication/planner/plan-failover.ts",
    find: " + leaseExtensionMs(state, primary)",
    replace: "",
  },
];
