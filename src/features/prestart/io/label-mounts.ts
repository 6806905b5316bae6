// Gives the files and directories that Skein creates for containers their SELinux label.

import { type Logger, messageOf } from "../../../lib/index.ts";
import { labelForContainers } from "../../../lib/io/selinux.ts";
import type { MountSpec } from "../../../model/spec/index.ts";
import type { PrestartHooks } from "../../../node/prestart.ts";

/**
 * Labels the bind mounts that the wrapped hooks add: secrets, projected files, scratch space and
 * synced files. The engine labels volumes, and pools are mounted as volumes.
 */
export function labelOwnMounts(
  logger: Logger,
  label = labelForContainers,
): PrestartHooks["labelMounts"] {
  return async (planned, addMounts, options) => {
    const request = await addMounts(planned, options);
    const foreignTargets = new Set(
      planned.template.mounts.filter(isForeign).map(({ target }) => target),
    );
    const paths = request.template.mounts
      .filter(({ kind, target }) => kind === "bind" && !foreignTargets.has(target))
      .flatMap(({ source }) => source ?? []);
    // Not fatal: an engine that does not confine containers needs no label.
    await label(paths, options).catch((error: unknown) => {
      options.signal.throwIfAborted();
      logger.warn(
        { taskId: request.taskId, error: messageOf(error) },
        "failed to set SELinux labels; the container may be denied access to its mounts",
      );
    });
    return request;
  };
}

/** Relabeling a host path, or a subpath of one, could lock the host's own programs out of it. */
function isForeign({ kind, delivery }: MountSpec): boolean {
  return kind !== "scratch" && delivery === undefined;
}
