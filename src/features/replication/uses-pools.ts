import type { ClusterState } from "../../model/state/index.ts";
import { wantedGroups } from "../../model/state/replication/wanted-groups.ts";

/** Whether any volume of the cluster is in a pool, or asks for one. */
export function usesPools(state: ClusterState): boolean {
  return state.volumeGroups !== undefined || wantedGroups(state).length > 0;
}
