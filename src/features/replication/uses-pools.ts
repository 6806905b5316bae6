import type { ClusterState } from "../../model/state/index.ts";
import { desiredGroups } from "../../model/state/replication/desired-groups.ts";

/** Whether any volume of the cluster is in a pool, or asks for one. */
export function usesPools(state: ClusterState): boolean {
  return state.volumeGroups !== undefined || desiredGroups(state).length > 0;
}
