// Keeps a task from starting on a read-only host path that has lost its files, and records which
// paths have files on this node.

import type { ProbeOptions, StorageState } from "../../agent/runtime/index.ts";
import type { Abortable } from "../../lib/index.ts";
import {
  allStorageMounts,
  clusterVersionOf,
  expandVolumeName,
  type StorageMount,
  storageOfTask,
  type Task,
  tasksOnNode,
} from "../../model/state/index.ts";
import {
  findReadCopy,
  isReadPath,
  readPathsMinVersion,
} from "../../model/state/volumes/read-paths.ts";
import type { ReadCopy } from "../../model/state/volumes/storage-record.ts";
import type { StorageGuardOptions } from "./storage-guard.ts";

type Deps = Pick<StorageGuardOptions, "self" | "state" | "submit" | "store">;

/** Returns a path of the task that has lost its files here. Looks at the disk, so needs no quorum. */
export async function findLostReadPath(deps: Deps, task: Task, options: Abortable) {
  const state = deps.state.get();
  for (const mount of storageOfTask(state, task).filter(isReadPath)) {
    const copy = findReadCopy(state, mount.name, deps.self);
    if (copy && hasLostFiles(copy, await probe(deps, mount, options)))
      return { path: mount.name, copy };
  }
  return undefined;
}

/** Records the files that this node's tasks read, and those that have disappeared or returned. */
export async function recordReadPaths(deps: Deps, options: ProbeOptions): Promise<void> {
  const { self, store } = deps;
  const state = deps.state.get();
  if (store === undefined || clusterVersionOf(state) < readPathsMinVersion) return;
  // A short job may never be seen running, so every task counts.
  const local = tasksOnNode(state, self)
    .filter(({ desired }) => desired === "running")
    .flatMap((task) => storageOfTask(state, task));
  const recorded = allStorageMounts(state).filter(({ name }) => findReadCopy(state, name, self));
  const mounts = new Map([...recorded, ...local].filter(isReadPath).map((m) => [m.name, m]));
  // One path that cannot be read must not keep the others from being recorded.
  const failures: unknown[] = [];
  for (const mount of mounts.values())
    await recordPath(deps, mount, options).catch((error: unknown) => failures.push(error));
  if (failures.length > 0) throw failures[0];
}

async function recordPath(deps: Deps, mount: StorageMount, options: ProbeOptions): Promise<void> {
  const { self, state, submit } = deps;
  const found = await probe(deps, mount, options);
  const copy = findReadCopy(state.get(), mount.name, self);
  const command = { kind: "mark_read_path", name: mount.name, nodeId: self } as const;
  if (copy !== undefined && hasLostFiles(copy, found)) {
    if (!copy.isMissing) await submit({ ...command, status: "missing" }, options);
    return;
  }
  if (found === undefined) return;
  if (copy === undefined && (found.isEmpty || found.isEphemeral)) return;
  const { identity } = found;
  if (copy !== undefined && !copy.isMissing && copy.identity === identity) return;
  await submit({ ...command, status: "present", ...(identity && { identity }) }, options);
}

/**
 * A directory that was emptied is still the same, unlike the mount point of a missing disk. Any
 * files end the loss, because a reader cannot damage them.
 */
function hasLostFiles(copy: ReadCopy, found: StorageState | undefined): boolean {
  if (found === undefined) return true;
  return found.isEmpty === true && found.identity !== copy.identity;
}

async function probe({ self, state, store }: Deps, mount: StorageMount, options: ProbeOptions) {
  const { services, nodes } = state.get();
  const spec = services.get(mount.service)?.spec;
  const task = { slot: mount.slot, node: nodes.get(self) };
  return await store?.probe(spec ? expandVolumeName(mount.name, spec, task) : mount.name, options);
}
