// API contract for the releases of a project.

import { z } from "zod";
import {
  releaseCauses,
  releaseExceptions,
  releaseOutcomes,
} from "../../../model/reasons/release-codes.ts";
import { fieldChangeSchema } from "../common/changes.ts";
import { namespaceName } from "../common/names.ts";
import { actorViewSchema } from "../observability/events.ts";
import type { RouteContracts } from "../route-contract.ts";
import { promotedSchema, promotionSchema, reviewedSchema } from "./rollouts.ts";

const memberViewSchema = z.object({
  name: z.string(),
  revision: z.number(),
  /** Absent if the service is new, and equal to `revision` if its containers stay. */
  previous: z.number().optional(),
  /** Empty if its template is no longer retained. */
  image: z.string(),
  /** What changed since `previous`. Only for the first 100 services, and without a template that is no longer retained. */
  fields: z.array(fieldChangeSchema).optional(),
  isDone: z.boolean(),
  /** A user has since gone back from the version that it got. */
  wasRolledBack: z.literal(true).optional(),
  /** The release has stopped it, because the side to which it went back lacks this service. */
  isStopped: z.literal(true).optional(),
  /** Why it is not on the same side as the others. */
  exception: z.enum(releaseExceptions).optional(),
  /** For a database that stays: how to return its image and data together, as a sentence. */
  remedy: z.string().optional(),
});

export const releaseViewSchema = z.object({
  number: z.number(),
  index: z.number(),
  createdAt: z.string(),
  endedAt: z.string().optional(),
  /** `earlier` stands for what ran before the first record. */
  cause: z.enum(releaseCauses),
  /** The release that a rollback restored. */
  source: z.number().optional(),
  promotedFrom: z.string().optional(),
  by: actorViewSchema.omit({ from: true }).optional(),
  commit: z.string().optional(),
  /** `failed`: nothing could go back, and it still succeeds if the failed service recovers. */
  outcome: z.enum(releaseOutcomes),
  failedService: z.string().optional(),
  /** The release succeeded, and the templates that a rollback to it needs are retained. */
  isRestorable: z.boolean(),
  /** The release is restorable, and a rollback to it would change nothing. */
  isCurrent: z.literal(true).optional(),
  /** For a restorable release on whose data a later version has run: whether that data can return. */
  hasData: z.boolean().optional(),
  /** The volumes of which it has taken no restore point. */
  unsaved: z.array(z.string()).optional(),
  /** It has failed, and its data has gone back too. */
  isDataReturned: z.literal(true).optional(),
  /** If it has failed and its version has run on the present data: the way back, as sentences. */
  dataRemedy: z.string().optional(),
  /** The services that it changed. */
  services: z.array(memberViewSchema),
  /** The services that it removes if it succeeds. */
  removed: z.array(z.string()),
  /** If it is the newest and went back: who has access again, as sentences. Not for viewers. */
  regainedAccess: z.array(z.string()).optional(),
});

const rolledBackSchema = reviewedSchema.extend({
  /** The release that is restored. Absent if `undone` is set. */
  target: z.number().optional(),
  /** The newest release, if the cluster has rolled it back already. Nothing is changed then. */
  undone: z.number().optional(),
  /** With `withData`: a later version has run on the data, so a restore has to do the rollback. */
  needsRestore: z.literal(true).optional(),
  /** The databases that stay on a newer image, each with the revision that the target had. */
  databases: z.array(z.object({ name: z.string(), revision: z.number().optional() })),
  /** The services that 0.6 has removed since, which do not come back. */
  removed: z.array(z.string()),
  /** Who regains access, and which data is left behind, as sentences. `notices` has them too. */
  cautions: z.array(z.string()).optional(),
});

const projectParams = z.object({ namespace: namespaceName });

export type ReleaseView = z.infer<typeof releaseViewSchema>;

export const routes = {
  listReleases: {
    method: "GET",
    path: "/v1/namespaces/:namespace/releases",
    summary: "List the releases of a project, newest first",
    params: projectParams,
    response: z.array(releaseViewSchema),
  },
  rollBackProject: {
    method: "POST",
    path: "/v1/namespaces/:namespace/rollback",
    summary: "Roll a project back to an earlier release",
    params: projectParams,
    body: z.strictObject({
      /** By default, the last release that succeeded before the newest one. */
      to: z.int().positive().optional(),
      dryRun: z.boolean().default(false),
      /** Changes nothing if there is data to return, for which `beginRestore` takes the `target`. */
      withData: z.literal(true).optional(),
      /** Confirms the `cautions` of the rollback. One that has any is refused otherwise. */
      isConfirmed: z.literal(true).optional(),
    }),
    response: rolledBackSchema,
  },
  promoteProject: {
    method: "POST",
    path: "/v1/namespaces/:namespace/promotion",
    summary: "Deploy the images of a project to another namespace, as one release",
    params: projectParams,
    body: promotionSchema.extend({
      /** Creates all services in an empty namespace, without ports, routes, schedules and backups. */
      isCopy: z.boolean().optional(),
    }),
    response: promotedSchema,
  },
} as const satisfies RouteContracts;
