// Chooses between stop-first and start-first for a service that sets no update order.

import { requiredGenericResources } from "./devices.ts";
import { mountsOf, volumeSourcesOf } from "./pod.ts";
import type { FailoverSpec, TaskTemplate } from "./service-spec.ts";
import { dataPaths } from "./storage/data-paths.ts";
import { mountsAsWritten } from "./storage/local-mounts.ts";

type ResourceFields = Pick<
  TaskTemplate,
  "mounts" | "hostPorts" | "pod" | "networkMode" | "genericResources" | "volumeSources"
>;

/**
 * Whether a task holds something exclusively: a named volume, a host port or a generic resource.
 */
function isExclusive(template: ResourceFields): boolean {
  const { hostPorts, networkMode } = template;
  return (
    networkMode === "host" ||
    requiredGenericResources(template).length > 0 ||
    mountsAsWritten(mountsOf(template)).some(
      (mount) => mount.kind === "volume" && mount.source !== undefined,
    ) ||
    volumeSourcesOf(template).some(({ readOnly }) => !readOnly) ||
    hostPorts.some((port) => port.published !== undefined)
  );
}

/** Whether the default update order of a service is stop-first. */
export function defaultsToStopFirst(
  template: ResourceFields,
  failover: FailoverSpec | undefined,
  strategy?: string,
): boolean {
  if (isExclusive(template) || failover?.isFenced === true) return true;
  // Choosing blue-green implies that two revisions can share a directory.
  return (
    strategy !== "blue-green" && dataPaths(mountsOf(template)).some(({ isWritten }) => isWritten)
  );
}
