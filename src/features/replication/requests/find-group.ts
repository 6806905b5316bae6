import { ApiError } from "../../../api/contract/index.ts";
import { type ClusterState, storageOf } from "../../../model/state/index.ts";
import { desiredGroupOf } from "../../../model/state/replication/desired-groups.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";

/** The group of a volume that a request names. @throws ApiError with the reason why it has none */
export function findGroup(state: ClusterState, volume: string): VolumeGroup {
  const group = groupOfVolume(state, volume);
  if (group !== undefined) return group;
  if (desiredGroupOf(state, volume)) {
    throw new ApiError(
      "conflict",
      `The volume ${volume} has no snapshots or standbys yet. See: skein volume inspect ${volume}`,
    );
  }
  if (!storageOf(state).has(volume))
    throw new ApiError("not_found", `Volume "${volume}" not found. See: skein volume ls`);
  throw new ApiError(
    "conflict",
    `The volume ${volume} has no snapshots or standbys. Add x-copies to it, and deploy again.`,
  );
}
