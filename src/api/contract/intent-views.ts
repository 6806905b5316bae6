import { z } from "zod";

export const intentViewSchema = z.object({
  /** Of the node that keeps it. */
  number: z.number(),
  node: z.string(),
  /** As somebody would type it. */
  change: z.string(),
  services: z.array(z.string()),
  author: z.string(),
  takenAt: z.string(),
  /** `waiting`: for a quorum or its turn; `refused`: for a person to decide. */
  state: z.enum(["waiting", "refused"]),
  /** The state in words. */
  message: z.string(),
});

export const appliedIntentSchema = z.object({
  /** Null when it was agreed, else what has become of it. */
  left: intentViewSchema.nullable(),
});

export type IntentView = z.infer<typeof intentViewSchema>;
