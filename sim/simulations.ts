// The registry of simulations, with their planted bugs and statistics.

import { runFailoverSimulation } from "./cluster/failover.ts";
import { runNotificationSimulation } from "./cluster/notifications.ts";
import { runObjectSimulation } from "./cluster/objects.ts";
import { plantedClusterBugs } from "./cluster/planted-bugs.ts";
import { plantedFailoverBugs } from "./cluster/planted-failover-bugs.ts";
import { plantedNotificationBugs } from "./cluster/planted-notification-bugs.ts";
import { plantedObjectBugs } from "./cluster/planted-object-bugs.ts";
import { runClusterSimulation } from "./cluster/world.ts";
import { runOverloadWorld } from "./gossip/overload.ts";
import { plantedGossipBugs } from "./gossip/planted-bugs.ts";
import { plantedOverloadBugs } from "./gossip/planted-overload-bugs.ts";
import { runGossipWorld } from "./gossip/world.ts";
import { MutatedWorlds } from "./planted-source.ts";
import { plantedRaftBugs } from "./raft/planted-bugs.ts";
import { runRaftWorld } from "./raft/world.ts";
import { plantedReleaseBugs } from "./releases/planted-bugs.ts";
import { runReleaseWorld } from "./releases/world.ts";
import { plantedReplicationBugs } from "./replication/planted-bugs.ts";
import { runReplicationWorld } from "./replication/world.ts";
import { plantedRestoreBugs } from "./restores/planted-bugs.ts";
import { runRestoreWorld } from "./restores/world.ts";
import { plantedRotationBugs } from "./rotation/planted-bugs.ts";
import { runRotationWorld } from "./rotation/world.ts";
import { plantedRunnerBugs } from "./runner/planted-bugs.ts";
import { runRunnerWorld } from "./runner/world.ts";
import { plantedShutdownBugs } from "./shutdown/planted-bugs.ts";
import { runShutdownWorld } from "./shutdown/world.ts";
import { plantedStaleDiskBugs } from "./stale-disk/planted-bugs.ts";
import { runStaleDiskWorld } from "./stale-disk/world.ts";
import { plantedStorageBugs } from "./storage/planted-bugs.ts";
import { runStorageWorld } from "./storage/world.ts";

export type PlantedBug = {
  readonly name: string;
  readonly section: string;
  /** Number of seeds within which it must be found. */
  readonly seeds: number;
};

/** Statistics summed over runs. */
export type Totals = Readonly<Record<string, number>>;

export type SimRun = {
  readonly seed: number;
  /** The name of the bug to plant. */
  readonly bug?: string | undefined;
  readonly print?: ((line: string) => void) | undefined;
};

/** A deterministic simulation: a seed always produces the same run. */
export type Simulation = {
  readonly name: string;
  readonly summary: string;
  readonly bugs: readonly PlantedBug[];
  /**
   * A bug can break several invariants. If set, only a failure whose message begins with the bug's
   * section shows it.
   */
  readonly requiresSection?: boolean;
  /** @throws if the bug cannot be planted. */
  prepare(bug: string): Promise<unknown>;
  /** @throws if an invariant is violated. */
  run(run: SimRun): Promise<Totals>;
};

const raft: Simulation = {
  name: "raft",
  summary: "the Raft core",
  bugs: plantedRaftBugs,
  prepare: async (bug) => findByName(plantedRaftBugs, bug),
  run: async ({ seed, bug, print }) => {
    const planted = bug === undefined ? undefined : findByName(plantedRaftBugs, bug);
    const result = await runRaftWorld({ seed, bug: planted, ...(print && { print }) });
    const { steps, committed, acknowledged, reads, undecided, store } = result;
    return {
      steps,
      "entries committed": committed,
      "writes acknowledged": acknowledged,
      "reads served": reads,
      "histories undecided": undecided,
      "runs on log files": store === "file" ? 1 : 0,
    };
  },
};

type GossipWorldModule = typeof import("./gossip/world.ts");
/** Only the gossip modules are reloaded for each planted bug. */
const gossipWorlds = new MutatedWorlds<GossipWorldModule>({
  url: new URL("./gossip/world.ts", import.meta.url),
  bugs: plantedGossipBugs,
  reloaded: /\/(src|sim)\/gossip\//,
});

const gossip: Simulation = {
  name: "gossip",
  summary: "failure detection and state records",
  bugs: plantedGossipBugs,
  prepare: (bug) => gossipWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const run = bug === undefined ? runGossipWorld : (await gossipWorlds.load(bug)).runGossipWorld;
    const { nodes, seconds, requests, frames, publications, changes, faultCount } = await run({
      seed,
      ...(print && { print }),
    });
    return {
      nodes,
      "seconds simulated": seconds,
      requests,
      frames,
      publications,
      "status changes": changes,
      faults: faultCount,
    };
  },
};

const overloadWorlds = new MutatedWorlds<typeof import("./gossip/overload.ts")>({
  url: new URL("./gossip/overload.ts", import.meta.url),
  bugs: plantedOverloadBugs,
  reloaded: /\/(src|sim)\/gossip\//,
});

const overload: Simulation = {
  name: "overload",
  summary: "gossip on nodes that lack CPU time for two minutes",
  bugs: plantedOverloadBugs,
  requiresSection: true,
  prepare: (bug) => overloadWorlds.load(bug),
  run: async ({ bug, ...options }) => {
    const world = bug === undefined ? { runOverloadWorld } : await overloadWorlds.load(bug);
    return await world.runOverloadWorld(options);
  },
};

type ClusterWorldModule = typeof import("./cluster/world.ts");
const clusterWorlds = new MutatedWorlds<ClusterWorldModule>({
  url: new URL("./cluster/world.ts", import.meta.url),
  bugs: plantedClusterBugs,
  reloaded: /\/(src|sim)\/.*\.ts$/,
});

const cluster: Simulation = {
  name: "cluster",
  summary: "whole nodes: Raft, gossip, scheduler, agents, routes",
  bugs: plantedClusterBugs,
  prepare: (bug) => clusterWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const run =
      bug === undefined
        ? runClusterSimulation
        : (await clusterWorlds.load(bug)).runClusterSimulation;
    const result = await run({ seed, ...(print && { print }) });
    return {
      nodes: result.nodes,
      "seconds simulated": result.seconds,
      "entries committed": result.entries,
      "containers started": result.containers,
      faults: result.faults,
      "user actions": result.actionCount,
      "job runs": result.runs,
      "addresses allocated": result.addresses,
      "address range wraps": result.wraps,
      upgrades: result.isUpgraded ? 1 : 0,
    };
  },
};

const objectWorlds = new MutatedWorlds<typeof import("./cluster/objects.ts")>({
  url: new URL("./cluster/objects.ts", import.meta.url),
  bugs: plantedObjectBugs,
  reloaded: /\/(src|sim)\/.*\.ts$/,
});

const objects: Simulation = {
  name: "objects",
  summary: "whole nodes with Kubernetes objects and sandboxed pods",
  bugs: plantedObjectBugs,
  prepare: (bug) => objectWorlds.load(bug),
  run: async ({ bug, ...options }) => {
    const world = bug === undefined ? { runObjectSimulation } : await objectWorlds.load(bug);
    return await world.runObjectSimulation(options);
  },
};

const notificationWorlds = new MutatedWorlds<typeof import("./cluster/notifications.ts")>({
  url: new URL("./cluster/notifications.ts", import.meta.url),
  bugs: plantedNotificationBugs,
  reloaded: /\/(src|sim)\/.*\.ts$/,
});

const notifications: Simulation = {
  name: "notifications",
  summary: "whole nodes that send alerts to failing receivers",
  bugs: plantedNotificationBugs,
  prepare: (bug) => notificationWorlds.load(bug),
  run: async ({ bug, ...options }) => {
    const world =
      bug === undefined ? { runNotificationSimulation } : await notificationWorlds.load(bug);
    return await world.runNotificationSimulation(options);
  },
};

type RunnerWorldModule = typeof import("./runner/world.ts");
const runnerWorlds = new MutatedWorlds<RunnerWorldModule>({
  url: new URL("./runner/world.ts", import.meta.url),
  bugs: plantedRunnerBugs,
  reloaded: /\/(src|sim)\/.*\.ts$/,
});

const runner: Simulation = {
  name: "runner",
  summary: "the Raft runner, as the daemon uses it",
  bugs: plantedRunnerBugs,
  prepare: (bug) => runnerWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const run = bug === undefined ? runRunnerWorld : (await runnerWorlds.load(bug)).runRunnerWorld;
    const result = await run({ seed, ...(print && { print }) });
    return {
      nodes: result.nodes,
      "seconds simulated": result.seconds,
      writes: result.writes,
      "calls completed": result.completedCalls,
      terms: result.terms,
      "node starts": result.starts,
      faults: result.faultCount,
      "runs on log files": result.store === "file" ? 1 : 0,
    };
  },
};

const storageWorlds = new MutatedWorlds<typeof import("./storage/world.ts")>({
  url: new URL("./storage/world.ts", import.meta.url),
  bugs: plantedStorageBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const storage: Simulation = {
  name: "storage",
  summary: "volumes and paths with contents, and the commands that move or delete them",
  bugs: plantedStorageBugs,
  requiresSection: true,
  prepare: (bug) => storageWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const run =
      bug === undefined ? runStorageWorld : (await storageWorlds.load(bug)).runStorageWorld;
    return await run({ seed, ...(print && { print }) });
  },
};

const replicationWorlds = new MutatedWorlds<typeof import("./replication/world.ts")>({
  url: new URL("./replication/world.ts", import.meta.url),
  bugs: plantedReplicationBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const replication: Simulation = {
  name: "replication",
  summary: "a database with standby copies, through conversions, moves, restores and failovers",
  bugs: plantedReplicationBugs,
  requiresSection: true,
  prepare: (bug) => replicationWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runReplicationWorld } : await replicationWorlds.load(bug);
    return await world.runReplicationWorld({ seed, ...(print && { print }) });
  },
};

const shutdownWorlds = new MutatedWorlds<typeof import("./shutdown/world.ts")>({
  url: new URL("./shutdown/world.ts", import.meta.url),
  bugs: plantedShutdownBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const shutdown: Simulation = {
  name: "shutdown",
  summary: "a replicated database through reboots and upgrades, and faults during them",
  bugs: plantedShutdownBugs,
  requiresSection: true,
  prepare: (bug) => shutdownWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runShutdownWorld } : await shutdownWorlds.load(bug);
    return await world.runShutdownWorld({ seed, ...(print && { print }) });
  },
};

const releaseWorlds = new MutatedWorlds<typeof import("./releases/world.ts")>({
  url: new URL("./releases/world.ts", import.meta.url),
  bugs: plantedReleaseBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const releases: Simulation = {
  name: "releases",
  summary: "a project with migrations and a store, through good, bad and overlapping deploys",
  bugs: plantedReleaseBugs,
  requiresSection: true,
  prepare: (bug) => releaseWorlds.load(bug),
  run: async ({ bug, ...options }) => {
    const world = bug === undefined ? { runReleaseWorld } : await releaseWorlds.load(bug);
    return await world.runReleaseWorld(options);
  },
};

const failoverWorlds = new MutatedWorlds<typeof import("./cluster/failover.ts")>({
  url: new URL("./cluster/failover.ts", import.meta.url),
  bugs: plantedFailoverBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const failover: Simulation = {
  name: "failover",
  summary: "whole nodes with a replicated volume, whose primary is cut off, hangs or crashes",
  bugs: plantedFailoverBugs,
  requiresSection: true,
  prepare: (bug) => failoverWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runFailoverSimulation } : await failoverWorlds.load(bug);
    return await world.runFailoverSimulation({ seed, ...(print && { print }) });
  },
};

const rotationWorlds = new MutatedWorlds<typeof import("./rotation/world.ts")>({
  url: new URL("./rotation/world.ts", import.meta.url),
  bugs: plantedRotationBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const rotation: Simulation = {
  name: "rotation",
  summary: "whole nodes that rotate the cluster key, while voters change and secrets are written",
  bugs: plantedRotationBugs,
  requiresSection: true,
  prepare: (bug) => rotationWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runRotationWorld } : await rotationWorlds.load(bug);
    return await world.runRotationWorld({ seed, ...(print && { print }) });
  },
};

const staleDiskWorlds = new MutatedWorlds<typeof import("./stale-disk/world.ts")>({
  url: new URL("./stale-disk/world.ts", import.meta.url),
  bugs: plantedStaleDiskBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const staleDisk: Simulation = {
  name: "stale-disk",
  summary: "whole nodes whose disks go back to a snapshot, or are cloned while they run",
  bugs: plantedStaleDiskBugs,
  requiresSection: true,
  prepare: (bug) => staleDiskWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runStaleDiskWorld } : await staleDiskWorlds.load(bug);
    return await world.runStaleDiskWorld({ seed, ...(print && { print }) });
  },
};

const restoreWorlds = new MutatedWorlds<typeof import("./restores/world.ts")>({
  url: new URL("./restores/world.ts", import.meta.url),
  bugs: plantedRestoreBugs,
  reloaded: /\/(src|sim|test)\/.*\.ts$/,
});

const restores: Simulation = {
  name: "restores",
  summary: "overlapping, interrupted and undone restores of a project, among deploys and backups",
  bugs: plantedRestoreBugs,
  requiresSection: true,
  prepare: (bug) => restoreWorlds.load(bug),
  run: async ({ seed, bug, print }) => {
    const world = bug === undefined ? { runRestoreWorld } : await restoreWorlds.load(bug);
    return await world.runRestoreWorld({ seed, ...(print && { print }) });
  },
};

export const simulations: readonly Simulation[] = [
  raft,
  gossip,
  overload,
  cluster,
  objects,
  notifications,
  runner,
  storage,
  replication,
  shutdown,
  releases,
  failover,
  rotation,
  staleDisk,
  restores,
];

export function findByName<Value extends { readonly name: string }>(
  values: readonly Value[],
  name: string,
): Value {
  const found = values.find((value) => value.name === name);
  if (found === undefined) throw new Error(`unknown name: ${name}`);
  return found;
}
