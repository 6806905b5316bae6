// Lists the containers and volumes that Docker Compose has for a project on this node.

import { z } from "zod";
import type { ForeignContainer } from "../../agent/runtime/foreign-containers.ts";
import {
  type ContainerRuntime,
  containerLabels,
  isAnonymousVolume,
} from "../../agent/runtime/index.ts";
import type { Abortable } from "../../lib/index.ts";
import { composeLabels } from "../../model/spec/compose-origin.ts";

const maxUnattached = 100;
const text = z.string();

export const inventoryQuerySchema = z.object({
  project: text,
  directory: text.optional(),
  /** Volume names and host paths. */
  sources: z.array(text),
});

/** A project's containers and storage in one node's engine that Skein does not manage. */
export const inventorySchema = z.object({
  containers: z.array(
    z.object({
      id: text,
      name: text,
      isRunning: z.boolean(),
      startsAtBoot: z.boolean(),
      compose: z.object({ project: text, service: text, directory: text }).optional(),
      mounts: z.array(z.object({ source: text, target: text, isWritten: z.boolean() })).readonly(),
    }),
  ),
  /** The queried sources that exist. */
  storage: z.array(z.object({ name: text, isEmpty: z.boolean(), shareId: text.optional() })),
  /** The named volumes that Compose created for the project. */
  composeVolumes: z.array(text),
  /** Anonymous volumes without a container, of any project. */
  unattached: z.array(text),
  /** The engine has `userns-remap`, so containers cannot write to the files of the host's users. */
  remapsUsers: z.boolean().optional(),
});

export type InventoryQuery = z.infer<typeof inventoryQuerySchema>;
export type Inventory = z.infer<typeof inventorySchema>;

/** Null for a runtime without a container engine. */
export async function takeInventory(
  runtime: Pick<ContainerRuntime, "foreign" | "volumes" | "info">,
  { project, directory, sources }: InventoryQuery,
  options: Abortable,
): Promise<Inventory | null> {
  const { foreign, volumes: store } = runtime;
  if (foreign === undefined || store === undefined) return null;
  const [all, volumes] = await Promise.all([foreign.list(options), store.list(options)]);
  const own = all.filter((each) => composeServiceOf(each)?.project === project);
  // The client may not know where Compose has the project's relative paths.
  const watched = new Set([...sources, ...own.flatMap(sourcesOf)]);
  const containers: Inventory["containers"] = [];
  for (const container of all) {
    const { id, name, isRunning, mounts } = container;
    const compose = composeServiceOf(container);
    const isRelated = compose && (compose.project === project || compose.directory === directory);
    if (!isRelated && !mounts.some(({ source }) => watched.has(source))) continue;
    const startsAtBoot = await foreign.startsAtBoot(id, options);
    containers.push({ id, name, isRunning, startsAtBoot, mounts, ...(compose && { compose }) });
  }
  const storage: Inventory["storage"] = [];
  for (const name of sources) {
    const found = await store.probe(name, options);
    if (found === undefined) continue;
    const { isEmpty = false, shareId } = found;
    storage.push({ name, isEmpty, ...(shareId && { shareId }) });
  }
  const anonymous = volumes.filter(
    (each) => isAnonymousVolume(each) && !(containerLabels.clusterId in each.labels),
  );
  // The engine does not label the volumes that it creates for the image of a task.
  const users = anonymous.length > 0 ? await store.users(options) : [];
  const attached = new Set([...all.flatMap(sourcesOf), ...users.map(({ volume }) => volume)]);
  const hasPaths = sources.some((source) => source.startsWith("/"));
  const remapsUsers = hasPaths && (await runtime.info(options)).remappedRoot !== undefined;
  return {
    ...(remapsUsers && { remapsUsers }),
    containers,
    storage,
    composeVolumes: volumes
      .filter(({ labels }) => labels[composeLabels.project] === project)
      .map(({ name }) => name),
    unattached: anonymous
      .map(({ name }) => name)
      .filter((name) => !attached.has(name))
      .slice(0, maxUnattached),
  };
}

/** The Compose service of which a container is a replica. */
export function composeServiceOf({ labels }: ForeignContainer) {
  const [project, service] = [labels[composeLabels.project], labels[composeLabels.service]];
  // Any container inherits the first two labels from an image that Compose built.
  const isReplica = composeLabels.number in labels && labels[composeLabels.oneOff] !== "True";
  if (!isReplica || project === undefined || service === undefined) return undefined;
  return { project, service, directory: labels[composeLabels.directory] ?? "" };
}

function sourcesOf({ mounts }: ForeignContainer): string[] {
  return mounts.map(({ source }) => source);
}
