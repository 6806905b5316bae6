import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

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
  /** Of a refused change: why the cluster rejected it. */
  refusal: z.string().optional(),
});

export const appliedIntentSchema = z.object({
  /** Null when it was agreed, else what has become of it. */
  left: intentViewSchema.nullable(),
});

export type IntentView = z.infer<typeof intentViewSchema>;

const intentParams = z.object({ number: z.coerce.number().int().positive() });

export const routes = {
  listIntents: {
    method: "GET",
    path: "/v1/intents",
    summary: "List the changes queued on this node",
    response: z.array(intentViewSchema),
  },
  cancelIntent: {
    method: "DELETE",
    path: "/v1/intents/:number",
    summary: "Cancel a queued change",
    params: intentParams,
    response: intentViewSchema,
  },
  applyIntent: {
    method: "POST",
    path: "/v1/intents/:number/apply",
    summary: "Retry a rejected change, even if its services have changed since",
    params: intentParams,
    body: z.strictObject({}),
    response: appliedIntentSchema,
  },
} as const satisfies RouteContracts;
