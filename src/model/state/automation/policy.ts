// The record of an admission policy. See docs/design/security.md#policies-and-the-deploy-review.

import { z } from "zod";
import { imageChecksSchema, scanStatusSchema } from "./image-checks.ts";

const name = z.string().min(1).max(300);
const flag = z.literal(true).optional();

const spec = z.strictObject({
  mode: z.enum(["enforce", "warn"]),
  /** Absent for a policy of the whole cluster. */
  namespace: name.optional(),
  exemptNamespaces: z.array(name).max(200).optional(),
  /** Patterns of the allowed images. See `matchesImagePattern`. */
  registries: z.array(name).min(1).max(64).optional(),
  deniesPrivileged: flag,
  deniesHostMounts: flag,
  requiresNonRoot: flag,
  requiredLimits: z
    .array(z.enum(["cpu", "memory"]))
    .min(1)
    .max(2)
    .optional(),
  ...imageChecksSchema.shape,
});

const status = scanStatusSchema.extend({
  /** The `USER` of the deployed images that may run as root, so that every node can raise alerts. */
  imageUsers: z.array(z.tuple([z.string(), z.string()])).optional(),
});

export const policySchemas = { spec, status };

export type PolicySpec = z.infer<typeof spec>;
