import type { ClusterNode, ClusterState, Observations } from "../../model/state/index.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import { isInService } from "../../model/state/scheduling/shutdown.ts";

/** The nodes that a load balancer should use. Drained ones still proxy, so they are the fallback. */
export function listBalancerTargets(
  { nodes }: ClusterState,
  { members }: Observations,
): readonly ClusterNode[] {
  const live = [...nodes.values()].filter(({ id }) => {
    const status = members.get(id)?.status;
    return !isDownStatus(status);
  });
  return live.some(isInService) ? live.filter(isInService) : live;
}
