// The prestart hook of file sync.

import { type Abortable, codeOf, messageOf, type NodeId, type TaskId } from "../../../lib/index.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { DeliveryError } from "../index.ts";
import type { Depot } from "./depot.ts";
import { type Destination, destinationOf } from "./destination.ts";

/** Syncs files for a task, and records an event for any that were skipped. */
export type Deliver = (taskId: TaskId, to: Destination, wanted: Abortable) => Promise<void>;

/** Syncs a container's files, and rewrites its mounts as plain volume and bind mounts. */
export function prepareDeliveries(self: NodeId, depot: Depot, deliver: Deliver): PrestartHook {
  return async (request, wanted) => {
    async function prepare(mount: MountSpec): Promise<readonly MountSpec[]> {
      const to = destinationOf(mount, self);
      if (to === undefined) return [mount];
      // A restarting old container must not revert a directory that newer containers use.
      if (request.reuseId === undefined || to.isFile) await deliver(request.taskId, to, wanted);
      const { target, readOnly } = mount;
      const whole = { kind: "volume", source: to.volume, noCopy: true } as const;
      if (to.within === "") return [{ ...whole, target, readOnly }];
      const part: MountSpec = {
        kind: "bind",
        source: await depot.locate(to, wanted),
        target,
        readOnly,
      };
      // Without this mount the engine would consider the file's volume unused, and prune it.
      const anchor = { ...whole, target: `/.skein/${to.volume}`, readOnly: true };
      return to.isFile ? [part, anchor] : [part];
    }
    const mounts = new Map<string, MountSpec>();
    for (const mount of request.template.mounts) {
      const made = await prepare(mount).catch((cause: unknown) => {
        // The agent handles these by waiting.
        if (wanted.signal.aborted || codeOf(cause) === "engine_unreachable") throw cause;
        const message = `Cannot sync ${mount.delivery?.path}: ${messageOf(cause)}`;
        throw new DeliveryError("failed", message, { cause });
      });
      for (const each of made) mounts.set(each.target, each);
    }
    return { ...request, template: { ...request.template, mounts: [...mounts.values()] } };
  };
}
