// API contract for changes that a node queued while there was no quorum. Route names and paths use
// the term `intents`.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const queuedChangeViewSchema = z.object({
  /** Sequence number on the node that queued the change. */
  number: z.number(),
  node: z.string(),
  /** The change, written as a CLI command. */
  change: z.string(),
  services: z.array(z.string()),
  author: z.string(),
  takenAt: z.string(),
  /** `waiting`: for a quorum or for earlier changes. `refused`: the operator must decide. */
  state: z.enum(["waiting", "refused"]),
  /** Describes `state`. */
  message: z.string(),
  /** Why the cluster rejected a refused change. */
  refusal: z.string().optional(),
});

export const retriedChangeSchema = z.object({
  /** The change if it is still in the queue. Null if it was committed. */
  left: queuedChangeViewSchema.nullable(),
});

export type QueuedChangeView = z.infer<typeof queuedChangeViewSchema>;

const queuedChangeParams = z.object({ number: z.coerce.number().int().positive() });

export const routes = {
  listIntents: {
    method: "GET",
    path: "/v1/intents",
    summary: "List the changes queued on this node",
    response: z.array(queuedChangeViewSchema),
  },
  cancelIntent: {
    method: "DELETE",
    path: "/v1/intents/:number",
    summary: "Cancel a queued change",
    params: queuedChangeParams,
    response: queuedChangeViewSchema,
  },
  applyIntent: {
    method: "POST",
    path: "/v1/intents/:number/apply",
    summary: "Retry a rejected change, even if its services have changed since",
    params: queuedChangeParams,
    body: z.strictObject({}),
    response: retriedChangeSchema,
  },
} as const satisfies RouteContracts;
