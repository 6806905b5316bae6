import { z } from "zod";

const name = z.string().max(300);

export const maxDetails = 100;
export const maxDetailLength = 300;

/** Who has asked for something, as the machine that took the request knew him. Decides nothing. */
export const askerSchema = z.object({
  /** The name of that machine. */
  node: name,
  /** Absent: whoever may use its local socket. */
  tokenId: name.optional(),
  tokenName: name.optional(),
  /** The client's IP address; absent where the proxy did not tell it. */
  from: name.optional(),
  /** Of a change that has waited for a quorum: when it was asked for, wall clock, ms. */
  queuedAtMs: z.number().min(0).max(8_640_000_000_000_000).optional(),
});

export const detailsSchema = z.array(z.string().max(maxDetailLength)).max(maxDetails).readonly();

/** What somebody has done, in words that hold no value. */
export const deedSchema = z.object({
  /** `scale`, `exec`, `token-create`. */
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

/** It changes nothing: so that every member has in its audit what was done beside the log. */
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
