// API contract for backing up and restoring Kubernetes objects.

import { z } from "zod";
import { savedObjectSchema } from "../../../model/state/objects/object-commands.ts";
import { volumeGroupSchema } from "../../../model/state/replication/volume-group.ts";
import { storageRecordSchema } from "../../../model/state/volumes/storage-codec.ts";
import { publicKey } from "../common/public-key.ts";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  backupObjects: {
    method: "POST",
    path: "/v1/backup/objects/export",
    summary: "Export all Kubernetes objects, with their Secrets sealed for a public key",
    body: z.strictObject({ publicKey: publicKey.optional() }),
    response: z.object({
      /** In the order in which they must be restored. */
      objects: z.array(savedObjectSchema),
      /** The Secrets that were left out for lack of a key. */
      omitted: z.array(z.string()),
      /** Of the same Raft index as the claims. */
      storage: z.array(storageRecordSchema),
      groups: z.array(volumeGroupSchema).optional(),
    }),
  },
  restoreObjects: {
    method: "POST",
    path: "/v1/backup/objects",
    summary: "Create the Kubernetes objects of a backup that the cluster lacks, in order",
    body: z.strictObject({
      objects: z.array(savedObjectSchema).max(100),
      /** Only checks that no other object has one of their names. */
      dryRun: z.boolean(),
    }),
    response: z.object({
      created: z.array(z.string()),
      /** The key for which Secrets must be sealed. */
      publicKey,
      /** Unless it is 0, a sealed key must end with a colon and this number. */
      keyGeneration: z.int().optional(),
    }),
  },
} as const satisfies RouteContracts;
