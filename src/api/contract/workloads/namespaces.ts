// API contract for namespaces, their quotas, and removing services.

import { z } from "zod";
import { expectedVersionsSchema } from "../common/expected-versions.ts";
import { anyNamespace, namespaceName, serviceParams } from "../common/names.ts";
import { queueQuery } from "../common/queries.ts";
import { quotaSchema } from "../common/quota.ts";
import type { RouteContracts } from "../route-contract.ts";

export const namespaceViewSchema = z.object({
  namespace: z.string(),
  services: z.number(),
  tasks: z.number(),
  /** Reserved resources, which count towards the quota. */
  cpuMillis: z.number(),
  memoryBytes: z.number(),
  quota: quotaSchema,
});

/** A volume whose data stays when the services that used it are removed. */
const keptVolumeSchema = z.object({ volume: z.string(), nodes: z.array(z.string()) });

export const removalResultSchema = z.object({
  index: z.number(),
  removed: z.array(z.string()),
  volumes: z.array(keptVolumeSchema).default([]),
  /** Nodes on which anonymous volumes remain. */
  unnamedVolumesOn: z.array(z.string()).default([]),
  /** Set if the Git source of the namespace was removed with it. */
  isSourceRemoved: z.literal(true).optional(),
  /** The host paths, synced folders and anonymous volumes that stay. */
  storage: z
    .array(
      z.object({
        kind: z.enum(["path", "synced", "image"]),
        /** The host path or the volume. */
        name: z.string(),
        node: z.string(),
        /** The relative source in the manifest; for an anonymous volume, its mount point. */
        path: z.string().optional(),
        service: z.string().optional(),
      }),
    )
    .optional(),
  isFromCompose: z.boolean().optional(),
});

export type NamespaceView = z.infer<typeof namespaceViewSchema>;
export type KeptVolume = z.infer<typeof keptVolumeSchema>;
export type RemovalResult = z.infer<typeof removalResultSchema>;

export const routes = {
  listNamespaces: {
    method: "GET",
    path: "/v1/namespaces",
    summary: "List namespaces",
    response: z.array(namespaceViewSchema),
  },
  setQuota: {
    method: "POST",
    path: "/v1/namespaces/:namespace/quota",
    summary: "Replace the quota of a namespace; an empty quota removes it",
    params: z.object({ namespace: namespaceName }),
    body: z.strictObject(quotaSchema.shape),
    response: namespaceViewSchema,
  },
  removeNamespace: {
    method: "DELETE",
    path: "/v1/namespaces/:namespace",
    summary: "Remove all services of a namespace, and its quota",
    params: z.object({ namespace: anyNamespace }),
    query: queueQuery,
    response: removalResultSchema,
  },
  removeServices: {
    method: "POST",
    path: "/v1/services/remove",
    summary: "Remove several services atomically, skipping those that do not exist",
    query: queueQuery,
    body: z.strictObject({
      services: z.array(serviceParams).min(1).max(1_000),
      versions: expectedVersionsSchema,
    }),
    response: removalResultSchema,
  },
  removeService: {
    method: "DELETE",
    path: "/v1/services/:namespace/:name",
    summary: "Remove a service",
    params: serviceParams,
    /** `version` is the expected version, as in `scaleService`. */
    query: queueQuery.extend({ version: z.coerce.number().int().nonnegative().optional() }),
    response: removalResultSchema,
  },
} as const satisfies RouteContracts;
