// Turns a claim's request into the room that its pool reserves.

import type { ReplicationSpec } from "../../spec/storage/protection-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import { withObject } from "../objects/edit-objects.ts";
import { boundVolumeOf, type Claim } from "./claims.ts";

/**
 * A request counts when it is made or raised. Those from before cluster version 8 had no effect, and
 * may be far too large: reserving them at an upgrade would fill the disks.
 */
export function withRequestedSize(replication: ReplicationSpec, bytes: number): ReplicationSpec {
  if (bytes <= (replication.sizeBytes ?? 0)) return replication;
  return { ...replication, sizeBytes: Math.min(Math.ceil(bytes), Number.MAX_SAFE_INTEGER) };
}

export function expandVolume(
  state: ClusterState,
  claim: Claim,
  previous: Claim | undefined,
): ClusterState {
  const { bytes } = claim.record;
  if (previous === undefined || bytes <= previous.record.bytes) return state;
  const volume = boundVolumeOf(state, claim);
  if (volume?.record.replication === undefined) return state;
  const replication = withRequestedSize(volume.record.replication, bytes);
  if (replication === volume.record.replication) return state;
  return withObject(state, { ...volume, record: { ...volume.record, replication } });
}
