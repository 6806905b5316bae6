// Updates the node hook's status in the same entry that admits, drains or removes a node, so that
// no crash or operator comes between the two.

import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { findNodeHook, findRecordedData, nodeHookName } from "../automation/added-nodes.ts";
import type { NodeHookStatus } from "../automation/node-hook.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { sameValue } from "../same-value.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { putAutomation } from "./apply-automations.ts";

/** Whatever its token, a new member may be a host that the hook would be told to delete. */
export function recordJoin(state: ClusterState, { id, address }: ClusterNode): ClusterState {
  const { request, released, releaseError, ...rest } = statusOf(state);
  const others = released?.filter(({ node }) => node.id !== id && node.address !== address);
  return withStatus(state, {
    ...rest,
    ...(request && { request: { ...request, hasJoined: true } }),
    ...(others && { released: others }),
    ...(others?.length && releaseError !== undefined && { releaseError }),
  });
}

/** The hook ends only its own drain. An operator's command takes that drain over. */
export function recordEligibility(
  state: ClusterState,
  node: ClusterNode,
  { eligibility, byHook }: CommandOf<"set_eligibility">,
): ApplyResult {
  const { draining, ...rest } = statusOf(state);
  if (byHook && eligibility === "drain") {
    if (draining || !mayDrain(state, node)) return notIdle(state, node);
    const begun = { nodeId: node.id, sinceMs: byHook.nowMs };
    return accepted(withStatus(state, { ...rest, draining: begun }));
  }
  if (draining?.nodeId === node.id) return accepted(withStatus(state, rest));
  return byHook ? notIdle(state, node) : accepted(state);
}

/** Queues the `node-idle` of a node that is being removed. */
export function recordRelease(state: ClusterState, node: ClusterNode): ApplyResult {
  const { id, name, address, requestId } = node;
  const { draining, released = [], ...rest } = statusOf(state);
  const isDrained = draining?.nodeId === id && node.eligibility === "drain" && !node.isCordoned;
  if (!requestId || !isDrained || findRecordedData(state, id) !== undefined)
    return notIdle(state, node);
  const status = { ...rest, released: [...released, { requestId, node: { id, name, address } }] };
  return accepted(withStatus(state, status));
}

function mayDrain(state: ClusterState, { id, eligibility, isCordoned }: ClusterNode): boolean {
  const runsJob = tasksOnNode(state, id).some(
    ({ run, desired, result }) => run !== undefined && desired === "running" && !result,
  );
  return findNodeHook(state) !== undefined && eligibility === "active" && !isCordoned && !runsJob;
}

function notIdle(state: ClusterState, { name }: ClusterNode): ApplyResult {
  return rejected(state, "stale", `Node ${name} is no longer idle.`);
}

function statusOf(state: ClusterState): NodeHookStatus {
  return findNodeHook(state)?.status ?? {};
}

function withStatus(state: ClusterState, status: NodeHookStatus): ClusterState {
  const hook = findNodeHook(state);
  if (hook === undefined || sameValue(status, statusOf(state))) return state;
  const record = { ...nodeHookName, spec: hook.spec, status };
  return putAutomation(state, { kind: "put_automation", record }).state;
}
