// API contract for scaling, restarting, rolling back and promoting services.

import { z } from "zod";
import { appliedSchema, committedSchema, fieldChangeSchema } from "../common/changes.ts";
import { expectedVersionSchema } from "../common/expected-versions.ts";
import { namespaceName, serviceParams } from "../common/names.ts";
import { queueQuery } from "../common/queries.ts";
import type { RouteContracts } from "../route-contract.ts";

export const revisionViewSchema = z.object({
  revision: z.number(),
  /** Null if unknown. */
  createdAt: z.string().nullable(),
  index: z.number(),
  /** `failed`: an automatic rollback after the previous revision failed. */
  by: z.enum(["submitted", "restart", "rollback", "failed"]),
  /** The revision that it restored. */
  source: z.number().optional(),
  /** The commit from which the namespace's Git source deployed it. */
  commit: z.string().optional(),
  /** Empty if its template is no longer retained, which rules out a rollback to it. */
  image: z.string(),
  changes: z.array(z.string()),
  /** The changes that a rollback to it would make. Absent if none, or if it is impossible. */
  changesBack: z.array(z.string()).optional(),
  /** `changes` and `changesBack` as data, in the same order. */
  fields: z.array(fieldChangeSchema).optional(),
  fieldsBack: z.array(fieldChangeSchema).optional(),
  /** Who would regain access by a rollback to it, and which data it would leave. Not for viewers. */
  cautions: z.array(z.string()).optional(),
  status: z.enum(["current", "kept", "forgotten"]),
  /** Its rollout failed, so automatic rollbacks skip it. */
  hasFailed: z.boolean().default(false),
  /** With `hasFailed`: it went back only because this other service of its release failed. */
  failedService: z.string().optional(),
  /** The job got this template back with its project, and did not run for it. */
  skipsRun: z.literal(true).optional(),
  /** It was superseded before it had a task, so automatic rollbacks skip it too. */
  hasNotRun: z.literal(true).optional(),
  /** A user has gone back from it to an older version. */
  wasRolledBack: z.literal(true).optional(),
});

export const reviewedSchema = appliedSchema.extend({
  /** The warnings of the deploy review and of admission policies. */
  notices: z.array(z.string()).optional(),
});

const promotedImageSchema = z.object({
  image: z.string(),
  /** Whether the image is named by its digest. */
  isPinned: z.boolean(),
});

export const promotedSchema = reviewedSchema.extend({
  /** Changes with the services that the promotion was planned from. */
  version: z.number(),
  /** The image of each promoted service. */
  images: z.array(promotedImageSchema.extend({ name: z.string() })),
  /** The source's services that are not created. For one service, only the jobs that it awaits. */
  onlyInSource: z.array(z.string()),
  /** The target's services that stay as they are. For one service, only the jobs that it awaits. */
  onlyInTarget: z.array(z.string()),
  /** The databases that get another image. */
  databases: z.array(z.string()),
});

export const promotionSchema = z.strictObject({
  to: namespaceName,
  isWhole: z.boolean().default(false),
  dryRun: z.boolean().default(false),
  /** The `version` that a dry run has returned. The request fails if that has changed. */
  version: z.number().int().optional(),
});

export type RevisionView = z.infer<typeof revisionViewSchema>;

export const routes = {
  scaleService: {
    method: "POST",
    path: "/v1/services/:namespace/:name/scale",
    summary: "Set the replica count of a service",
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({
      replicas: z.number().int().min(0).max(10_000),
      version: expectedVersionSchema,
    }),
    response: reviewedSchema,
  },
  steerService: {
    method: "POST",
    path: "/v1/services/:namespace/:name/actions",
    summary: "Restart, stop or start a service",
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({
      action: z.enum(["restart", "stop", "start"]),
      version: expectedVersionSchema,
    }),
    response: appliedSchema,
  },
  steerRollout: {
    method: "POST",
    path: "/v1/services/:namespace/:name/rollout",
    summary: "Pause or resume a rollout",
    params: serviceParams,
    body: z.strictObject({ action: z.enum(["pause", "resume"]), version: expectedVersionSchema }),
    response: committedSchema,
  },
  serviceHistory: {
    method: "GET",
    path: "/v1/services/:namespace/:name/history",
    summary: "List the revisions of a service",
    params: serviceParams,
    query: z.object({
      /** `masked` shows values like `true`, but hides likely secrets, as the view of a service does. */
      values: z.enum(["true", "false", "masked"]).default("false"),
    }),
    response: z.array(revisionViewSchema),
  },
  rollBackService: {
    method: "POST",
    path: "/v1/services/:namespace/:name/rollback",
    summary: "Roll a service back to an earlier revision",
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({
      revision: z.number().int().positive().optional(),
      /** Starts a database's earlier image even on files that a later one has used. */
      force: z.literal(true).optional(),
      /** Confirms the `cautions` of the rollback. One that has any is refused otherwise. */
      isConfirmed: z.literal(true).optional(),
      version: expectedVersionSchema,
    }),
    response: reviewedSchema,
  },
  promoteService: {
    method: "POST",
    path: "/v1/services/:namespace/:name/promotion",
    summary: "Deploy a service to another namespace with the same image digest",
    params: serviceParams,
    body: promotionSchema,
    response: promotedSchema.extend(promotedImageSchema.shape),
  },
} as const satisfies RouteContracts;
