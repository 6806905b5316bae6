// Schemas of audit records, their actors, and the command that replicates them.

import { z } from "zod";

const name = z.string().max(300);

export const maxDetails = 100;
export const maxDetailLength = 300;

/**
 * The actor of a request, as known to the node that received it. It is never used for
 * authorization.
 */
export const askerSchema = z.object({
  /** The name of the receiving node. */
  node: name,
  /** Absent for a request over the local socket. */
  tokenId: name.optional(),
  tokenName: name.optional(),
  /** The client's IP address. Absent if the proxy did not pass it on. */
  from: name.optional(),
  /** For a queued change, the wall-clock time at which it was requested. */
  queuedAtMs: z.number().min(0).max(8_640_000_000_000_000).optional(),
});

export const detailsSchema = z.array(z.string().max(maxDetailLength)).max(maxDetails).readonly();

/** Describes an action for the audit log. It never contains secret values. */
export const deedSchema = z.object({
  /** For example `scale`, `exec` or `token-create`. */
  action: z.string().min(1).max(64),
  object: z.object({
    kind: z.string().min(1).max(32),
    name,
    namespace: name.optional(),
    service: name.optional(),
    id: name.optional(),
  }),
  details: detailsSchema,
});

/**
 * Replicates the audit record (`deed`) of an action that has no Raft log entry of its own. It
 * changes no state.
 */
export const deedCommandSchema = z.object({
  kind: z.literal("note_deed"),
  id: z.string().min(1).max(64),
  deed: deedSchema,
  by: askerSchema,
  nowMs: z.number().min(0).max(8_640_000_000_000_000),
});

export type Asker = Readonly<z.infer<typeof askerSchema>>;
export type Deed = Readonly<z.infer<typeof deedSchema>>;
export type DeedCommand = Readonly<z.infer<typeof deedCommandSchema>>;
