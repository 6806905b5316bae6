// Schemas of the commands that assign and release resource ownership.

import { z } from "zod";
import { resourceKinds } from "./resource.ts";

export const resourceSchema = z.object({ kind: z.enum(resourceKinds), name: z.string().min(1) });
export const ownershipSchema = resourceSchema.extend({
  namespace: z.string().nullable(),
  isExplicit: z.literal(true).optional(),
});

export const ownerCommandSchemas = [
  z.object({
    kind: z.literal("set_owners"),
    owners: z.array(ownershipSchema),
    /** From a backup. They are added to the recorded ones. */
    restrictedNamespaces: z.array(z.string()).optional(),
  }),
  z.object({ kind: z.literal("release_owner"), resource: resourceSchema }),
] as const;

export type OwnerCommand = Readonly<z.infer<(typeof ownerCommandSchemas)[number]>>;
