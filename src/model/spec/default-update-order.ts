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

/** Says what a task holds exclusively, as a clause about its service. Two readers never conflict. */
function describeExclusiveUse(template: ResourceFields): string | undefined {
  const volume = mountsAsWritten(mountsOf(template)).find(
    ({ kind, source, readOnly }) => kind === "volume" && source !== undefined && !readOnly,
  );
  if (volume !== undefined) return `writes to volume ${volume.source}`;
  const source = volumeSourcesOf(template).find(({ readOnly }) => !readOnly);
  if (source !== undefined) return `writes to the volumes of ${source.service}`;
  if (template.networkMode === "host") return "uses the host's network";
  const port = template.hostPorts.find(({ published }) => published !== undefined);
  if (port !== undefined) return `binds host port ${port.published}`;
  const [resource] = requiredGenericResources(template);
  return resource && `reserves ${resource.kind}`;
}

/** Why the default update order is stop-first, as a clause about the service. Else undefined. */
export function explainDefaultStopFirst(
  template: ResourceFields,
  failover: FailoverSpec | undefined,
  strategy?: string,
): string | undefined {
  const use = describeExclusiveUse(template);
  if (use !== undefined) return use;
  if (failover?.isFenced === true) return "is fenced";
  // Choosing blue-green implies that two revisions can share a directory.
  if (strategy === "blue-green") return undefined;
  const written = dataPaths(mountsOf(template)).find(({ isWritten }) => isWritten);
  return written && `writes to ${written.path}`;
}

/** Whether the default update order of a service is stop-first. */
export function defaultsToStopFirst(
  template: ResourceFields,
  failover: FailoverSpec | undefined,
  strategy?: string,
): boolean {
  return explainDefaultStopFirst(template, failover, strategy) !== undefined;
}
