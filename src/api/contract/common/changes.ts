// Response schemas shared by the routes that change the desired state.

import { z } from "zod";

export const fieldChangeSchema = z.object({
  field: z.string(),
  kind: z.enum(["added", "removed", "changed"]),
  before: z.string().optional(),
  after: z.string().optional(),
});

/** The effect of a request on one service. */
export const changeSchema = z.object({
  namespace: z.string(),
  name: z.string(),
  /** With `none`, `details` is empty unless finished work runs again. */
  action: z.enum(["create", "update", "none"]),
  details: z.array(z.string()),
  /** For an update: `details` as data, in the same order. */
  fields: z.array(fieldChangeSchema).optional(),
  /** The resulting revision. Absent if nothing was submitted. */
  revision: z.number().optional(),
  /** For a rollback: the restored revision. */
  source: z.number().optional(),
});

export const appliedSchema = z.object({
  index: z.number(),
  changes: z.array(changeSchema),
  /** The number of the release that the request began, if it concerned one namespace. */
  release: z.number().optional(),
});

/** The response to a change that has no other result. */
export const committedSchema = z.object({
  /** The Raft index of the change. */
  index: z.number(),
});

export const submittedSchema = appliedSchema.extend({
  /** Other services in the same namespaces, such as `shop/old`. Excludes one-off jobs. */
  others: z.array(z.string()).default([]),
  /** Notices about unchanged services, one sentence each. */
  notices: z.array(z.string()).default([]),
  /** What volumes with copies are promised, such as how much a failover can lose. */
  protection: z.array(z.string()).optional(),
  /** Names the running services whose tasks stop before their successors start, and says why. */
  stopsFirst: z.string().optional(),
});

export type Change = z.infer<typeof changeSchema>;
export type AppliedChanges = z.infer<typeof appliedSchema>;
