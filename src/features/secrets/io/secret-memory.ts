// Where a node keeps the secret and config files of Compose services.

import { join } from "node:path";
import { type ContainerRequest, containerLabels } from "../../../agent/runtime/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { secretFilesPath, sharedMemoryPath } from "../../../node/paths.ts";
import { isInMemory, type MemoryFiles } from "./memory-files.ts";
import { canUseRunDirectory, isVisibleToTasks, TaskMemory } from "./task-memory.ts";

type Context = Pick<NodeContext, "paths" | "self" | "runtime" | "signal">;

/** Never inside the data directory, which users copy. */
export function openSecretMemory(context: Context): TaskMemory {
  const { paths, self, runtime, signal } = context;
  const shared = sharedMemoryPath(self);
  if (hasSocketsInMemory(context))
    return new TaskMemory({ own: join(paths.run, "values"), shared, prepareOwn: async () => true });
  const prepareOwn = async () =>
    canUseRunDirectory() && (await isVisibleToTasks("/run", runtime, { signal }));
  return new TaskMemory({ own: secretFilesPath(self), shared, prepareOwn });
}

/** A restarted container keeps its mounts, also after a reboot has emptied both directories. */
export async function selectSecretFiles(
  context: Pick<Context, "paths"> & { readonly runtime: Pick<Context["runtime"], "list"> },
  memory: TaskMemory,
  { taskId, reuseId }: ContainerRequest,
  options: Abortable,
): Promise<MemoryFiles> {
  if (reuseId !== undefined && !memory.tasks.has(taskId) && !hasSocketsInMemory(context)) {
    const reused = (await context.runtime.list(options)).find(({ id }) => id === reuseId);
    if (reused && reused.labels[containerLabels.secretFiles] !== memory.own.root)
      return memory.shared;
  }
  return await memory.select(taskId);
}

function hasSocketsInMemory({ paths }: Pick<Context, "paths">): boolean {
  return paths.run !== paths.data && isInMemory(paths.run);
}
