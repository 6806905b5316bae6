// API contract for storage records, which track the nodes that hold persistent data.

import { z } from "zod";
import { coverageRowSchema } from "../../../model/state/backups/coverage-row.ts";
import type { RouteContracts } from "../route-contract.ts";

/** A volume, an absolute host path, or `NAMESPACE/SERVICE` for a service's anonymous volumes. */
const name = z.string().min(1).max(4_096);
const node = z.string().min(1).max(256);

const recordViewSchema = z.object({
  name: z.string(),
  /** `volume`, `synced`, `path` or `image`. */
  kind: z.string(),
  namespace: z.string().nullable(),
  /** Set if it is backed up off-site, or has been. */
  hasBackups: z.boolean().optional(),
  /** For a host path, the relative mount sources that map to it, such as `./data`. */
  aliases: z.array(z.object({ namespace: z.string(), path: z.string() })).optional(),
  locations: z.array(
    z.object({
      node: z.string(),
      /** Null if it belongs to a global service, or is shared by all replicas. */
      slot: z.number().nullable(),
      /** `ok`, `unreachable`, or why it is lost: `missing`, `node_removed`, `restored`. */
      status: z.string(),
      hasData: z.boolean(),
      services: z.array(z.string()),
      /** For kind `image`: the engine's names of the volumes. */
      volumes: z.array(z.string()).optional(),
      /** The other members of the store that these services belong to, if any. */
      storePeers: z.array(z.string()).optional(),
    }),
  ),
  /** What restores have replaced and kept, oldest first. A restore from its `id` brings it back. */
  replaced: z
    .array(z.object({ id: z.string(), node: z.string(), atMs: z.number(), untilMs: z.number() }))
    .optional(),
  /** What releases have saved, oldest first. A restore from its `id` brings it back. */
  restorePoints: z
    .array(z.object({ id: z.string(), node: z.string(), atMs: z.number(), release: z.int() }))
    .optional(),
  /** The backups of its data on each node. */
  coverage: z.array(coverageRowSchema.omit({ repository: true })),
});

export type StorageRecordView = z.infer<typeof recordViewSchema>;

export const routes = {
  listStorage: {
    method: "GET",
    path: "/v1/storage",
    summary: "List where the cluster has recorded data",
    response: z.array(recordViewSchema),
  },
  resetStorage: {
    method: "POST",
    path: "/v1/storage/reset",
    summary: "Abandon recorded data, so that its services start empty",
    /** Without `node`: the only location that is lost or unreachable. */
    body: z.strictObject({ name, node: node.optional() }),
    response: z.object({ name: z.string(), node: z.string().nullable() }),
  },
  unprotectStorage: {
    method: "POST",
    path: "/v1/storage/unprotect",
    summary: "End the copies and backups of a volume that nothing declares any more",
    body: z.strictObject({ name }),
    response: z.object({ name: z.string() }),
  },
  adoptStorage: {
    method: "POST",
    path: "/v1/storage/adopt",
    summary: "Declare the files on a node to be the current data",
    /** `from` is the node whose data is replaced. It may be left out if that data is lost. */
    body: z.strictObject({ name, node, from: node.optional() }),
    response: z.object({ name: z.string(), node: z.string() }),
  },
} as const satisfies RouteContracts;
