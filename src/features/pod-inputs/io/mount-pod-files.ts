import { mkdir } from "node:fs/promises";
import { findMount } from "../../../agent/runtime/io/mount-table.ts";
import { messageOf } from "../../../lib/index.ts";
import { removeExecDirectory } from "../../../lib/io/exec-directory.ts";
import { runTool } from "../../../lib/io/run-tool.ts";
import type { NodeContext } from "../../../node/context.ts";
import { canUseRunDirectory, isVisibleToTasks } from "../../secrets/io/task-memory.ts";

/**
 * Mounts a tmpfs for the projected files of pods, and returns whether they can use it. /run itself
 * will not do: it is usually `noexec`, and pods that filled it would break systemd and the engine.
 */
export async function mountPodFiles(
  directory: string,
  { runtime, logger, signal }: Pick<NodeContext, "runtime" | "logger" | "signal">,
): Promise<boolean> {
  if (!canUseRunDirectory()) return false;
  const isMounted = (await findMount(directory)).at === directory;
  if (!isMounted) {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    try {
      await runTool("mount", ["-t", "tmpfs", "-o", "mode=700,nosuid,nodev", "skein", directory]);
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "cannot mount a tmpfs for pods; using /dev/shm");
      await removeExecDirectory(directory);
      return false;
    }
  }
  return await isVisibleToTasks(directory, runtime, { signal });
}
