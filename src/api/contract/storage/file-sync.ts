// API contract for listing synced files and checking a sync for conflicts. Route names and paths
// use the term `delivery`.

import { z } from "zod";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import { taskTemplateSchema } from "../../../model/spec/service-spec.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

export const fileSyncViewSchema = z.object({
  mounts: z.array(
    z.object({ service: z.string(), mount: taskTemplateSchema.shape.mounts.element }),
  ),
  /** The namespace's volumes that hold data, with their nodes. Includes removed services. */
  volumes: z.array(z.object({ name: z.string(), nodes: z.array(z.string()) })),
  /** The host paths of relative mounts that are used in place instead of synced. */
  inPlace: z.array(z.string()).optional(),
});

const pathSampleSchema = z.object({ first: z.array(z.string()), count: z.int() });

export const syncFindingsSchema = z.object({
  /** Changed on both sides. */
  conflicts: pathSampleSchema,
  /** Should be deleted, but the node's daemon cannot delete them. */
  stuck: pathSampleSchema,
  /** Possibly the only copy: deleted or replaced only with `overwrite`. */
  withheld: pathSampleSchema,
  /** Deleted without approval, since a rollback restores them. */
  deleted: pathSampleSchema,
  /** Replaced by a local edit, in a volume that has no revision to roll back to. */
  replaced: pathSampleSchema,
});

export const syncCheckResultSchema = z.object({
  answers: z.array(syncFindingsSchema.extend({ node: z.string() })),
  silent: z.array(z.object({ node: z.string(), reason: z.string() })),
});

export type FileSyncView = z.infer<typeof fileSyncViewSchema>;
export type SyncFindings = z.infer<typeof syncFindingsSchema>;
export type SyncCheckResult = z.infer<typeof syncCheckResultSchema>;

export const syncCheckRequestSchema = z.strictObject({
  volume: z.string().min(1).max(255),
  /** The destination of the listing inside the volume. */
  within: z.string().max(4_096),
  listing: blobRefSchema,
  /** Approves overwriting the application's conflicting changes when this listing is synced. */
  overwrite: z.boolean(),
});

export type SyncCheckRequest = z.infer<typeof syncCheckRequestSchema>;

export const routes = {
  listDeliveries: {
    method: "GET",
    path: "/v1/namespaces/:namespace/deliveries",
    summary: "List the files synced to the services of a namespace",
    params: z.object({ namespace: namespaceName }),
    response: fileSyncViewSchema,
  },
  checkDelivery: {
    method: "POST",
    path: "/v1/deliveries/check",
    summary: "Check a file listing for conflicts on the nodes that have a volume",
    body: syncCheckRequestSchema,
    response: syncCheckResultSchema,
  },
} as const satisfies RouteContracts;
