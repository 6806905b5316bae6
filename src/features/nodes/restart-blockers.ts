// The one list of what must recover before the next node goes down, for a reboot or an upgrade.
// It reads API views, because the CLI coordinates an upgrade, also of daemons that lack this list.
//
// A reboot waits for every blocker. An upgrade restarts only the daemon, and may itself be the
// remedy, so each rule says what an upgrade does.

import type { RebootBlocker } from "../../api/contract/cluster/reboot.ts";
import type { NodeView } from "../../api/contract/index.ts";
import type { ProtectedVolumeView } from "../../api/contract/storage/replication.ts";

/** What a node says about itself when asked. Unlike gossip, it is never from before a reboot. */
export type HostStatus = {
  readonly bootId: string;
  readonly isGoingDown: boolean;
  /** It has started, follows a leader, and has the current state. */
  readonly isCaughtUp: boolean;
};

type NodeHealth = Pick<NodeView, "name" | "status" | "role" | "shutdown" | "isUpgrading"> & {
  /** Absent for an upgrade, which does not ask the hosts. */
  readonly host?: HostStatus | "silent";
  readonly isEngineSilent?: boolean;
};

type ServiceHealth = {
  readonly name: string;
  readonly running: number;
  readonly desired: number;
  /** The other members of its store have to keep running for it. */
  readonly isAwaitedMember: boolean;
};

/** An upgrade leaves out the optional facts, since it ignores the blockers that follow from them. */
type ClusterHealth = {
  readonly hasLeader: boolean;
  readonly nodes: readonly NodeHealth[];
  readonly volumes: readonly ProtectedVolumeView[];
  readonly services?: readonly ServiceHealth[];
  /** The floating address, if no second node could take it. */
  readonly addressWithoutSpare?: string | undefined;
};

/**
 * - `stop`: it fails unless the blocker clears.
 * - `delay`: it waits for a limited time, and then goes on. The work resumes after a restart, and
 *   may be stuck because of a fault that the new version fixes.
 * - `ignore`: it does not wait. The rule gives the reason.
 */
type UpgradeResponse = "stop" | "delay" | "ignore";

export type RestartBlocker = RebootBlocker & { readonly onUpgrade: UpgradeResponse };

type Rule<Subject> = {
  /** Returns the problem as a clause. */
  readonly find: (subject: Subject) => string | false | undefined;
  readonly onUpgrade: UpgradeResponse;
};

const nodeRules: readonly Rule<NodeHealth>[] = [
  { find: ({ host }) => host === "silent" && "does not respond", onUpgrade: "stop" },
  { find: (node) => isGoingDown(node) && "is shutting down", onUpgrade: "stop" },
  { find: (node) => isRejoining(node) && "has not rejoined the cluster", onUpgrade: "stop" },
  { find: ({ status }) => status !== "ready" && `is not ready (${status})`, onUpgrade: "stop" },
  { find: ({ role }) => role === "learner" && "is becoming a voter", onUpgrade: "delay" },
  // An upgrade awaits the verification itself, once it holds the upgrade lock.
  { find: ({ isUpgrading }) => isUpgrading && "is being upgraded", onUpgrade: "ignore" },
  // An upgrade moves no task, and the engine may be one that only the new version supports.
  {
    find: ({ isEngineSilent }) => isEngineSilent && "has no working container engine",
    onUpgrade: "ignore",
  },
];

const volumeRules: readonly Rule<ProtectedVolumeView>[] = [
  { find: (volume) => volume.operation && describeUnrest(volume), onUpgrade: "delay" },
  // A primary keeps its data and its tasks while its daemon restarts, so it needs no standby.
  { find: describeUnrest, onUpgrade: "ignore" },
  { find: describeClosedPool, onUpgrade: "ignore" },
];

const serviceRules: readonly Rule<ServiceHealth>[] = [
  // Containers keep running during an upgrade.
  {
    find: ({ running, desired }) =>
      running < desired && `has ${running} of ${desired} replicas ready`,
    onUpgrade: "ignore",
  },
  {
    find: ({ isAwaitedMember }) => isAwaitedMember && "has not served for its monitor period yet",
    onUpgrade: "ignore",
  },
];

/** The states in which a volume has no operation under way, and no standby to wait for. */
const restingStates = ["protected", "single", "plain", "pending"];

export function listRestartBlockers(health: ClusterHealth): readonly RestartBlocker[] {
  const blockers = applyRules("node", nodeRules, health.nodes);
  if (!health.hasLeader) {
    const message = "there is no leader";
    blockers.push({ kind: "cluster", name: "cluster", message, onUpgrade: "stop" });
  }
  const address = health.addressWithoutSpare;
  if (address !== undefined) {
    const message = `too few nodes run keepalived for ${address}`;
    // keepalived and the proxy outlive the daemon, so an upgrade does not move the address.
    blockers.push({ kind: "address", name: address, message, onUpgrade: "ignore" });
  }
  return [
    ...blockers,
    ...applyRules("volume", volumeRules, health.volumes),
    ...applyRules("service", serviceRules, health.services ?? []),
  ];
}

/** Reports the first problem of each subject, so the rules are ordered from strict to lenient. */
function applyRules<Subject extends { readonly name: string }>(
  kind: "node" | "volume" | "service",
  rules: readonly Rule<Subject>[],
  subjects: readonly Subject[],
): RestartBlocker[] {
  return subjects.flatMap((subject) => {
    const { name } = subject;
    const label = kind === "volume" ? `volume ${name}` : name;
    for (const { find, onUpgrade } of rules) {
      const problem = find(subject);
      if (problem) return { kind, name, message: `${label} ${problem}`, onUpgrade };
    }
    return [];
  });
}

/** The record of a shutdown outlasts the reboot, so the host's own answer takes precedence. */
function isGoingDown({ host, shutdown }: NodeHealth): boolean {
  return typeof host === "object" ? host.isGoingDown : shutdown !== undefined;
}

function isRejoining({ host, status, shutdown }: NodeHealth): boolean {
  if (typeof host !== "object") return false;
  return !host.isCaughtUp || status !== "ready" || shutdown !== undefined;
}

function describeUnrest({ state, cause }: ProtectedVolumeView): string | undefined {
  if (restingStates.includes(state)) return undefined;
  const status = `is ${state.replaceAll("_", " ")}`;
  return cause ? `${status} (${cause})` : status;
}

/** After a short reboot, a standby still counts as in sync before it has opened its pool. */
function describeClosedPool({ copies }: ProtectedVolumeView): string | undefined {
  const closed = copies.find(({ role, pool }) => role !== "retired" && pool === null);
  return closed && `has no open pool on ${closed.node}`;
}
