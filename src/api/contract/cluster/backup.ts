// API contract for backing up the desired state and restoring storage records.

import { z } from "zod";
import { serviceSpecSchema } from "../../../model/spec/service-spec.ts";
import { ownershipSchema } from "../../../model/state/admission/owner-commands.ts";
import { finishedServiceSchema } from "../../../model/state/backups/finished-service-schema.ts";
import { revocationSchema } from "../../../model/state/legacy/revocation-schema.ts";
import { limitsSchema } from "../../../model/state/limits/limits-schema.ts";
import { volumeGroupSchema } from "../../../model/state/replication/volume-group.ts";
import { storageRecordSchema } from "../../../model/state/volumes/storage-codec.ts";
import { quotaSchema } from "../common/quota.ts";
import type { RouteContracts } from "../route-contract.ts";

/** The desired state at one Raft index. */
export const backupSchema = z.object({
  clusterId: z.string(),
  /** Absent in the response of a daemon of 0.6. */
  clusterVersion: z.int().optional(),
  index: z.number(),
  takenAt: z.string(),
  /** Whether a quorum confirmed that the responding node had the latest state. */
  isConfirmed: z.boolean(),
  services: z.array(serviceSpecSchema),
  /** The services, as `NAMESPACE/NAME`, that only a release which went back had. They do not run. */
  leftOut: z.array(z.string()).optional(),
  /** The jobs and services that have finished. A restore does not start them. */
  finished: z.array(finishedServiceSchema).optional(),
  /** There are Kubernetes objects. They and their services are exported separately. */
  hasObjects: z.boolean().optional(),
  /** There are sources, policies, receivers or hooks, which are exported separately. */
  hasAutomations: z.boolean().optional(),
  /** Maximum number of voters. Null if it was never set. */
  maxVoters: z.number().nullable().default(null),
  /** The service address range, if it is private. It is not restored, only compared. */
  privateRange: z.string().optional(),
  /** Absent unless an admin has changed one. */
  limits: limitsSchema.optional(),
  /** By namespace. */
  quotas: z.record(z.string(), quotaSchema).default({}),
  /** The locations of data. */
  storage: z.array(storageRecordSchema),
  /** The pools that hold some of that data. Absent if there are none. */
  groups: z.array(volumeGroupSchema).optional(),
  /** The namespaces that own names and ports. */
  owners: z.array(ownershipSchema).optional(),
  /** Where deploy tokens or Git sources have published ports. Absent if nowhere. */
  restrictedNamespaces: z.array(z.string()).optional(),
  /** Only until the upgrade from 0.6 has finished. */
  revocations: z.array(revocationSchema).optional(),
});

export type Backup = z.infer<typeof backupSchema>;

export const routes = {
  backup: {
    method: "GET",
    path: "/v1/backup",
    summary: "Export all service specs, quotas and cluster settings",
    response: backupSchema,
  },
  restoreStorage: {
    method: "POST",
    path: "/v1/backup/storage",
    summary:
      "Restore the storage records of a backup, and list the data that no node has confirmed",
    body: z.strictObject({
      records: z.array(storageRecordSchema).max(1_000),
      groups: z.array(volumeGroupSchema).max(1_000).optional(),
    }),
    response: z.object({
      unconfirmed: z.array(z.object({ name: z.string(), message: z.string() })),
      /** The settings that were left out, because some node is too old for them. */
      warnings: z.array(z.string()).optional(),
    }),
  },
} as const satisfies RouteContracts;
