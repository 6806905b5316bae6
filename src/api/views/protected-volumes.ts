// Builds the views of volumes that have copies, snapshots or backups.

import { formatIsoTime } from "../../lib/format-time.ts";
import { type NodeId, splitServiceKey } from "../../lib/index.ts";
import type { BackupSpec } from "../../model/spec/storage/protection-spec.ts";
import { isOverdue, volumeBackups } from "../../model/state/backups/volume-backups.ts";
import {
  allStorageMounts,
  type ClusterState,
  compareText,
  describeData,
  memberStatus,
  nodeName,
  storageOf,
} from "../../model/state/index.ts";
import { desiredGroupOf, desiredGroups } from "../../model/state/replication/desired-groups.ts";
import { isDrainedFromPrimary } from "../../model/state/replication/evacuation.ts";
import { mayExceedMaxLoss } from "../../model/state/replication/extension-loss.ts";
import { isPrimaryLost } from "../../model/state/replication/failover-rules.ts";
import {
  groupForVolume,
  groupOfVolume,
  groupsOf,
  locationOn,
  originOf,
} from "../../model/state/replication/groups.ts";
import { findPinnedStorage, poolStatusOf } from "../../model/state/replication/standby-rules.ts";
import type { GroupOperation, VolumeGroup } from "../../model/state/replication/volume-group.ts";
import { protectedStorage } from "../../model/state/volumes/declared-protection.ts";
import { failoverProblem, standbyProblem } from "../../scheduler/index.ts";
import type { ProtectedVolumeView, VolumeCopyView } from "../contract/storage/replication.ts";
import type { ClusterFacts } from "./service-views.ts";

export type ProtectionFacts = Pick<ClusterFacts, "state" | "observations" | "nowMs">;

type Health = Pick<ProtectedVolumeView, "state" | "cause" | "message">;

const maxNamedNodes = 5;

const operationStates = {
  convert: "converting",
  unpool: "unpooling",
  move: "moving",
  restore: "restoring",
  failover: "failing_over",
} as const;

export function protectedVolumeViews(facts: ProtectionFacts): ProtectedVolumeView[] {
  const { state } = facts;
  const namespaces = new Map<string, string>();
  const backups = new Map(volumeBackups(state).map(({ name, spec }) => [name, spec]));
  const mounts = Map.groupBy(allStorageMounts(state), ({ name }) => name);
  for (const [name, { backup }] of protectedStorage(state)) {
    const record = storageOf(state).get(name);
    const user = mounts.get(name)?.[0]?.service ?? record?.locations[0]?.users[0];
    const namespace = user ? splitServiceKey(user).namespace : record?.namespace;
    if (backup === undefined || namespace === undefined) continue;
    backups.set(name, backup);
    namespaces.set(name, namespace);
  }
  for (const { namespace, volumes } of [...desiredGroups(state), ...groupsOf(state).values()])
    for (const name of volumes) namespaces.set(name, namespace);
  return [...namespaces]
    .sort(([a], [b]) => compareText(a, b))
    .map(([name, namespace]) => {
      const group = groupOfVolume(state, name);
      const backup = backups.get(name);
      const members = (group ?? desiredGroupOf(state, name))?.volumes ?? [];
      return {
        name,
        namespace,
        services: [...new Set(mounts.get(name)?.map(({ service }) => service))],
        groupedWith: members.filter((each) => each !== name),
        ...(group ? groupView(facts, group) : unpooledView(facts, name)),
        ...(backup && { backup: backupView(facts, name, backup) }),
      };
    });
}

function backupView({ state, nowMs = 0 }: ProtectionFacts, name: string, spec: BackupSpec) {
  const [status] = volumeBackups(state)
    .filter((backup) => backup.name === name)
    .map((each) => each.status)
    .sort((a, b) => (a?.success?.atMs ?? 0) - (b?.success?.atMs ?? 0));
  return {
    repository: spec.repository,
    lastAt: status?.success ? formatIsoTime(status.success.atMs) : null,
    isOverdue: isOverdue(spec, status, nowMs),
    message: status?.failure?.error ?? status?.check?.error ?? status?.prune?.error,
  };
}

function unpooledView(facts: ProtectionFacts, name: string) {
  const { state } = facts;
  const group = groupForVolume(state, name);
  const node = group?.primary ?? storageOf(state).get(name)?.locations[0]?.nodeId;
  const wanted = desiredGroupOf(state, name);
  return {
    ...(wanted ? conversionHealth(facts, group, node) : { state: "plain" }),
    primary: (node && state.nodes.get(node)?.name) ?? null,
    desiredCopies: wanted?.policy?.copies.count ?? 1,
    copiesInSync: Number(hasReachableData(facts, name)),
    copies: [],
    ...(group && operationFields(state, group, [])),
  };
}

function hasReachableData({ state, observations }: ProtectionFacts, name: string): boolean {
  return (storageOf(state).get(name)?.locations ?? []).some(
    ({ nodeId, lost }) => !lost && memberStatus(observations, nodeId) === "alive",
  );
}

function conversionHealth(
  { state, observations }: ProtectionFacts,
  group: VolumeGroup | undefined,
  node: NodeId | undefined,
): Health {
  const pending = (cause: string, message?: string) => ({ state: "pending", cause, message });
  if (node === undefined) return pending("no task has used it yet");
  const name = nodeName(state, node);
  if (memberStatus(observations, node) !== "alive") return pending(`${name} is down`);
  if (group?.operation) return { state: "converting" };
  if (group) return pending(`its conversion on ${name} failed`, group.outcome?.error);
  const unsupported = observations.reports.get(node)?.replication?.unsupported;
  return unsupported === undefined
    ? pending(`its conversion on ${name} has not begun`)
    : pending(`${name} cannot have pools`, unsupported);
}

/** The part of the view that all volumes of a group share. */
function groupView(facts: ProtectionFacts, group: VolumeGroup) {
  const { state } = facts;
  const { primary, policy } = group;
  const copies = listCopyNodes(facts, group).map((node) => copyView(facts, group, node));
  const inSync = copies.filter(({ isInSync, isReachable }) => isInSync && isReachable);
  const origin = originOf(group);
  const isDraining = isDrainedFromPrimary(state, group) && !group.operation;
  return {
    ...groupHealth(facts, group, copies),
    primary: copyNodeName(state, group, primary),
    desiredCopies: policy.copies.count,
    copiesInSync: inSync.length + (findPrimaryFault(facts, group) ? 0 : 1),
    copies,
    ...(policy.copies.count > 1 && { failover: failoverView(facts, group, copies) }),
    ...(isDraining && { drainObstacle: findMoveObstacle(facts, group) }),
    ...(origin && { resumedFrom: formatIsoTime(origin.atMs) }),
    ...operationFields(state, group, copies),
  };
}

/** The primary first. A node that has left the group keeps its pool if that has diverged data. */
export function listCopyNodes({ state, observations }: ProtectionFacts, group: VolumeGroup) {
  const reporting = state.nodes.keys().filter((node) => poolStatusOf(observations, group, node));
  return [...new Set([group.primary, ...group.standbys, ...group.retired, ...reporting])];
}

function copyView(facts: ProtectionFacts, group: VolumeGroup, node: NodeId): VolumeCopyView {
  const { state, observations } = facts;
  const poolOn = (id: NodeId) => poolStatusOf(observations, group, id);
  const isReachable = state.nodes.has(node) && memberStatus(observations, node) === "alive";
  const pool = poolOn(node);
  const report = isReachable ? observations.reports.get(node)?.replication : undefined;
  // The last report of a dead primary would show a small lag forever.
  const link = findPrimaryFault(facts, group)
    ? undefined
    : poolOn(group.primary)?.standbys?.find((each) => each.node === node);
  const message = report && (report.unsupported ?? pool?.error ?? link?.error);
  const otherRole = group.standbys.includes(node) ? "standby" : "retired";
  return {
    node: copyNodeName(state, group, node),
    role: node === group.primary ? "primary" : otherRole,
    isReachable,
    ...(!state.nodes.has(node) && { isRemoved: true }),
    isInSync: group.inSync.includes(node),
    lagMs: link?.lagMs ?? null,
    snapshotAt: pool?.newest ? formatIsoTime(pool.newest.atMs) : null,
    pool:
      report && pool
        ? { sizeBytes: pool.sizeBytes, usedBytes: pool.usedBytes, hostFreeBytes: report.freeBytes }
        : null,
    diverged: pool?.diverged ?? 0,
    ...(link?.transfer && { transfer: link.transfer }),
    ...(message && { message }),
  };
}

/** The storage records remember the name of a primary that was removed. */
export function copyNodeName(state: ClusterState, group: VolumeGroup, node: NodeId): string {
  return (
    state.nodes.get(node)?.name ?? locationOn(state, group.volumes[0] ?? "", node)?.nodeName ?? node
  );
}

/** Why the primary cannot serve, as a clause. */
export function findPrimaryFault(
  { state, observations }: ProtectionFacts,
  group: VolumeGroup,
): string | undefined {
  const subject = `its primary ${copyNodeName(state, group, group.primary)}`;
  if (!state.nodes.has(group.primary)) return `${subject} was removed`;
  const status = memberStatus(observations, group.primary);
  if (status !== "alive")
    return `${subject} is ${status === "suspect" ? "not responding" : "down"}`;
  return isPrimaryLost(state, group) ? `${subject} has lost its data` : undefined;
}

function groupHealth(
  facts: ProtectionFacts,
  group: VolumeGroup,
  copies: readonly VolumeCopyView[],
): Health {
  const kind = group.operation?.request.kind;
  const fault = findPrimaryFault(facts, group);
  if (fault && kind !== "failover")
    return { state: "waiting", cause: fault, message: copies[0]?.message };
  if (kind) return { state: operationStates[kind] };
  const degraded = (cause: string, message?: string) => ({ state: "degraded", cause, message });
  if (copies[0]?.message)
    return degraded(`its pool on ${copies[0].node} has an error`, copies[0].message);
  const desired = group.policy.copies.count - 1;
  if (!group.isActive) return { state: "waiting", cause: "its primary is making it writable" };
  if (desired === 0) return { state: "single" };
  const standbys = copies.filter(({ role }) => role === "standby");
  const unfit = standbys.filter((each) => !each.isInSync || !each.isReachable || each.message);
  if (standbys.length - unfit.length >= desired) return { state: "protected" };
  // A reachable one is the replacement for one that is down.
  const standby = unfit.find(({ isReachable }) => isReachable) ?? unfit[0];
  if (standby === undefined) {
    const problems = explainUnfitNodes(facts, group, [group.primary, ...group.standbys]);
    return problems === undefined
      ? { state: "seeding", cause: "a standby is being chosen" }
      : degraded(`no further node can hold a copy (${problems})`);
  }
  const { node, isReachable, message, snapshotAt } = standby;
  if (!isReachable) return degraded(`its standby ${node} is down${describeLastFailover(group)}`);
  if (message) return degraded(`replication to ${node} fails`, message);
  return snapshotAt === null
    ? { state: "seeding", cause: `${node} is receiving its first copy` }
    : degraded(`its standby ${node} is not in sync`);
}

/** Until a former primary returns with its diverged data, nothing else shows that writes are missing. */
function describeLastFailover(group: VolumeGroup): string {
  const [{ outcome }, origin] = [group, originOf(group)];
  if (outcome?.request.kind !== "failover" || outcome.error !== undefined || !origin) return "";
  return ` (the last failover went back to the data of ${formatIsoTime(origin.atMs)})`;
}

function failoverView(
  facts: ProtectionFacts,
  group: VolumeGroup,
  copies: readonly VolumeCopyView[],
): ProtectedVolumeView["failover"] {
  const { failover, maxLossMs } = group.policy.copies;
  const cause = failover === "auto" ? failoverProblem(facts, group) : undefined;
  const [best] = copies
    .filter(({ role, isReachable, snapshotAt }) => role === "standby" && isReachable && snapshotAt)
    .map(({ node, isInSync, lagMs, snapshotAt }) => ({ node, isInSync, lagMs, snapshotAt }))
    .sort(
      (a, b) =>
        Number(b.isInSync) - Number(a.isInSync) ||
        compareText(b.snapshotAt ?? "", a.snapshotAt ?? ""),
    );
  const candidate = best && { ...best, isInSync: best.isInSync && !mayExceedMaxLoss(facts, group) };
  return { mode: cause ? "manual" : failover, cause, maxLossMs, candidate: candidate ?? null };
}

/** Why none of the other nodes can take the group. Undefined if one can. */
function explainUnfitNodes(facts: ProtectionFacts, group: VolumeGroup, except: readonly NodeId[]) {
  const problems: string[] = [];
  for (const { id, name } of facts.state.nodes.values()) {
    if (except.includes(id)) continue;
    const problem = standbyProblem(facts, group, id);
    if (problem === undefined) return undefined;
    problems.push(`${name}: ${problem}`);
  }
  return problems.sort(compareText).slice(0, maxNamedNodes).join("; ") || "add a node";
}

function findMoveObstacle(facts: ProtectionFacts, group: VolumeGroup): string | undefined {
  const problems = explainUnfitNodes(facts, group, [group.primary]);
  return (
    explainPinnedStorage(facts.state, group) ??
    (problems && `no other node can take it (${problems})`)
  );
}

/** Why the group's services cannot follow it to another node, as a clause. */
export function explainPinnedStorage(state: ClusterState, group: VolumeGroup): string | undefined {
  const pinned = findPinnedStorage(state, group);
  return (
    pinned && `${pinned.service} also needs ${describeData(pinned.name)}, which would stay behind`
  );
}

function operationFields(
  state: ClusterState,
  { operation, outcome, primary }: VolumeGroup,
  copies: readonly VolumeCopyView[],
): Pick<ProtectedVolumeView, "operation" | "outcome"> {
  const describe = ({ id, request, isAutomatic }: Omit<GroupOperation, "phase">) => ({
    id,
    kind: request.kind,
    to: "to" in request ? nodeName(state, request.to) : undefined,
    isAutomatic: isAutomatic === true,
  });
  const ended = outcome && { outcome: { ...describe(outcome), message: outcome.error } };
  if (operation === undefined) return { ...ended };
  const { phase } = operation;
  const view = describe(operation);
  const to = phase === "promoting" ? nodeName(state, primary) : view.to;
  const transfer = copies.find(({ node }) => node === to)?.transfer;
  return { ...ended, operation: { ...view, to, phase, transfer } };
}
