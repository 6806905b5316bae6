import { ApiError } from "../../api/contract/index.ts";
import type { TakeoverSteps } from "../../api/contract/storage/takeover.ts";
import type { NodeId } from "../../lib/index.ts";
import type { ClusterState, Command } from "../../model/state/index.ts";

/** The command that records an adoption. A takeover commits it, and a plan simulates it. */
export function adoptionCommand(
  state: ClusterState,
  { name, node, isExternal, imageVolumes }: TakeoverSteps["adoptions"][number],
  { namespace, isFromCompose }: { readonly namespace: string; readonly isFromCompose?: boolean },
): Command {
  return {
    kind: "adopt_storage",
    name,
    nodeId: requireNodeId(state, node),
    isSingle: true,
    ...(!isExternal && { namespace }),
    ...(imageVolumes && { imageVolumes }),
    ...(isFromCompose && { isFromCompose }),
  };
}

/** @throws ApiError `not_found` */
export function requireNodeId({ nodes }: ClusterState, name: string): NodeId {
  const node = nodes.values().find((each) => each.name === name);
  if (node === undefined)
    throw new ApiError("not_found", `Node "${name}" not found. See: skein node ls`);
  return node.id;
}
