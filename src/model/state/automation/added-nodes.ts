// The rules for nodes that the node hook has added.

import type { NodeId } from "../../../lib/index.ts";
import { networkShareId } from "../../spec/index.ts";
import type { ClusterNode, ClusterState } from "../cluster-state.ts";
import { groupsOf } from "../replication/groups.ts";
import type { Automation } from "./automation.ts";
import { findAutomation } from "./records.ts";

export type NodeHook = Automation<"nodeHook">;

export const nodeHookName = { kind: "nodeHook", name: "cluster" } as const;

export const requestFailures = {
  not_joined: "no host joined in time",
  not_identified: "no member has used its token, but its host may have joined and is not deleted",
  not_used: "the new node took none of the waiting tasks",
} as const;

export function findNodeHook(state: ClusterState): NodeHook | undefined {
  return findAutomation(state, nodeHookName.kind, nodeHookName.name);
}

export function listAddedNodes({ nodes }: ClusterState): readonly ClusterNode[] {
  return [...nodes.values().filter(({ requestId }) => requestId !== undefined)];
}

/** Names some storage that has data on a node or is about to, whether or not a service uses it. */
export function findRecordedData(state: ClusterState, node: NodeId): string | undefined {
  for (const [name, { locations }] of state.storage ?? []) {
    for (const { nodeId, hasData, shareId, replacement } of locations) {
      const isHere = nodeId === node && hasData && shareId !== networkShareId;
      if (isHere || replacement === node) return name;
    }
  }
  for (const { id, primary, standbys, volumes } of groupsOf(state).values())
    if (primary === node || standbys.includes(node)) return volumes[0] ?? id;
  return state.volumeLocks?.find(({ nodes }) => nodes.includes(node))?.volumes[0];
}
