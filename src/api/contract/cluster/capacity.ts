// API contract for the node hook and for rebalancing.

import { z } from "zod";
import { hookTokenSchema } from "../../../model/state/automation/hook.ts";
import { nodeHookSchemas, shortageSchema } from "../../../model/state/automation/node-hook.ts";
import type { RouteContracts } from "../route-contract.ts";

const time = z.string();

const nodeHookViewSchema = z.object({
  spec: z.object(nodeHookSchemas.spec.shape),
  /** The cluster was restored, and its backups have not been resumed. */
  isPaused: z.boolean(),
  /** The node that the cluster is waiting for. */
  request: z.object({ id: z.string(), shortage: shortageSchema, expiresAt: time }).nullable(),
  /** Set after a request that brought no capacity. */
  backoff: z.object({ reason: z.string(), until: time }).nullable(),
  /** Why the last call of the hook has failed. */
  error: z.string().nullable(),
  /** The nodes that the hook has added. `state` is `kept`, `idle`, `draining` or `removed`. */
  nodes: z.array(
    z.object({ name: z.string(), requestId: z.string(), state: z.string(), reason: z.string() }),
  ),
});

const moveViewSchema = z.object({ task: z.string(), from: z.string(), to: z.string() });

/** Services that stay on crowded nodes. `reason` continues a sentence that begins with `service`. */
const skipped = z.array(z.object({ service: z.string(), reason: z.string() }));

export type NodeHookView = z.infer<typeof nodeHookViewSchema>;
export type MoveView = z.infer<typeof moveViewSchema>;

export const routes = {
  getNodeHook: {
    method: "GET",
    path: "/v1/node-hook",
    summary: "Get the node hook, its open request and the nodes that it has added",
    response: nodeHookViewSchema,
  },
  setNodeHook: {
    method: "POST",
    path: "/v1/node-hook",
    summary: "Set the hook that adds and removes nodes",
    body: z.strictObject({
      spec: nodeHookSchemas.spec,
      token: hookTokenSchema.optional(),
    }),
    response: z.object({ index: z.number() }),
  },
  removeNodeHook: {
    method: "DELETE",
    path: "/v1/node-hook",
    summary: "Remove the node hook, and keep the nodes that it has added",
    response: z.object({
      index: z.number(),
      nodes: z.array(z.string()),
      /** The requests whose hosts may exist without being members. */
      abandoned: z.array(z.string()),
    }),
  },
  planRebalance: {
    method: "GET",
    path: "/v1/rebalance",
    summary: "List the first 100 moves that would spread tasks evenly",
    response: z.object({ moves: z.array(moveViewSchema), skipped, isComplete: z.boolean() }),
  },
  beginMove: {
    method: "POST",
    path: "/v1/rebalance/moves",
    summary: "Begin the next move of a rebalance, or get the one in progress",
    /** `move` is null if there is nothing left to move. Its id is that of the new task. */
    response: z.object({ move: moveViewSchema.extend({ id: z.string() }).nullable(), skipped }),
  },
  awaitMove: {
    method: "GET",
    path: "/v1/rebalance/moves/:id",
    summary: "Wait up to five seconds for a move to end",
    params: z.object({ id: z.string() }),
    response: z.object({ state: z.enum(["moving", "moved", "cancelled"]), message: z.string() }),
  },
} as const satisfies RouteContracts;
