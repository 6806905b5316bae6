import { z } from "zod";

export const fieldChangeSchema = z.object({
  field: z.string(),
  kind: z.enum(["added", "removed", "changed"]),
  before: z.string().optional(),
  after: z.string().optional(),
});

/** What one service becomes when a file is applied. */
export const changeSchema = z.object({
  namespace: z.string(),
  name: z.string(),
  action: z.enum(["create", "update", "none"]),
  details: z.array(z.string()),
  /** Of an update: `details` as data, in the same order. */
  fields: z.array(fieldChangeSchema).optional(),
  /** The revision that it is then; absent where nothing was submitted. */
  revision: z.number().optional(),
  /** Of a roll-back: the revision that came back. */
  source: z.number().optional(),
});

export const appliedSchema = z.object({
  index: z.number(),
  changes: z.array(changeSchema),
});

/** Of a change that nothing more is to be said of. */
export const decidedSchema = z.object({
  /** Of the log entry that holds the decision. */
  index: z.number(),
});

export const submittedSchema = appliedSchema.extend({
  /** `shop/old`: what should run in the same namespaces and was not submitted, but for one-off jobs. */
  others: z.array(z.string()).default([]),
  /** What may be missed in services that stay as they are, a sentence each. */
  notices: z.array(z.string()).default([]),
});

export type Change = z.infer<typeof changeSchema>;
export type AppliedChanges = z.infer<typeof appliedSchema>;
