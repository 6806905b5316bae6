import { z } from "zod";
import { failureSchema, pendingReasonSchema } from "../../../model/reasons/schemas.ts";
import { serviceParams } from "../common/names.ts";
import { eventViewSchema } from "../observability/events.ts";
import type { RouteContracts } from "../route-contract.ts";
import { taskViewSchema } from "./tasks.ts";

/** API contract for `skein why`, which explains scheduling decisions. */

const nodeVerdictSchema = z.object({ node: z.string(), fits: z.boolean(), message: z.string() });

export const pendingViewSchema = z.object({
  service: z.string(),
  slot: z.number(),
  /** For a global service: the node that lacks its task. */
  node: z.string().nullable().default(null),
  cause: z.enum(["unplaceable", "backing_off", "waiting_for_stop", "waiting_for_dependency"]),
  message: z.string(),
  ...pendingReasonSchema.omit({ message: true }).partial().shape,
  nodes: z.array(nodeVerdictSchema),
  /** A suggested remedy. Empty if waiting is enough. */
  wouldHelp: z.string(),
});

export const whyViewSchema = z.object({
  service: z.string(),
  revision: z.number(),
  /** The Raft index of the state that the response is based on. */
  index: z.number(),
  leader: z.string().nullable(),
  /** Why the rollout is blocked. Empty if it is not. */
  rollout: z.string().default(""),
  /** For an autoscaled service: describes its policy, its last step and its current load. */
  scaling: z
    .object({ replicas: z.number(), rule: z.string(), because: z.string(), now: z.string() })
    .optional(),
  tasks: z.array(
    taskViewSchema.extend({
      stopReason: z.string(),
      /** The failure that `stopReason` quotes. */
      stopFailure: failureSchema.optional(),
      wasStoppedAsFailed: z.literal(true).optional(),
    }),
  ),
  pending: z.array(pendingViewSchema),
  /** Whether one more task would fit on each node. */
  nodes: z.array(nodeVerdictSchema),
  /** Recent events of the service and its tasks, oldest first. */
  events: z.array(eventViewSchema).default([]),
  /** Nodes whose observed events are missing. */
  unreachable: z.array(z.string()).default([]),
});

export type PendingView = z.infer<typeof pendingViewSchema>;
export type WhyView = z.infer<typeof whyViewSchema>;

export const routes = {
  why: {
    method: "GET",
    path: "/v1/services/:namespace/:name/why",
    summary: "Explain where the tasks of a service are placed, or why they are pending",
    params: serviceParams,
    response: whyViewSchema,
  },
} as const satisfies RouteContracts;
