// Describes data that tasks may be writing to, and finds those tasks.

import { existsSync } from "node:fs";
import type { Container } from "../../../../agent/runtime/index.ts";
import { readMounts } from "../../../../agent/runtime/io/mount-table.ts";
import { isSandbox } from "../../../../agent/runtime/sandbox.ts";
import type { VolumeView } from "../../../../api/contract/index.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { isDatabase } from "../../../../model/spec/database.ts";
import { nestedPaths } from "../../../../model/state/backups/data-locations.ts";
import { hasTaskEnded } from "../../../../model/state/has-task-ended.ts";
import {
  type Task,
  tasksWithVolumes,
  templateOf,
  writtenStorage,
} from "../../../../model/state/index.ts";
import type { StorageKind } from "../../../../model/state/volumes/storage-record.ts";
import type { LocalVolumes } from "../local-volumes.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { nodesSharing } from "../volume-locks.ts";

export type DataName = {
  /** The name of its storage record. */
  readonly name: string;
  /** The volume's name, which differs from `name` if that is a template. */
  readonly volume: string;
  readonly kind: StorageKind;
};

/** A directory or file of the host. */
export type DataPart = {
  /** Undefined if only the engine can read it. */
  readonly path: string | undefined;
  /** For an anonymous volume, where it is mounted. */
  readonly container?: string | undefined;
  readonly target?: string | undefined;
};

export type LiveData = DataName & {
  readonly parts: readonly DataPart[];
  /** The operator accepts that it is read while it changes. */
  readonly acceptsLive?: boolean | undefined;
  /** The operator's own command has just written a dump. */
  readonly hasDump?: boolean | undefined;
};

/** The tasks on any node that may be writing to some data of this node. */
export function listWriters(deps: VolumeDeps, { name, volume, kind }: DataName): readonly Task[] {
  const state = deps.state.get();
  const scope = scopeOf(deps, [name, volume]);
  const writes = (task: Task) =>
    kind === "image" ||
    writtenStorage(state, task).some((written) => scope.volumes.includes(written));
  return tasksWithVolumes(state, scope).filter(
    (task) => writes(task) && !hasTaskEnded(deps.observations.get(), task),
  );
}

/** The running containers of those tasks. @throws Error if some are on other nodes. */
export async function listWritingContainers(
  deps: VolumeDeps,
  all: readonly DataName[],
  options: Abortable,
): Promise<readonly Container[]> {
  const writers = all.flatMap((data) => listWriters(deps, data));
  if (writers.some(({ nodeId }) => nodeId !== deps.self))
    throw new Error("Tasks on other nodes write to it.");
  const running = (await deps.runtime.list(options)).filter(
    (container) => container.state.kind === "running" && !isSandbox(container),
  );
  return running.filter(({ taskId }) => writers.some(({ id }) => id === taskId));
}

/** The names and nodes under which tasks reach the files of some data. */
export function scopeOf(deps: VolumeDeps, names: readonly string[]) {
  const nested = names.flatMap((name) => nestedPaths(deps.state.get(), name, deps.self));
  const nodes = new Set(names.flatMap((name) => nodesSharing(deps, name, deps.self)));
  return { volumes: [...names, ...nested], nodes: [...nodes] };
}

export function runsDatabase({ state }: VolumeDeps, task: Task): boolean {
  const template = templateOf(state.get(), task);
  return template !== undefined && isDatabase(template);
}

/** Where the daemon finds a volume's files. The engine mounts other kinds only for a container. */
export async function findVolumeDirectory(
  { store }: LocalVolumes,
  { name, kind }: Pick<VolumeView, "name" | "kind">,
  options: Abortable,
): Promise<string | undefined> {
  const path = (await store.find(name, options))?.mountpoint;
  if (!path || !existsSync(path)) return undefined;
  return kind === "engine" || (await readMounts()).some(({ at }) => at === path) ? path : undefined;
}
