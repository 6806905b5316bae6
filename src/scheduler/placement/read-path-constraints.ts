// Keeps the reader of a host path from starting without the files that the path has had.

import type { NodeId } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  findUnmetConstraint,
  listStorageToProbe,
  type StorageMount,
} from "../../model/state/index.ts";
import {
  describeLostCopy,
  findReadCopy,
  isReadPath,
  listReadCopies,
} from "../../model/state/volumes/read-paths.ts";
import type { ReadCopy } from "../../model/state/volumes/storage-record.ts";
import type { SchedulerView } from "../scheduler-view.ts";
import { pinToData, probeOf, type StorageConstraint } from "./storage-search.ts";

/** Adds to `findPath`, which knows only what the nodes have now. */
export function requireReadFiles(
  view: SchedulerView,
  spec: ServiceSpec,
  mount: StorageMount,
): StorageConstraint[] {
  const { state } = view;
  const { name } = mount;
  if (!isReadPath(mount)) return [];
  // Unrelated services use the same path on different nodes.
  const copies = listReadCopies(state, name).filter(({ nodeId }) => {
    const node = view.node(nodeId);
    return node === undefined || findUnmetConstraint(spec, node) === undefined;
  });
  const [first] = copies;
  if (first === undefined) return [];

  const missing = copies.filter(({ isMissing }) => isMissing);
  const others = view.nodesInOrder
    .filter(({ node }) => !missing.some(({ nodeId }) => nodeId === node.id))
    .filter((node) => findUnmetConstraint(spec, node) === undefined);
  const isProbed = listStorageToProbe(state).has(name);
  const mayHaveFiles = others.some((node) => {
    const probe = probeOf(view, node, name);
    return !isProbed || (probe?.isThere === true && !probe.isEmpty);
  });
  if (mayHaveFiles) {
    const nodes = others.map(({ node }) => node.id);
    return missing.map((copy) => ({ nodes, why: describeLostCopy(state, name, copy) }));
  }
  // Such a node is down and has no report, or its directory was emptied on purpose.
  const intact = copies.filter(({ nodeId, isMissing }) => !isMissing && state.nodes.has(nodeId));
  if (intact.length === 0) return [awaitFiles(view, name, first)];
  const nodes = intact.map(({ nodeId }) => nodeId);
  return [pinToData(view, name, nodes)];
}

/** The same for a task that can run only on this node. */
export function requireReadFilesOn(
  view: SchedulerView,
  mount: StorageMount,
  node: NodeId,
): StorageConstraint[] {
  const copy = isReadPath(mount) ? findReadCopy(view.state, mount.name, node) : undefined;
  return copy?.isMissing ? [awaitFiles(view, mount.name, copy)] : [];
}

function awaitFiles({ state }: SchedulerView, path: string, copy: ReadCopy): StorageConstraint {
  return { nodes: [], volume: path, why: describeLostCopy(state, path, copy), decision: "lost" };
}
