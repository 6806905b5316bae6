// Records on which nodes a read-only host path has had files, so that no reader starts without them.
// See docs/design/storage.md#read-only-host-paths.

import type { NodeId } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { describeLoss } from "./storage.ts";
import { allStorageMounts, type StorageMount } from "./storage-mounts.ts";
import type { ReadCopy, ReadPaths } from "./storage-record.ts";

export const readPathsMinVersion = 11;

/** Above this number, the paths that no service reads are forgotten. */
const maxReadPaths = 1_000;

export function isReadPath({ kind, isWritten, isShared }: StorageMount): boolean {
  return kind === "path" && !isWritten && !isShared;
}

export function listReadCopies(state: ClusterState, path: string): readonly ReadCopy[] {
  return state.readPaths?.get(path) ?? [];
}

export function findReadCopy(state: ClusterState, path: string, node: NodeId) {
  return listReadCopies(state, path).find(({ nodeId }) => nodeId === node);
}

/** Says why the files of a copy cannot be read, as a clause. */
export function describeLostCopy(state: ClusterState, path: string, copy: ReadCopy): string {
  const lost = state.nodes.has(copy.nodeId) ? "missing" : "node_removed";
  return describeLoss(state, path, { ...copy, lost });
}

export function markReadPath(
  state: ClusterState,
  { name, nodeId, status, identity }: CommandOf<"mark_read_path">,
): ApplyResult {
  const node = state.nodes.get(nodeId);
  const copies = listReadCopies(state, name);
  const others = copies.filter((each) => each.nodeId !== nodeId);
  if (status === "abandoned") return accepted(withCopies(state, name, others));
  if (node === undefined) return accepted(state);
  if (status === "missing") {
    // A report that crosses a reset must not bring the copy back.
    const marked = copies.map((each) =>
      each.nodeId === nodeId ? { ...each, isMissing: true as const } : each,
    );
    return accepted(withCopies(state, name, marked));
  }
  const onMembers = others.filter((each) => state.nodes.has(each.nodeId));
  const copy = { nodeId, nodeName: node.name, ...(identity && { identity }) };
  return accepted(withCopies(state, name, [...onMembers, copy]));
}

function withCopies(state: ClusterState, path: string, copies: readonly ReadCopy[]): ClusterState {
  const before: ReadPaths = state.readPaths ?? new Map();
  const paths = editMap(before);
  if (before.size >= maxReadPaths) {
    const mounted = new Set(allStorageMounts(state).map(({ name }) => name));
    for (const name of before.keys()) if (!mounted.has(name)) paths.delete(name);
  }
  if (copies.length === 0) paths.delete(path);
  else paths.set(path, copies);
  return { ...state, readPaths: paths.finish() };
}
