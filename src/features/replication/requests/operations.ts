// Checks an operator's move, failover, restore or unpool, and commits its beginning.

import { ApiError } from "../../../api/contract/index.ts";
import { commit } from "../../../api/server/commit.ts";
import type { CallerContext, RouteRequest } from "../../../api/server/handler.ts";
import {
  copyNodeName,
  explainPinnedStorage,
  findPrimaryFault,
  type ProtectionFacts,
} from "../../../api/views/protected-volumes.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { NodeId } from "../../../lib/index.ts";
import { formatDuration } from "../../../lib/units.ts";
import { type ClusterState, memberStatus, nodeName } from "../../../model/state/index.ts";
import { mayExceedMaxLoss } from "../../../model/state/replication/extension-loss.ts";
import { remainingExtensionMs } from "../../../model/state/replication/failover-rules.ts";
import { updateGroup } from "../../../model/state/replication/group-commands.ts";
import { groupOfVolume, isPromotable } from "../../../model/state/replication/groups.ts";
import { findUnpoolProblem } from "../../../model/state/replication/unpool.ts";
import type {
  OperationRequest,
  VolumeGroup,
} from "../../../model/state/replication/volume-group.ts";
import { standbyProblem } from "../../../scheduler/index.ts";
import { findGroup } from "./find-group.ts";
import type { RequestDeps } from "./request-deps.ts";
import { collectSnapshots, findSnapshot } from "./snapshots.ts";

type Subject = ProtectionFacts & { readonly volume: string; readonly group: VolumeGroup };

type Request = CallerContext & { readonly params: { readonly volume: string } };

export async function beginMove(deps: RequestDeps, request: RouteRequest<"moveVolume">) {
  const subject = await readSubject(deps, request);
  const { state, group, volume } = subject;
  const to = findNodeId(state, request.body.to);
  requirePrimary(subject, "move");
  const problem = findTargetProblem(subject, to);
  if (problem !== undefined)
    throw conflict(`Cannot move ${volume} to ${request.body.to}: ${problem}`);
  return await begin(deps, group, { kind: "move", to }, request);
}

export async function beginRestore(deps: RequestDeps, request: RouteRequest<"restoreVolume">) {
  const subject = await readSubject(deps, request);
  const { state, group, volume } = subject;
  const { snapshot: id, dryRun } = request.body;
  requirePrimary(subject, "restore");
  const found = await findSnapshot(deps, group, { volume, snapshot: id }, request);
  const { epoch, sequence, atMs, volumes, nodes } = found;
  const asCopy = "To copy the snapshot into a new volume instead, add --as NAME.";
  const missing = group.volumes.filter((name) => !volumes.includes(name));
  if (missing.length > 0)
    throw conflict(
      `The snapshot ${id} lacks ${missing.join(", ")}, which was added later. ${asCopy}`,
    );
  const to = nodes.find((node) => !findTargetProblem(subject, node)) ?? nodes[0] ?? group.primary;
  const plan = { to: nodeName(state, to) };
  const problem = findTargetProblem(subject, to);
  if (problem !== undefined)
    throw conflict(
      `Cannot restore ${volume} on ${plan.to}, which has the snapshot: ${problem} ${asCopy}`,
    );
  if (dryRun) return plan;
  const restore = { kind: "restore", to, snapshot: { epoch, sequence, atMs } } as const;
  return { ...plan, ...(await begin(deps, group, restore, request)) };
}

export async function beginUnpool(deps: RequestDeps, request: RouteRequest<"unpoolVolume">) {
  const { volume } = request.params;
  await deps.catchUp(request);
  const { state, observations } = deps.facts();
  if (state.storage?.has(volume) && !groupOfVolume(state, volume))
    throw conflict(`The volume ${volume} is not in a pool. See: skein volume ls`);
  const group = findGroup(state, volume);
  requirePrimary({ state, observations, volume, group }, "unpool");
  const problem = findUnpoolProblem(state, group);
  if (problem !== undefined) throw conflict(`The volume ${volume} ${problem}`);
  return request.body.dryRun ? {} : await begin(deps, group, { kind: "unpool" }, request);
}

export async function beginFailover(deps: RequestDeps, request: RouteRequest<"failOverVolume">) {
  const subject = await readSubject(deps, request);
  const { state, observations, group, volume } = subject;
  const { acceptLoss, primaryIsOff, dryRun } = request.body;
  const from = copyNodeName(state, group, group.primary);
  if (group.isActive && findPrimaryFault(subject, group) === undefined) {
    throw conflict(
      `The primary of ${volume}, ${from}, is healthy, and a failover would lose writes. To move it without loss: skein volume move ${volume} --to NODE`,
    );
  }
  const { node, atMs } = await chooseStandby(deps, subject, request);
  const plan = { from, to: nodeName(state, node), snapshotAt: formatIsoTime(atMs) };
  // A live primary confirms the end of its tasks itself, whatever the operator declares.
  const isSilent =
    state.nodes.has(group.primary) && memberStatus(observations, group.primary) !== "alive";
  const isRemoved = !state.nodes.has(group.primary);
  // A failover would take those tasks' traffic away at once, and then have to wait for their lease.
  const extendedMs = remainingExtensionMs(observations, group, deps.clock.now());
  const refusals = [
    !group.inSync.includes(node) &&
      !acceptLoss &&
      `The standby ${plan.to} is not in sync: its copy of ${volume} is ${formatDuration(deps.clock.now() - atMs)} old. To give up all later writes, add --accept-loss.`,
    group.inSync.includes(node) &&
      mayExceedMaxLoss(subject, group) &&
      !acceptLoss &&
      `The tasks on ${from} may have kept writing to ${volume} without their daemon, so ${plan.to} may lack more than max_loss (${formatDuration(group.policy.copies.maxLossMs)}) of writes. To give them up, add --accept-loss.`,
    isSilent &&
      group.isActive &&
      !group.fence?.isConfirmed &&
      !primaryIsOff &&
      `${from} is not fenced, so its tasks may still be writing to ${volume}. Power that host off, then add --primary-is-off.`,
    isSilent &&
      group.isActive &&
      group.fence?.isConfirmed === true &&
      extendedMs > 0 &&
      !primaryIsOff &&
      `The daemon on ${from} was stopped, but its tasks may write to ${volume} for another ${formatDuration(extendedMs)}. Start that daemon, which loses nothing. Or power that host off, then add --primary-is-off.`,
  ].filter(Boolean);
  if (refusals.length > 0) throw conflict(refusals.join(" "));
  if (dryRun) return plan;
  const failover: OperationRequest = {
    kind: "failover",
    candidates: [node],
    ...(acceptLoss && { acceptsLoss: true }),
    ...(primaryIsOff && (isSilent || isRemoved) && { isPrimaryOff: true }),
  };
  return { ...plan, ...(await begin(deps, group, failover, request)) };
}

/** Prefers a standby that can run the tasks, then one that is in sync, then the newest snapshot. */
async function chooseStandby(
  deps: RequestDeps,
  subject: Subject,
  { body, signal }: RouteRequest<"failOverVolume">,
) {
  const { state, group, volume } = subject;
  const wanted = body.to === undefined ? undefined : findNodeId(state, body.to);
  const { snapshots } = await collectSnapshots(deps, group, { signal });
  const copies = snapshots
    .filter((snapshot) => isPromotable(group, snapshot))
    .reverse()
    .flatMap(({ nodes, atMs }) => nodes.map((node) => ({ node, atMs })))
    .filter(({ node }) => group.standbys.includes(node) && node === (wanted ?? node));
  const usable = copies.filter(({ node }) => !findTargetProblem(subject, node));
  const best = usable.find(({ node }) => group.inSync.includes(node)) ?? usable[0];
  if (best !== undefined) return best;
  const node = copies[0]?.node;
  const absence = body.to
    ? `${body.to} is not a reachable standby with`
    : "no reachable standby has";
  throw conflict(
    node === undefined
      ? `Cannot fail over ${volume}: ${absence} a complete copy. See: skein volume inspect ${volume}`
      : `Cannot fail over ${volume} to ${nodeName(state, node)}: ${findTargetProblem(subject, node)}`,
  );
}

export async function abortOperation(
  deps: RequestDeps,
  request: RouteRequest<"abortVolumeOperation">,
) {
  const { group, volume } = await readSubject(deps, request);
  const { operation } = request.body;
  // A promotion after this check raises the epoch, which makes the command stale.
  if (group.operation?.id !== operation || group.operation.phase === "promoting")
    throw conflict(`That operation can no longer be aborted. See: skein volume inspect ${volume}`);
  const change = { kind: "abort", operation, error: "A user aborted it." } as const;
  await commit(deps.submit, updateGroup(group, change), request);
  return {};
}

async function readSubject(deps: RequestDeps, { params, signal }: Request): Promise<Subject> {
  await deps.catchUp({ signal });
  const { state, observations } = deps.facts();
  return {
    state,
    observations,
    volume: params.volume,
    group: findGroup(state, params.volume),
  };
}

async function begin(
  { submit }: RequestDeps,
  group: VolumeGroup,
  request: OperationRequest,
  caller: CallerContext,
) {
  return {
    operation: await commit(submit, updateGroup(group, { kind: "begin", request }), caller),
  };
}

function requirePrimary(subject: Subject, verb: string): void {
  const { group, volume } = subject;
  const fault = findPrimaryFault(subject, group);
  if (fault === undefined) return;
  const remedy =
    group.standbys.length > 0
      ? `Bring it back, or first promote a standby: skein volume failover ${volume}`
      : "Bring it back, or restore a backup.";
  throw conflict(`Cannot ${verb} ${volume}: ${fault}. ${remedy}`);
}

/** Why a node cannot become the primary, as a clause, followed by the remedy. */
function findTargetProblem(subject: Subject, node: NodeId): string | undefined {
  const { state, group } = subject;
  if (node === group.primary) return undefined;
  const pinned = explainPinnedStorage(state, group);
  if (pinned !== undefined)
    return `${pinned}. Make that mount read-only or a named volume, or reset it.`;
  const problem = standbyProblem(subject, group, node);
  return problem && `${problem}. Resolve that first.`;
}

function findNodeId({ nodes }: ClusterState, text: string): NodeId {
  const node = nodes.values().find(({ id, name }) => name === text || id === text);
  if (node !== undefined) return node.id;
  throw new ApiError("not_found", `Node "${text}" not found. See: skein node ls`);
}

function conflict(message: string): ApiError {
  return new ApiError("conflict", message);
}
