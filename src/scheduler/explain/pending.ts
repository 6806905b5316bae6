// Builds the reasons why a replica is pending, and suggests remedies.

import { type NodeId, type ServiceKey, shellQuoteIfNeeded } from "../../lib/index.ts";
import { formatBytes, formatCpus, formatCpusCompact } from "../../lib/units.ts";
import { pendingCauses } from "../../model/reasons/codes.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";
import type { DueRestorePoint } from "../../model/state/databases/restore-points.ts";
import { compareText } from "../../model/state/index.ts";
import { declineRemedy } from "../../model/state/restore-points/describe.ts";
import type { ExhaustedBudget } from "../../model/state/scheduling/budgets.ts";
import { describeMemberWait, type MemberWait } from "../../model/state/volumes/store-turns.ts";

export type RefusalCode =
  | "not_alive"
  | "draining"
  | "cordoned"
  | "constraint"
  | "priority_class"
  | "pod_topology"
  | "no_report"
  | "engine_silent"
  | "disk_unwritable"
  | "network_policy"
  | "max_replicas_per_node"
  | "equipment"
  | "insufficient_cpu"
  | "insufficient_memory"
  | "host_port_in_use"
  | "volume_elsewhere";

type Amounts = { readonly cpuMillis: number; readonly memoryBytes: number };

/** Why one node cannot take a task: the first predicate that failed, with its numbers. */
export type PlacementRefusal = {
  readonly nodeId: NodeId;
  readonly nodeName: string;
  readonly code: RefusalCode;
  readonly message: string;
  /** For `volume_elsewhere`: the volume whose data is on another node. */
  readonly volume?: string;
  /** For `volume_elsewhere`: the refusal is temporary, and waits for this event. */
  readonly wait?:
    | "locating_storage"
    | "preparing_storage"
    | "awaiting_stop"
    | "awaiting_claim"
    | "awaiting_resume";
  /** The wall-clock time at which the wait ends by itself. */
  readonly untilMs?: number;
  /** For `volume_elsewhere`: the operator must choose or provide the data that the task starts on. */
  readonly decision?: "lost" | "ambiguous" | "outdated" | "missing";
  /** For `volume_elsewhere`: the operation that lets the task of a pooled volume run elsewhere. */
  readonly awaits?: "move" | "failover" | "automatic_failover";
  /** For `volume_elsewhere`: the lost node on which a task without a lease may still write. */
  readonly writerNode?: string;
  /** For `constraint`: the bind address of a host port that the node lacks. */
  readonly address?: string;
  /** The additional free CPU or memory that the task would need. */
  readonly missing?: { readonly cpuMillis?: number; readonly memoryBytes?: number };
  /** Set if the task would not fit even on the empty node. */
  readonly tooSmall?: { readonly needs: Amounts; readonly capacity: Amounts };
};

/** Why one replica is pending. */
export type PendingReplica = PendingReason & {
  readonly service: ServiceKey;
  readonly slot: number;
  /** For a global service, the node that lacks its task. */
  readonly nodeName?: string;
  /**
   * - `unplaceable`: no node can take it now. `nodes` has the reason for each.
   * - `backing_off`: it failed recently and is retried at `retryAtMs`.
   * - `waiting_for_stop`: its predecessor must stop first, or its node is not ready for it.
   * - `waiting_for_dependency`: a dependency is not met, its image, claim or configuration is
   *   unavailable, or its predecessor may not stop.
   */
  readonly cause: "unplaceable" | "backing_off" | "waiting_for_stop" | "waiting_for_dependency";
  readonly nodes: readonly PlacementRefusal[];
  /** Wall clock, ms. */
  readonly retryAtMs?: number;
};

/** The pending replicas of each service that has any. */
export type Explanations = ReadonlyMap<ServiceKey, readonly PendingReplica[]>;

export type Replica = Pick<PendingReplica, "service" | "slot" | "nodeName">;

/** `predicate` continues a sentence that begins with the task's name. */
function buildPending(
  { service, slot, nodeName }: Replica,
  reason: keyof typeof pendingCauses,
  predicate: string,
  details: PendingReason["details"] = {},
): PendingReplica {
  const task = `${service}.${nodeName ?? slot}`;
  return {
    service,
    slot,
    ...(nodeName !== undefined && { nodeName }),
    cause: pendingCauses[reason],
    reason,
    message: `${task} ${predicate}`,
    details: { task, ...details },
    nodes: [],
  };
}

export function explainUnplaceable(
  replica: Replica,
  refusals: readonly PlacementRefusal[],
  /** The stop reason of its last task, if that was preempted. */
  preempted?: string,
): PendingReplica {
  return explainRefusals(replica, refusals, { state: "is pending", preempted });
}

/** Explains that a replica cannot leave its draining node. It is not down, so it is not called pending. */
export function explainBlockedMove(
  replica: Replica,
  node: string,
  refusals: readonly PlacementRefusal[],
): PendingReplica {
  return explainRefusals(replica, refusals, {
    state: `keeps running on ${node}, because it cannot move`,
    node,
  });
}

function explainRefusals(
  replica: Replica,
  refusals: readonly PlacementRefusal[],
  {
    state,
    node,
    preempted,
  }: { readonly state: string; readonly node?: string; readonly preempted?: string | undefined },
): PendingReplica {
  const waiting = refusals.find(({ wait }) => wait !== undefined);
  if (waiting?.wait) {
    const pending = buildPending(replica, waiting.wait, `is waiting: ${waiting.message}.`);
    return { ...pending, ...(waiting.untilMs && { retryAtMs: waiting.untilMs }) };
  }
  const { nodes, volume } = summaries.getOrInsertComputed(refusals, summarizeRefusals);
  const before = preempted === undefined ? "" : ` ${preempted}`;
  const help = refusals.some(({ decision, awaits, writerNode }) => decision ?? awaits ?? writerNode)
    ? ` Resolve it by ${suggestPlacementRemedy(refusals)}.`
    : "";
  const predicate = `${state}: ${nodes || "the cluster has no eligible node"}.${before}${help}`;
  return {
    ...buildPending(replica, "unplaceable", predicate, {
      ...(volume && { volume }),
      ...(node && { node }),
    }),
    nodes: refusals,
  };
}

/** Replicas that fail alike share one list of refusals. */
const summaries = new WeakMap<readonly PlacementRefusal[], ReturnType<typeof summarizeRefusals>>();

function summarizeRefusals(refusals: readonly PlacementRefusal[]) {
  const sorted = refusals.toSorted(byName);
  const nodes = [...Map.groupBy(sorted, ({ message }) => message)]
    .map(([message, group]) => `${group.map(({ nodeName }) => nodeName).join(", ")}: ${message}`)
    .join("; ");
  return { nodes, volume: sorted.find((each) => each.volume !== undefined)?.volume };
}

export function explainBackoff(
  replica: Replica,
  {
    failures,
    retryAtMs,
    now,
  }: { readonly failures: number; readonly retryAtMs: number; readonly now: number },
): PendingReplica {
  // This counts tasks. Each may have been restarted many times.
  const tasks = failures === 1 ? "" : ` with ${failures} tasks in a row`;
  const seconds = Math.max(1, Math.ceil((retryAtMs - now) / 1_000));
  const predicate = `has failed${tasks}; a new task is tried in ${seconds} s.`;
  return { ...buildPending(replica, "backing_off", predicate), retryAtMs };
}

/** Explains that a replica waits for preempted or already stopping tasks to exit. */
export function explainPreempting(
  replica: Replica,
  { nodeName, victims }: { readonly nodeName: string; readonly victims: readonly string[] },
): PendingReplica {
  const blockers = victims.length === 0 ? "other tasks" : victims.join(", ");
  const predicate = `waits for room on ${nodeName}: ${blockers} must stop first.`;
  return buildPending(replica, "preempting", predicate, { node: nodeName });
}

export function explainWaitingForStop(replica: Replica, nodeName: string): PendingReplica {
  const predicate = `waits until its predecessor on ${nodeName} has stopped.`;
  return buildPending(replica, "awaiting_stop", predicate, { node: nodeName });
}

/** Explains that a pod with a stable name is not replaced while its node is down. */
export function explainUnconfirmedStop(replica: Replica, nodeName: string): PendingReplica {
  const pending = explainWaitingForStop(replica, nodeName);
  const remedy = `${nodeName} is down and cannot confirm that. Bring it back or, if it is switched off, remove it or delete the pod by force.`;
  return { ...pending, message: `${pending.message} ${remedy}` };
}

export function explainAwaitedImage(
  replica: Replica,
  { image, nodeName }: { readonly image: string; readonly nodeName: string },
): PendingReplica {
  const predicate = `is updated when ${nodeName} has fetched ${image}.`;
  return buildPending(replica, "fetching_image", predicate, { node: nodeName, image });
}

export function explainMissingImage(
  replica: Replica,
  {
    image,
    nodeName,
    message,
  }: { readonly image: string; readonly nodeName: string; readonly message: string },
): PendingReplica {
  const predicate = `is not updated: ${nodeName} cannot fetch ${image}: ${message}`;
  return buildPending(replica, "image_unavailable", predicate, { node: nodeName, image });
}

export function explainDataCheck(replica: Replica, node: string, refusal?: string): PendingReplica {
  if (refusal === undefined) {
    const predicate = `is updated when ${node} has checked its files.`;
    return buildPending(replica, "checking_data", predicate, { node });
  }
  const { service: key } = replica;
  const predicate = `is not updated. ${refusal}. For the remedy: skein events ${key}`;
  return buildPending(replica, "data_unusable", predicate, { node });
}

export function explainRestorePoint(
  replica: Replica,
  node: string,
  { name: volume, kind, error }: DueRestorePoint,
): PendingReplica {
  if (error === undefined) {
    const predicate = `is updated when ${node} has taken a ${kind} of ${volume}.`;
    return buildPending(replica, "saving_data", predicate, { node, volume });
  }
  const remedy = "It is retried. To update without it, stop the database and start it again.";
  const predicate = `is not updated without a ${kind} of ${volume}. ${error} ${remedy}`;
  return buildPending(replica, "data_unsaved", predicate, { node, volume });
}

/** `error` is that of the last attempt. */
export function explainSavingData(replica: Replica, error: string | undefined): PendingReplica {
  if (error === undefined)
    return buildPending(replica, "saving_data", "is updated when the data is saved.");
  const predicate = `is not updated without a restore point. ${error} It is retried. ${declineRemedy}`;
  return buildPending(replica, "data_unsaved", predicate);
}

export function explainReturningData(replica: Replica): PendingReplica {
  const predicate =
    "waits until the data of its failed release has gone back, if that loses nothing.";
  return buildPending(replica, "returning_data", predicate);
}

export function explainMissingInput(replica: Replica, object: string): PendingReplica {
  const predicate = `is not updated: the ${object} does not exist. Create it, or correct the reference.`;
  return buildPending(replica, "config_unavailable", predicate, { object });
}

export function explainUnprovenRevision(replica: Replica, failure?: string): PendingReplica {
  const cause = failure === undefined ? "" : ` (${failure})`;
  const predicate = `is not updated: no task of the new revision has become ready${cause}. Deploy a fix, roll back, or restart the service to try again.`;
  return buildPending(replica, "revision_unready", predicate);
}

export function explainExhaustedBudget(
  replica: Replica,
  node: string,
  { name, required, ready }: ExhaustedBudget,
): PendingReplica {
  const predicate = `stays on ${node}: its disruption budget ${name} needs ${required} ready and has ${ready}. To stop it regardless: skein node drain ${node} --ignore-budgets`;
  return buildPending(replica, "disruption_budget", predicate, { node });
}

/** `node` is where the replica keeps running. */
export function explainMemberWait(
  replica: Replica,
  node: string,
  wait: MemberWait,
): PendingReplica {
  const details = { node, dependency: wait.member.spec.name };
  return buildPending(replica, wait.reason, describeMemberWait(wait), details);
}

/** `text` continues "waits for". */
export type UnmetDependency = { readonly text: string; readonly details: PendingReason["details"] };

export function explainDependency(
  replica: Replica,
  { text, details }: UnmetDependency,
): PendingReplica {
  return buildPending(replica, "dependency", `waits for ${text}.`, details);
}

/**
 * Suggests the smallest change that would make a replica schedulable. Empty if there is no simple
 * one.
 */
export function suggestPlacementRemedy(refusals: readonly PlacementRefusal[]): string {
  const pooled = refusals.find((each) => each.awaits !== undefined);
  if (pooled !== undefined) return suggestPoolRemedy(pooled);
  const writerNode = refusals.find((each) => each.writerNode !== undefined)?.writerNode;
  if (writerNode !== undefined)
    return `bringing back ${writerNode} or, if it is switched off, removing it with \`skein node rm --force ${writerNode}\``;
  const { decision, volume = "" } = refusals.find((each) => each.decision !== undefined) ?? {};
  if (decision === "lost")
    return `restoring the data, or starting empty with \`skein volume reset ${shellQuoteIfNeeded(volume)}\``;
  if (decision === "missing")
    return `correcting its name, or running \`docker volume create ${volume}\` on the node that should hold it`;
  if (decision !== undefined)
    return `choosing a copy with \`skein volume adopt ${volume} --node NODE\``;
  // A task must run where its data is, so no other node helps, not even a new one.
  if (refusals.some(({ code }) => code === "volume_elsewhere")) {
    const dataNodes = refusals.filter(({ code }) => code !== "volume_elsewhere");
    const dataNode = findSmallestShortfall(dataNodes) ?? dataNodes.toSorted(byName)[0];
    return dataNode === undefined ? "" : suggestDataNodeRemedy(dataNode);
  }
  const least = findSmallestShortfall(refusals);
  if (refusals.some(({ code }) => code === "priority_class")) return "creating the priority class";
  const cordoned = refusals.toSorted(byName).find(({ code }) => code === "cordoned");
  const others = `${cordoned ? `uncordoning ${cordoned.nodeName}, or ` : ""}adding a node that fits`;
  return least === undefined
    ? (suggestLargerNode(refusals) ?? others)
    : `${suggestFreeing(least)}, or ${others}`;
}

function suggestPoolRemedy({ awaits, volume }: PlacementRefusal): string {
  if (awaits === "failover")
    return `bringing back its primary, or promoting a standby with \`skein volume failover ${volume}\``;
  return `waiting for the ${awaits === "move" ? "move" : "failover"}, which \`skein volume inspect ${volume}\` shows`;
}

/** Finds the node with the smallest shortfall. Ties are broken by name. */
export function findSmallestShortfall(
  refusals: readonly PlacementRefusal[],
): PlacementRefusal | undefined {
  return refusals
    .filter(({ missing, tooSmall }) => missing !== undefined && tooSmall === undefined)
    .sort((a, b) => shortfall(a) - shortfall(b) || byName(a, b))[0];
}

function byName(a: PlacementRefusal, b: PlacementRefusal): number {
  return compareText(a.nodeName, b.nodeName);
}

/** Describes the node that would be needed, if no existing one is large enough even when empty. */
function suggestLargerNode(refusals: readonly PlacementRefusal[]): string | undefined {
  const small = refusals.flatMap(({ tooSmall }) => tooSmall ?? []);
  const needs = small[0]?.needs;
  if (needs === undefined) return undefined;
  const cpuMillis = Math.max(...small.map(({ capacity }) => capacity.cpuMillis));
  const memoryBytes = Math.max(...small.map(({ capacity }) => capacity.memoryBytes));
  const neededCpu = formatCpus(needs.cpuMillis);
  const neededMemory = `${formatBytes(needs.memoryBytes)} of memory`;
  const short = [
    ...(needs.cpuMillis > cpuMillis
      ? [{ needed: neededCpu, most: formatCpusCompact(cpuMillis) }]
      : []),
    ...(needs.memoryBytes > memoryBytes
      ? [{ needed: neededMemory, most: formatBytes(memoryBytes) }]
      : []),
  ];
  if (short.length === 0) return `a node with ${neededCpu} and ${neededMemory}; none has both`;
  // An ineligible node, such as a drained one, may be larger.
  const largest = small.length === refusals.length ? "the largest" : "the largest eligible one";
  const [needed, most] = [short.map((each) => each.needed), short.map((each) => each.most)];
  return `a node with ${needed.join(" and ")}; ${largest} has ${most.join(" and ")}`;
}

function suggestDataNodeRemedy(refusal: PlacementRefusal): string {
  const { code, nodeName, missing, tooSmall } = refusal;
  if (tooSmall !== undefined) {
    const { cpuMillis, memoryBytes } = tooSmall.capacity;
    return `reserving no more than ${nodeName} has, where the data is: ${formatCpus(cpuMillis)} and ${formatBytes(memoryBytes)}`;
  }
  if (missing !== undefined) return suggestFreeing(refusal);
  if (code === "not_alive") return `bringing back ${nodeName}, which has the data`;
  if (code === "draining") return `resuming ${nodeName}, which has the data`;
  if (code === "cordoned") return `uncordoning ${nodeName}, which has the data`;
  return "";
}

function suggestFreeing({
  nodeName,
  missing: { cpuMillis, memoryBytes = 0 } = {},
}: PlacementRefusal): string {
  const amount = cpuMillis === undefined ? formatBytes(memoryBytes) : formatCpus(cpuMillis);
  return `freeing ${amount} on ${nodeName}`;
}

/** Combines CPU and memory into one number, counting a core as 4 GiB. */
function shortfall({ missing }: PlacementRefusal): number {
  return (missing?.cpuMillis ?? 0) / 1_000 + (missing?.memoryBytes ?? 0) / (4 * 2 ** 30);
}
