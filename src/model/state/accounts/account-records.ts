// Records of service accounts, and of what their pods may do through the Kubernetes API.

import { z } from "zod";

const texts = z.array(z.string());

/** `*` matches any verb, group or resource. Without `names`, it covers all objects. */
const ruleSchema = z.object({
  verbs: texts,
  groups: texts,
  resources: texts,
  names: texts.optional(),
});

export const accountRecordSchemas = [
  z.object({
    type: z.literal("account"),
    /** Defaults to true. */
    mountsToken: z.boolean().optional(),
    pullSecrets: texts.optional(),
  }),
  z.object({ type: z.literal("role"), rules: z.array(ruleSchema) }),
  /** Grants a role in the object's namespace or, if it is cluster-scoped, everywhere. */
  z.object({
    type: z.literal("binding"),
    role: z.object({ kind: z.enum(["Role", "ClusterRole"]), name: z.string() }),
    users: texts,
    groups: texts,
  }),
] as const;

export type AccessRule = z.infer<typeof ruleSchema>;
