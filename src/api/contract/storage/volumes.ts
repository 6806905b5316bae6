// API contract for listing, copying, exporting, importing and removing volumes.

import { z } from "zod";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import type { RouteContracts } from "../route-contract.ts";

const texts = z.record(z.string(), z.string());

/** The copy of a volume on one node. */
export const volumeViewSchema = z.object({
  name: z.string(),
  node: z.string(),
  /**
   * - `used`: by a service or container.
   * - `kept`: for a replica that was scaled down, or for a rollback.
   * - `left`: its services now use a copy on another node.
   * - `unused`.
   * - `incomplete`: a copy or import is running or was interrupted.
   * - `lost`: the recorded data is missing.
   * - `standby`: it receives the snapshots of the primary.
   */
  status: z.string(),
  /** For a copy in a pool: `primary`, `standby`, or `orphan` for a pool that the cluster does not use. */
  role: z.string().optional(),
  /** For `orphan`: the volumes in the pool. */
  contains: z.array(z.string()).optional(),
  /** The volume whose files this had before they were copied into a pool. */
  originalOf: z.string().optional(),
  /** For `unused`: a redeployed service would use another node's copy. */
  wasLeft: z.literal(true).optional(),
  /** The cluster does not have its current data in this copy, even if a container mounts it. */
  isOutdated: z.boolean().optional(),
  /** For `left`: the nodes whose data descends from this copy. */
  supersededBy: z.array(z.string()).optional(),
  /** Otherwise, why nothing supersedes it: `replacement`, `current_lost`, `diverged`. */
  keepReason: z.string().optional(),
  /** Describes how the data was lost. */
  loss: z.string().optional(),
  /** The name of its storage record, if that differs: the service of an anonymous volume. */
  storage: z.string().optional(),
  /** The object that keeps it, whether or not a service mounts it: `claim shop/data`. */
  heldBy: z.string().optional(),
  /** For `kept`: only earlier revisions mount it, and they end with it. */
  isForRollback: z.literal(true).optional(),
  /** It holds a synced folder. */
  isSynced: z.literal(true).optional(),
  /** The backing store: `engine`, `server`, `directory`, `memory`, `device`, `plugin`. */
  kind: z.string(),
  driver: z.string(),
  /** Without passwords. */
  options: texts,
  labels: texts,
  /** Whether this cluster created it. */
  isOwn: z.boolean(),
  services: z.array(z.string()),
  /** Containers that mount it and are not tasks of the node. */
  containers: z.array(z.object({ name: z.string(), isRunning: z.boolean() })),
  /** Null unless the size was requested and the engine reports it. */
  sizeBytes: z.number().nullable(),
});

export const volumeListSchema = z.object({
  volumes: z.array(volumeViewSchema),
  /** Recorded volumes that no longer exist. */
  lost: z.array(volumeViewSchema).optional(),
  /** The primaries and standbys that the cluster has recorded on the nodes in `unanswered`. */
  unreachable: z.array(volumeViewSchema).optional(),
  /** Nodes whose volumes are missing from the list. */
  unanswered: z.array(z.object({ node: z.string(), message: z.string() })),
});

/** Progress of a copy, export or import. A stream that ends without `done` has failed. */
export const volumeStepSchema = z.object({
  /** `stopping`, `copying`, `checking`, `done`. */
  step: z.string(),
  volume: z.string(),
  node: z.string(),
  bytes: z.number().optional(),
  /** An estimate. */
  totalBytes: z.number().optional(),
  /** The services being stopped. At the end of an export, those that could change the files. */
  services: z.array(z.string()).optional(),
  /** For an import or export: why it may not have the intended effect. */
  warning: z.string().optional(),
  /** For an export: the next chunk of the tar archive, in base64. */
  data: z.string().optional(),
});

export type VolumeView = z.infer<typeof volumeViewSchema>;
export type VolumeList = z.infer<typeof volumeListSchema>;
export type VolumeStep = z.infer<typeof volumeStepSchema>;

export const volumeName = z
  .string()
  .regex(/^[a-zA-Z0-9][\w.-]{0,254}$/, "must be a name of letters, digits, _, . and -");
const params = z.object({ volume: volumeName });
const node = z.string().min(1).max(256);
const flag = z.boolean().optional();

/** An absent `node` or `from` means the only node that uses the volume, or else that has it. */
export const routes = {
  listVolumes: {
    method: "GET",
    path: "/v1/volumes",
    summary: "List volumes",
    response: volumeListSchema,
  },
  getVolume: {
    method: "GET",
    path: "/v1/volumes/:volume",
    summary: "Get every copy of a volume, with its size",
    params,
    response: volumeListSchema,
  },
  removeVolume: {
    method: "DELETE",
    path: "/v1/volumes/:volume",
    summary: "Remove a volume from a node",
    params,
    query: z.object({ node }),
    response: z.object({}),
  },
  copyVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/copy",
    summary: "Copy a volume to another node",
    params,
    body: z.strictObject({ to: node, from: node.optional(), replace: flag, leaveUnnamed: flag }),
    response: volumeStepSchema,
    stream: true,
  },
  exportVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/export",
    summary: "Export a volume as a tar archive",
    params,
    body: z.strictObject({ node: node.optional(), stop: flag }),
    response: volumeStepSchema,
    stream: true,
  },
  importVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/import",
    summary: "Import a volume from uploaded blobs that form a tar archive",
    params,
    body: z.strictObject({
      pieces: z.array(blobRefSchema),
      node: node.optional(),
      replace: flag,
      force: flag,
    }),
    response: volumeStepSchema,
    stream: true,
  },
} as const satisfies RouteContracts;
