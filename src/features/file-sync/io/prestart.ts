// The prestart hook of file sync.

import { type Abortable, codeOf, messageOf, type NodeId, type TaskId } from "../../../lib/index.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { FileSyncError } from "../index.ts";
import { resolveSyncTarget, type SyncTarget } from "./sync-target.ts";
import type { SyncedVolumeStore } from "./synced-volume-store.ts";

/** Syncs files for a task, and records an event for any that were skipped. */
export type SyncForTask = (
  taskId: TaskId,
  destination: SyncTarget,
  options: Abortable,
) => Promise<void>;

/** Syncs a container's files, and rewrites its mounts as plain volume and bind mounts. */
export function createFileSyncPrestart(
  self: NodeId,
  store: SyncedVolumeStore,
  sync: SyncForTask,
): PrestartHook {
  return async (request, options) => {
    async function prepare(mount: MountSpec): Promise<readonly MountSpec[]> {
      const destination = resolveSyncTarget(mount, self);
      if (destination === undefined) return [mount];
      // A restarting old container must not revert a directory that newer containers use.
      if (request.reuseId === undefined || destination.isFile)
        await sync(request.taskId, destination, options);
      const { target, readOnly } = mount;
      const whole = { kind: "volume", source: destination.volume, noCopy: true } as const;
      if (destination.within === "") return [{ ...whole, target, readOnly }];
      const part: MountSpec = {
        kind: "bind",
        source: await store.locate(destination, options),
        target,
        readOnly,
      };
      // Without this mount the engine would consider the file's volume unused, and prune it.
      const anchor = { ...whole, target: `/.skein/${destination.volume}`, readOnly: true };
      return destination.isFile ? [part, anchor] : [part];
    }
    const mounts = new Map<string, MountSpec>();
    for (const mount of request.template.mounts) {
      const prepared = await prepare(mount).catch((cause: unknown) => {
        // The agent handles these by waiting.
        if (options.signal.aborted || codeOf(cause) === "engine_unreachable") throw cause;
        const message = `Cannot sync ${mount.delivery?.path}: ${messageOf(cause)}`;
        throw new FileSyncError("failed", message, { cause });
      });
      for (const each of prepared) mounts.set(each.target, each);
    }
    return { ...request, template: { ...request.template, mounts: [...mounts.values()] } };
  };
}
