import { nodeId } from "../../../src/lib/index.ts";
import { defaultReplication } from "../../../src/model/spec/storage/protection-spec.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import type { VolumeGroup } from "../../../src/model/state/replication/volume-group.ts";

/** The state after the leader has put a volume into a pool on n1. */
export function withPool(state: ClusterState, namespace: string, id: string): ClusterState {
  const group: VolumeGroup = {
    id,
    namespace,
    volumes: [id],
    policy: defaultReplication,
    epoch: 1,
    origins: [],
    isActive: true,
    primary: nodeId("n1"),
    standbys: [],
    inSync: [],
    retired: [],
  };
  return { ...state, volumeGroups: new Map(state.volumeGroups).set(id, group) };
}
