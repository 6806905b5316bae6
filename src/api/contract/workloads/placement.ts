import { z } from "zod";
import { pendingReasonSchema } from "../../../model/reasons/schemas.ts";
import { serviceParams } from "../common/names.ts";
import { eventViewSchema } from "../observability/events.ts";
import type { RouteContracts } from "../route-contract.ts";
import { taskViewSchema } from "./tasks.ts";

/** What explains decisions, and what would be decided. */

const nodeVerdictSchema = z.object({ node: z.string(), fits: z.boolean(), message: z.string() });

export const pendingViewSchema = z.object({
  service: z.string(),
  slot: z.number(),
  /** Of a service that runs on every node: the one where it is missing. */
  node: z.string().nullable().default(null),
  cause: z.enum(["unplaceable", "backing_off", "waiting_for_stop", "waiting_for_dependency"]),
  message: z.string(),
  ...pendingReasonSchema.omit({ message: true }).partial().shape,
  nodes: z.array(nodeVerdictSchema),
  /** What could be done; empty when waiting is enough. */
  wouldHelp: z.string(),
});

export const whyViewSchema = z.object({
  service: z.string(),
  revision: z.number(),
  /** Log index of the state that the answer is made from. */
  index: z.number(),
  leader: z.string().nullable(),
  /** Why an update does not go on; empty where nothing holds it. */
  rollout: z.string().default(""),
  /** Of a service that scales by itself: its file, its last step and its load, in sentences. */
  scaling: z
    .object({ replicas: z.number(), rule: z.string(), because: z.string(), now: z.string() })
    .optional(),
  tasks: z.array(
    taskViewSchema.extend({
      stopReason: z.string(),
      wasStoppedAsFailed: z.literal(true).optional(),
    }),
  ),
  pending: z.array(pendingViewSchema),
  /** What each node would say to one more task. */
  nodes: z.array(nodeVerdictSchema),
  /** What happened to the service and its tasks lately, the oldest first. */
  events: z.array(eventViewSchema).default([]),
  /** Nodes whose own observations are missing among the events. */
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
