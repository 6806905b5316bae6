// Finds the shared storage on which a Compose replica must never have a second writer.

import type { NodeId } from "../../../lib/index.ts";
import { networkShareId, type ServiceSpec, type TaskTemplate } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findUnmetRule } from "../constraints.ts";
import { groupOfVolume } from "../replication/groups.ts";
import type { Task } from "../task.ts";
import { findLocation } from "./storage.ts";
import { type StorageMount, slotCount, storageWithoutClaims } from "./storage-mounts.ts";

/**
 * The shared storage that no other replica of the service writes to. Empty if local data binds the
 * replica to the writer's node, or to the primary of a pool, whose failover has its own fence.
 */
export function soleWriterStorage(
  state: ClusterState,
  spec: ServiceSpec,
  template: TaskTemplate,
  { slot, nodeId }: Pick<Task, "slot" | "nodeId">,
): readonly StorageMount[] {
  if (template.sandbox || spec.mode.kind !== "replicated" || decidesOverlap(spec)) return [];
  const isShared = (mount: StorageMount) =>
    mount.isShared || findLocation(state, mount)?.shareId === networkShareId;
  const mounts = storageWithoutClaims(state, spec, template, slot);
  const written = mounts.filter((mount) => mount.isWritten && isShared(mount));
  if (written.length === 0) return [];
  const bindsWriter = (mount: StorageMount) =>
    findLocation(state, mount)?.nodeId === nodeId || groupOfVolume(state, mount.name) !== undefined;
  if (mounts.some((mount) => !isShared(mount) && bindsWriter(mount))) return [];
  if (slotCount(spec) === 1) return written;
  const ofNextSlot = storageWithoutClaims(state, spec, template, slot + 1);
  return written.filter(({ name }) => !ofNextSlot.some((other) => other.name === name));
}

/** Whether the file accepts two tasks at once, or asks for a lease of its own. */
function decidesOverlap({ update, failover }: ServiceSpec): boolean {
  if (update.order === "start-first") return true;
  if (failover?.reconnect === "keep-original") return true;
  return failover?.isFenced === true || failover?.isUnfenced === true;
}

/** Whether the service's constraints allow this node and no other. */
export function isConfinedTo({ nodes }: ClusterState, spec: ServiceSpec, nodeId: NodeId): boolean {
  if (spec.placement.constraints.length === 0) return false;
  return nodes.values().every((node) => {
    const isAllowed = findUnmetRule(spec, { node, report: undefined }) === undefined;
    return isAllowed === (node.id === nodeId);
  });
}
