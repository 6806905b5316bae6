// Applies the commands for bootstrap, cluster version, node membership and tokens.

import type { NodeId } from "../../../lib/index.ts";
import { editMap, withEntry } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { findNodeHook } from "../automation/added-nodes.ts";
import {
  type ClusterNode,
  type ClusterState,
  effectiveLabels,
  expiredTokenRetentionMs,
  maxNodeLabels,
  maxRemovedNodes,
  maxTokens,
  type Token,
} from "../cluster-state.ts";
import { recordCompletedSlots } from "../finished-work.ts";
import { dropRevocations } from "../legacy/revocations.ts";
import { moveFormerRoutesToSpecs } from "../network/legacy-former-routes.ts";
import { keepPort9200Private } from "../network/legacy-port-9200.ts";
import { withGroup, withLeaseExtension } from "../replication/group-changes.ts";
import { groupsOf } from "../replication/groups.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { withoutStorageOn } from "../volumes/storage-changes.ts";
import { recordEligibility, recordJoin, recordRelease } from "./apply-added-nodes.ts";
import { putExchangedToken } from "./apply-exchanged-tokens.ts";
import { countInterruptions } from "./apply-jobs.ts";
import { withoutKeyHolders } from "./apply-keys.ts";
import { clusterVersionOf } from "./cluster-version.ts";
import { isOperable, minClusterVersion } from "./upgrade-path.ts";

export function bootstrap(
  state: ClusterState,
  { clusterId, node, maxVoters, rules }: CommandOf<"bootstrap">,
): ApplyResult {
  if (state.clusterId !== "") {
    return rejected(state, "conflict", `Cluster ${state.clusterId} is already initialized.`);
  }
  return accepted({
    ...state,
    clusterId,
    nodes: withEntry(state.nodes, node.id, node),
    ...(maxVoters === undefined ? {} : { maxVoters }),
    ...(rules === undefined ? {} : { rules }),
    storage: new Map(),
    owners: new Map(),
  });
}

export function raiseClusterVersion(
  state: ClusterState,
  { rules }: CommandOf<"raise_rules">,
): ApplyResult {
  const version = clusterVersionOf(state);
  if (rules <= version)
    return rejected(state, "conflict", `The cluster is already at cluster version ${version}.`);
  // Only the frozen rules convert the state of an earlier release.
  if (!isOperable(state)) {
    const message = `The cluster is at cluster version ${version}, and must reach ${minClusterVersion} first.`;
    return rejected(state, "conflict", message);
  }
  const converted = moveFormerRoutesToSpecs(dropRevocations(state));
  return accepted({ ...keepPort9200Private(converted, rules), rules });
}

export function admitNode(state: ClusterState, command: CommandOf<"admit_node">): ApplyResult {
  const { node, tokenId, nowMs } = command;
  const sameName = [...state.nodes.values()].find(
    (other) => other.name === node.name && other.id !== node.id,
  );
  if (sameName !== undefined) {
    return rejected(
      state,
      "name_taken",
      `Another node is already named "${node.name}". If it is an earlier installation of this host, remove it on a member: skein node rm --force ${node.name}. Otherwise start this daemon with a different --name.`,
    );
  }
  const existing = state.nodes.get(node.id);
  const isRequested = tokenId !== undefined && tokenId === findNodeHook(state)?.status?.request?.id;
  const joining = isRequested ? { ...node, requestId: tokenId } : node;
  const merged: ClusterNode = existing === undefined ? joining : mergeRejoinedNode(node, existing);
  const nodes = withEntry(state.nodes, node.id, merged);
  if (tokenId === undefined) {
    return existing === undefined
      ? rejected(state, "not_found", `Node ${node.id} is not a member. It must join with a token.`)
      : accepted({ ...state, nodes });
  }
  const token = state.tokens.get(tokenId);
  // A node that retries its join after a lost response does not use up the token again.
  const isRepeated = existing !== undefined;
  const refusal = checkJoinToken(token, nowMs, { isRepeated });
  if (token === undefined || refusal !== undefined) {
    return rejected(state, "token_invalid", refusal ?? "The join token is unknown.");
  }
  const tokens = isRepeated ? state.tokens : withEntry(state.tokens, token.id, consumeUse(token));
  const removedNodes = new Set(state.removedNodes);
  removedNodes.delete(node.id);
  return accepted({
    ...(isRepeated ? state : recordJoin(state, node)),
    nodes,
    tokens,
    removedNodes,
  });
}

/**
 * Merges a rejoining node: keeps the cluster's settings for it, and takes the rest from its daemon.
 */
function mergeRejoinedNode(node: ClusterNode, existing: ClusterNode): ClusterNode {
  const { eligibility, admittedAtMs, isCordoned, requestId, shutdown, leaseExtension } = existing;
  const merged = {
    ...node,
    eligibility,
    admittedAtMs,
    ...(existing.ignoresBudgets && { ignoresBudgets: existing.ignoresBudgets }),
    ...(isCordoned && { isCordoned }),
    ...(leaseExtension && { leaseExtension }),
    ...(requestId && { requestId }),
    ...(shutdown && { shutdown }),
  };
  if (existing.assignedLabels === undefined) return merged;
  // Drop the removal markers of labels that the daemon no longer sets.
  const kept = Object.entries(existing.assignedLabels).filter(
    ([name, value]) => value !== null || Object.hasOwn(node.labels, name),
  );
  const assignedLabels = Object.fromEntries(kept);
  return { ...merged, assignedLabels, labels: effectiveLabels(node.labels, assignedLabels) };
}

function consumeUse(token: Token): Token {
  return token.usesLeft === undefined ? token : { ...token, usesLeft: token.usesLeft - 1 };
}

/** Returns an error message if the token does not allow a node to join. */
export function checkJoinToken(
  token: Token | undefined,
  nowMs: number,
  { isRepeated }: { readonly isRepeated: boolean },
): string | undefined {
  const remedy = "Create a new one with: skein token create";
  if (token === undefined)
    return `The join token is unknown to this cluster, or was revoked. ${remedy}`;
  if (token.role !== "node") return `This is an API token, not a join token. ${remedy}`;
  if (token.expiresAtMs <= nowMs) return `The join token has expired. ${remedy}`;
  if (!isRepeated && token.usesLeft !== undefined && token.usesLeft <= 0) {
    return `The join token has no uses left. ${remedy}`;
  }
  return undefined;
}

export function setEligibility(
  state: ClusterState,
  command: CommandOf<"set_eligibility">,
): ApplyResult {
  const node = state.nodes.get(command.nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${command.nodeId} not found. See: skein node ls`);
  const recorded = recordEligibility(state, node, command);
  if (recorded.outcome.kind === "rejected") return recorded;
  const { eligibility, ignoresBudgets } = command;
  const { ignoresBudgets: _before, ...rest } = node;
  const changed = { ...rest, eligibility, ...(ignoresBudgets && { ignoresBudgets }) };
  return accepted({ ...recorded.state, nodes: withEntry(state.nodes, node.id, changed) });
}

export function cordonNode(
  state: ClusterState,
  { nodeId, isCordoned }: CommandOf<"cordon_node">,
): ApplyResult {
  const node = state.nodes.get(nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${nodeId} not found. See: skein node ls`);
  const { isCordoned: _before, ...rest } = node;
  const changed = { ...rest, ...(isCordoned && { isCordoned }) };
  return accepted({ ...state, nodes: withEntry(state.nodes, nodeId, changed) });
}

export function announceShutdown(
  state: ClusterState,
  { nodeId, phase, sinceMs }: CommandOf<"announce_shutdown">,
): ApplyResult {
  const node = state.nodes.get(nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${nodeId} not found. See: skein node ls`);
  // A delayed proposal must not send traffic to tasks that are stopping.
  if (node.shutdown?.sinceMs === sinceMs && node.shutdown.phase === "stopping")
    return accepted(state);
  const changed = { ...node, shutdown: { phase, sinceMs } };
  return accepted({ ...state, nodes: withEntry(state.nodes, nodeId, changed) });
}

export function endShutdown(
  state: ClusterState,
  { nodeId, sinceMs }: CommandOf<"end_shutdown">,
): ApplyResult {
  const node = state.nodes.get(nodeId);
  if (node?.shutdown?.sinceMs !== sinceMs)
    return rejected(state, "stale", `That shutdown of node ${nodeId} has already ended.`);
  const { shutdown: _ended, ...changed } = node;
  return accepted({ ...state, nodes: withEntry(state.nodes, nodeId, changed) });
}

/** Each request gets a new id, so that the delayed end of an earlier one is rejected. */
export function extendLeases(
  state: ClusterState,
  command: CommandOf<"extend_leases">,
): ApplyResult {
  const node = state.nodes.get(command.nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${command.nodeId} not found. See: skein node ls`);
  const durationMs = Math.max(command.durationMs, node.leaseExtension?.durationMs ?? 0);
  const changed = { ...node, leaseExtension: { id: state.index, durationMs } };
  return accepted({ ...state, nodes: withEntry(state.nodes, node.id, changed) });
}

export function endLeaseExtension(
  state: ClusterState,
  { nodeId, id }: CommandOf<"end_lease_extension">,
): ApplyResult {
  const node = state.nodes.get(nodeId);
  if (node?.leaseExtension?.id !== id)
    return rejected(state, "stale", `That lease extension of node ${nodeId} has already ended.`);
  const { leaseExtension: _ended, ...changed } = node;
  return accepted({ ...state, nodes: withEntry(state.nodes, nodeId, changed) });
}

export function labelNode(state: ClusterState, command: CommandOf<"label_node">): ApplyResult {
  const node = state.nodes.get(command.nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${command.nodeId} not found. See: skein node ls`);
  const assignedLabels = { ...node.assignedLabels, ...command.labels };
  const count = Object.keys(assignedLabels).length;
  if (count > maxNodeLabels) {
    return rejected(
      state,
      "invalid",
      `Node ${node.name} would have ${count} assigned labels, but the limit is ${maxNodeLabels}. Remove some first.`,
    );
  }
  const labels = effectiveLabels(node.labels, assignedLabels);
  const changed: ClusterNode = { ...node, assignedLabels, labels };
  return accepted({ ...state, nodes: withEntry(state.nodes, node.id, changed) });
}

export function removeNode(state: ClusterState, command: CommandOf<"remove_node">): ApplyResult {
  const { nodeId, onlyIfUnused = false } = command;
  const node = state.nodes.get(nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${nodeId} not found. See: skein node ls`);
  const isUsed = tasksOnNode(state, nodeId).some(
    // A finished job task is kept only for its logs.
    (task) => task.desired === "running" && task.result === undefined,
  );
  if (onlyIfUnused && isUsed) {
    return rejected(
      state,
      "conflict",
      `Cannot remove node ${node.name}: it has been assigned tasks. Try again.`,
    );
  }
  const recorded = command.releasesHost ? recordRelease(state, node) : accepted(state);
  if (recorded.outcome.kind === "rejected") return recorded;
  return accepted(withoutNodes(passLeaseExtensionToGroups(recorded.state, node), [nodeId]));
}

/** A node that is removed during an upgrade may still run its tasks under the longer lease. */
function passLeaseExtensionToGroups(state: ClusterState, node: ClusterNode): ClusterState {
  if (node.leaseExtension === undefined) return state;
  let next = state;
  for (const group of groupsOf(state).values()) {
    if (group.primary !== node.id || group.fence === undefined) continue;
    next = withGroup(next, withLeaseExtension(state, group, node.leaseExtension.durationMs));
  }
  return next;
}

export function recover(state: ClusterState, { lost }: CommandOf<"recover">): ApplyResult {
  return accepted(withoutNodes(state, lost));
}

/** Removes nodes, with their tasks and storage locations. */
function withoutNodes(state: ClusterState, nodeIds: readonly NodeId[]): ClusterState {
  const nodes = editMap(state.nodes);
  const tasks = editMap(state.tasks);
  const removed = new Set(state.removedNodes);
  for (const node of nodeIds) {
    if (nodes.has(node)) removed.add(node);
    nodes.delete(node);
    for (const { id } of tasksOnNode(state, node)) tasks.delete(id);
  }
  const removedNodes = new Set([...removed].slice(-maxRemovedNodes));
  const gone = [...new Set(nodeIds)].flatMap((node) => tasksOnNode(state, node));
  const services = recordCompletedSlots({ services: countInterruptions(state, gone) }, gone);
  return withoutStorageOn(
    {
      ...withoutKeyHolders(state, nodeIds),
      services,
      nodes: nodes.finish(),
      tasks: tasks.finish(),
      removedNodes,
    },
    nodeIds,
  );
}

/** Stores a token, and prunes the tokens that expired before the retention period. */
export function putToken(state: ClusterState, { token }: CommandOf<"put_token">): ApplyResult {
  if (token.exchange !== undefined) return putExchangedToken(state, token);
  const cutoffMs = token.createdAtMs - expiredTokenRetentionMs;
  const tokens = new Map(
    [...state.tokens].filter(([id, each]) => each.expiresAtMs > cutoffMs || id === token.id),
  );
  const count = [...tokens.values()].filter(({ exchange }) => exchange === undefined).length;
  if (count >= maxTokens && !tokens.has(token.id)) {
    return rejected(
      state,
      "conflict",
      `The cluster has reached its limit of ${count} tokens. See: skein token ls; revoke some: skein token revoke ID`,
    );
  }
  return accepted({ ...state, tokens: tokens.set(token.id, token) });
}

export function revokeToken(
  state: ClusterState,
  { tokenId }: CommandOf<"revoke_token">,
): ApplyResult {
  if (!state.tokens.has(tokenId)) {
    return rejected(state, "not_found", `Token ${tokenId} not found. See: skein token ls`);
  }
  const tokens = new Map(state.tokens);
  tokens.delete(tokenId);
  return accepted({ ...state, tokens });
}
