import { z } from "zod";
import { submittedSchema } from "./change-views.ts";
import { eventViewSchema } from "./event-views.ts";
import { taskViewSchema } from "./task-views.ts";

/** What explains decisions, and what would be decided. */

const nodeVerdictSchema = z.object({ node: z.string(), fits: z.boolean(), message: z.string() });

export const pendingViewSchema = z.object({
  service: z.string(),
  slot: z.number(),
  /** Of a service that runs on every node: the one where it is missing. */
  node: z.string().nullable().default(null),
  cause: z.enum(["unplaceable", "backing_off", "waiting_for_stop", "waiting_for_dependency"]),
  message: z.string(),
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
  tasks: z.array(taskViewSchema.extend({ stopReason: z.string() })),
  pending: z.array(pendingViewSchema),
  /** What each node would say to one more task. */
  nodes: z.array(nodeVerdictSchema),
  /** What happened to the service and its tasks lately, the oldest first. */
  events: z.array(eventViewSchema).default([]),
  /** Nodes whose own observations are missing among the events. */
  unreachable: z.array(z.string()).default([]),
});

export const revisionViewSchema = z.object({
  revision: z.number(),
  /** Null where it is not known. */
  createdAt: z.string().nullable(),
  index: z.number(),
  /** `failed`: the one before it did, and the cluster put back what was there before. */
  by: z.enum(["submitted", "restart", "rollback", "failed"]),
  /** The revision that it brought back. */
  source: z.number().optional(),
  /** Empty when its template is not kept any more: then nobody can go back to it. */
  image: z.string(),
  changes: z.array(z.string()),
  /** What going back to it would change now; absent where that is nothing, or cannot be done. */
  changesBack: z.array(z.string()).optional(),
  status: z.enum(["current", "kept", "forgotten"]),
  /** Its roll-out was given up: the cluster does not go back to it by itself. */
  hasFailed: z.boolean().default(false),
  /** It was overtaken before it had a task, and is passed over likewise. */
  hasNotRun: z.literal(true).optional(),
});

export const whatIfViewSchema = z.object({
  /** Of the submitted and scaled services themselves. */
  changes: submittedSchema.shape.changes,
  others: submittedSchema.shape.others,
  /** Where tasks would start, end and move; only of services that differ. */
  services: z.array(
    z.object({
      service: z.string(),
      before: z.number(),
      after: z.number(),
      moves: z.array(
        z.object({ slot: z.number(), from: z.string().nullable(), to: z.string().nullable() }),
      ),
    }),
  ),
  pending: z.array(pendingViewSchema),
  /** What the supposed loads would lead to. */
  loads: z
    .array(z.object({ service: z.string(), replicas: z.number(), reason: z.string() }))
    .optional(),
  isComplete: z.boolean(),
  /** Why nothing could be decided any more; empty where a majority of voters is left. */
  undecided: z.string().default(""),
});

export type PendingView = z.infer<typeof pendingViewSchema>;
export type WhyView = z.infer<typeof whyViewSchema>;
export type RevisionView = z.infer<typeof revisionViewSchema>;
export type WhatIfView = z.infer<typeof whatIfViewSchema>;
