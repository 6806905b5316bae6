import { type Abortable, codeOf, messageOf, type NodeId, type TaskId } from "../../../lib/index.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { DeliveryError } from "../index.ts";
import type { Depot } from "./depot.ts";
import { type Destination, destinationOf } from "./destination.ts";

/** {@link Depot.deliver} on behalf of a task, whose events tell what was left undone. */
export type Deliver = (taskId: TaskId, to: Destination, wanted: Abortable) => Promise<void>;

/** Puts the delivered files of a container in place, and gives it mounts that an engine knows. */
export function prepareDeliveries(self: NodeId, depot: Depot, deliver: Deliver): PrestartHook {
  return async (request, wanted) => {
    async function prepare(mount: MountSpec): Promise<readonly MountSpec[]> {
      const to = destinationOf(mount, self);
      if (to === undefined) return [mount];
      // An old container that starts again must not take a directory back from newer ones.
      if (request.again === undefined || to.isFile) await deliver(request.taskId, to, wanted);
      const { target, readOnly } = mount;
      const whole = { kind: "volume", source: to.volume, noCopy: true } as const;
      if (to.within === "") return [{ ...whole, target, readOnly }];
      const part: MountSpec = {
        kind: "bind",
        source: await depot.locate(to, wanted),
        target,
        readOnly,
      };
      // Or the engine would count the file's volume as unused, and prune it.
      const anchor = { ...whole, target: `/.skein/${to.volume}`, readOnly: true };
      return to.isFile ? [part, anchor] : [part];
    }
    const mounts = new Map<string, MountSpec>();
    for (const mount of request.template.mounts) {
      const made = await prepare(mount).catch((cause: unknown) => {
        // The agent waits these out.
        if (wanted.signal.aborted || codeOf(cause) === "engine_unreachable") throw cause;
        const message = `${mount.delivery?.path} cannot be delivered: ${messageOf(cause)}`;
        throw new DeliveryError("failed", message, { cause });
      });
      for (const each of made) mounts.set(each.target, each);
    }
    return { ...request, template: { ...request.template, mounts: [...mounts.values()] } };
  };
}
