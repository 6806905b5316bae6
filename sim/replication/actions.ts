// The operator's commands and the faults of the replication simulation.

import { refOf } from "../../src/features/replication/replicator/rules.ts";
import { tasksOnNode } from "../../src/model/state/index.ts";
import { updateGroup } from "../../src/model/state/replication/group-commands.ts";
import { isReachable, type StorageHost } from "../storage/cluster.ts";
import type { ReplicationScenario } from "./scenario.ts";

/** Returns whether it did anything. */
export type Action = (scenario: ReplicationScenario, host: StorageHost) => boolean;

const maxFaultMs = 90_000;

/** Faults end before or after a node is marked failed, and before or after a lease. */
function later(scenario: ReplicationScenario, end: () => void): true {
  const { context } = scenario;
  const ms = Math.round(context.random.next() * context.pickOne([8_000, 40_000, maxFaultMs]));
  scenario.faultsEndAtMs = Math.max(scenario.faultsEndAtMs, context.now + ms);
  context.after(ms, end);
  return true;
}

function losePower(scenario: ReplicationScenario, host: StorageHost): true {
  scenario.powerOff(host);
  return later(scenario, () => scenario.cluster.start(host));
}

function partition(scenario: ReplicationScenario, host: StorageHost): true {
  scenario.cluster.partition(host, true);
  return later(scenario, () => {
    scenario.cluster.partition(host, false);
    host.daemon?.process.resume();
  });
}

/** The operator declares a primary off only if it is. */
export function failOver(scenario: ReplicationScenario, acceptsLoss: boolean): boolean {
  const { group, cluster } = scenario;
  if (group === undefined) return false;
  const candidates = cluster.members
    .filter((host) => isReachable(host) && scenario.poolOn(host) !== undefined)
    .map(({ id }) => id)
    .filter((id) => id !== group.primary && (acceptsLoss || group.inSync.includes(id)));
  const isPrimaryOff = scenario.poolsOf(scenario.hostOf(group.primary).name).isOff;
  return scenario.begin({
    kind: "failover",
    candidates,
    ...(acceptsLoss && { acceptsLoss }),
    ...(isPrimaryOff && { isPrimaryOff }),
  });
}

export const commands = {
  update(scenario) {
    scenario.file.revision += 1;
    return scenario.up();
  },
  "change policy"(scenario) {
    scenario.file.count = scenario.context.pickOne([0, 1, 2, 2, 3]);
    scenario.file.failover = scenario.context.pickOne(["auto", "auto", "manual"]);
    return scenario.up();
  },
  "add volume"(scenario) {
    scenario.file.volumes = ["data", "wal"];
    return scenario.up();
  },
  down(scenario) {
    const { cluster } = scenario;
    cluster.commit({ kind: "remove_services", services: [...cluster.state.services.keys()] });
    return later(scenario, () => scenario.up());
  },
  idle(scenario) {
    scenario.isIdle = !scenario.isIdle;
    return true;
  },
  move: (scenario) =>
    scenario.begin({ kind: "move", to: scenario.context.pickOne(scenario.cluster.hosts).id }),
  drain(scenario, { id: nodeId }) {
    const set = (eligibility: "drain" | "active") =>
      scenario.cluster.commit({ kind: "set_eligibility", nodeId, eligibility });
    return set("drain") && later(scenario, () => set("active"));
  },
  "kubectl drain"(scenario, { id: nodeId }) {
    const { cluster, context } = scenario;
    const set = (isCordoned: boolean) =>
      cluster.commit({ kind: "cordon_node", nodeId, isCordoned });
    if (!set(true)) return false;
    for (const { service, id: taskId } of tasksOnNode(cluster.state, nodeId))
      cluster.commit({ kind: "stop_task", service, taskId, ready: [], nowMs: context.now });
    return later(scenario, () => set(false));
  },
  // While a volume has yet to join the group, the command refuses to leave it behind.
  failover: (scenario) =>
    scenario.group?.volumes.length === scenario.file.volumes.length &&
    failOver(scenario, scenario.context.chance(0.5)),
  restore(scenario, host) {
    const snapshot = scenario.context.pick(scenario.poolOn(host)?.snapshots() ?? []);
    return (
      !!snapshot && scenario.begin({ kind: "restore", to: host.id, snapshot: refOf(snapshot) })
    );
  },
  unpool(scenario) {
    scenario.file.count = 0;
    return scenario.up() && scenario.begin({ kind: "unpool" });
  },
  cancel({ group, cluster }) {
    if (group?.operation === undefined) return false;
    const change = { kind: "abort", operation: group.operation.id, error: "Cancelled." } as const;
    return cluster.commit(updateGroup(group, change));
  },
} satisfies Record<string, Action>;

export const faults = {
  "power loss": losePower,
  partition,
  "boot in a partition": (scenario, host) => losePower(scenario, host) && partition(scenario, host),
  "daemon crash"(scenario, host) {
    scenario.cluster.stop(host, { losesPower: false });
    return later(scenario, () => scenario.cluster.start(host));
  },
  "daemon hang"(scenario, host) {
    if (host.daemon === undefined) return false;
    host.daemon.process.isPaused = true;
    return partition(scenario, host);
  },
  "container crash"(_scenario, { engine }) {
    const [mount] = engine.running;
    if (mount) engine.backend.crash(mount.containerId, 1);
    return mount !== undefined;
  },
  "blocked transfers"(scenario) {
    scenario.areTransfersBlocked = true;
    return later(scenario, () => Object.assign(scenario, { areTransfersBlocked: false }));
  },
  /** The standbys lag by more than any failover may lose. */
  "power loss after blocked transfers"(scenario, host) {
    const { context } = scenario;
    const blockedMs = 80_000;
    scenario.areTransfersBlocked = true;
    scenario.faultsEndAtMs = Math.max(scenario.faultsEndAtMs, context.now + blockedMs + maxFaultMs);
    context.after(blockedMs, () => {
      losePower(scenario, host);
      scenario.areTransfersBlocked = false;
    });
    return true;
  },
  "disk errors"(scenario, { name }) {
    const pools = scenario.poolsOf(name);
    pools.isFailing = true;
    return later(scenario, () => Object.assign(pools, { isFailing: false }));
  },
  "read-only pool"(scenario, host) {
    const pool = scenario.poolOn(host);
    if (pool === undefined) return false;
    pool.isBroken = true;
    return later(scenario, () => {
      scenario.powerOff(host);
      scenario.cluster.start(host);
    });
  },
  "disk loss"(scenario, host) {
    const pools = scenario.poolsOf(host.name);
    losePower(scenario, host);
    pools.store.pools.clear();
    scenario.oracle.onDiskLost(pools);
    return true;
  },
  "forced removal"(scenario, host) {
    const { cluster } = scenario;
    if (cluster.members.length < cluster.hosts.length) return false;
    scenario.powerOff(host);
    cluster.commit({ kind: "remove_node", nodeId: host.id });
    return later(scenario, () => cluster.join(host));
  },
} satisfies Record<string, Action>;
