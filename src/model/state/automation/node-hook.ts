// The hook that boots and deletes hosts, and the progress of the leader that calls it.

import { z } from "zod";
import { hookSchema } from "./hook.ts";

const durationMs = z
  .int()
  .min(1_000)
  .max(7 * 86_400_000);
const resourcesSchema = z.object({ cpuMillis: z.number(), memoryBytes: z.number() });

/** The reservations of the tasks that wait for a new node. */
export const shortageSchema = resourcesSchema.extend({
  tasks: z.int(),
  /** The most that any one of them reserves of each resource. */
  largest: resourcesSchema,
  services: z.array(z.string()),
});

const requestSchema = z.object({
  /** Also the id of its join token. */
  id: z.string(),
  /** Kept so that the next leader repeats the same request. */
  sealedToken: z.object({ key: z.string(), box: z.string() }),
  shortage: shortageSchema,
  expiresAtMs: z.number(),
  /** The hook has succeeded, and is not called again. */
  isDelivered: z.boolean(),
  /** Some node has joined meanwhile, with any token, so the host may hold data. */
  hasJoined: z.boolean().optional(),
});

const releasedNodeSchema = z.object({
  requestId: z.string(),
  node: z.object({ id: z.string(), name: z.string(), address: z.string() }),
});

export const nodeHookSchemas = {
  spec: z.strictObject({
    hook: hookSchema,
    /** The limit on added nodes. With 0, the cluster only shrinks. */
    maxNodes: z.int().min(0).max(100),
    addAfterMs: durationMs,
    removeAfterMs: durationMs,
    joinTimeoutMs: durationMs,
  }),
  status: z.object({
    request: requestSchema.optional(),
    draining: z.object({ nodeId: z.string(), sinceMs: z.number() }).optional(),
    /** Removed nodes whose `node-idle` the hook has yet to accept. */
    released: z.array(releasedNodeSchema).optional(),
    /** Why the last call for the request, and for a released node, has failed. */
    requestError: z.string().optional(),
    releaseError: z.string().optional(),
    /** Consecutive requests that brought no capacity. */
    backoff: z
      .object({
        failures: z.int(),
        cause: z.enum(["not_joined", "not_identified", "not_used"]),
        atMs: z.number(),
        /** Setting the hook again ends the backoff. */
        generation: z.int(),
      })
      .optional(),
  }),
};

export type Shortage = z.infer<typeof shortageSchema>;
export type NodeRequest = z.infer<typeof requestSchema>;
export type ReleasedNode = z.infer<typeof releasedNodeSchema>;
export type NodeHookStatus = z.infer<typeof nodeHookSchemas.status>;
