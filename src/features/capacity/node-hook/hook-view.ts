import type { NodeHookView } from "../../../api/contract/cluster/capacity.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { Abortable } from "../../../lib/index.ts";
import {
  listAddedNodes,
  type NodeHook,
  requestFailures,
} from "../../../model/state/automation/added-nodes.ts";
import type { ClusterNode } from "../../../model/state/index.ts";
import { type HookContext, readIdleInput } from "./context.ts";
import { findKeepReason } from "./idle.ts";
import { pauseMs } from "./scale-out.ts";

export type HookViewDeps = Pick<
  HookContext,
  "state" | "observations" | "clock" | "voters" | "inspectDisk"
>;

/** The reasons to keep each node are computed on request, since they change too often to store. */
export async function describeHook(
  deps: HookViewDeps,
  { spec, status }: NodeHook,
  options: Abortable,
): Promise<NodeHookView> {
  const input = readIdleInput(deps);
  const { request, draining, released = [], backoff, requestError, releaseError } = status ?? {};
  const describeNode = async (node: ClusterNode) => {
    const { id, name, requestId = "" } = node;
    if (id === draining?.nodeId) return { name, requestId, state: "draining", reason: "" };
    const reason = findKeepReason(input, node) ?? (await deps.inspectDisk(id, options)) ?? "";
    return { name, requestId, state: reason ? "kept" : "idle", reason };
  };
  return {
    spec,
    isPaused: input.state.clusterBackup?.isPaused === true,
    request: request
      ? {
          id: request.id,
          shortage: request.shortage,
          expiresAt: formatIsoTime(request.expiresAtMs),
        }
      : null,
    backoff: backoff
      ? {
          reason: requestFailures[backoff.cause],
          until: formatIsoTime(backoff.atMs + pauseMs(backoff)),
        }
      : null,
    error: requestError ?? releaseError ?? null,
    nodes: [
      ...(await Promise.all(listAddedNodes(input.state).map(describeNode))),
      ...released.map(({ node: { name }, requestId }) => ({
        name,
        requestId,
        state: "removed",
        reason: "the hook has not accepted node-idle yet",
      })),
    ],
  };
}
