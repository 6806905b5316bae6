// API contract for the releases of a project.

import { z } from "zod";
import {
  releaseCauses,
  releaseExceptions,
  releaseOutcomes,
} from "../../../model/reasons/release-codes.ts";
import { namespaceName } from "../common/names.ts";
import { actorViewSchema } from "../observability/events.ts";
import type { RouteContracts } from "../route-contract.ts";

const memberViewSchema = z.object({
  name: z.string(),
  revision: z.number(),
  /** Absent if the service is new, and equal to `revision` if its containers stay. */
  previous: z.number().optional(),
  /** Empty if its template is no longer retained. */
  image: z.string(),
  isDone: z.boolean(),
  /** The release has stopped it, because the side to which it went back lacks this service. */
  isStopped: z.literal(true).optional(),
  /** Why it is not on the same side as the others. */
  exception: z.enum(releaseExceptions).optional(),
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
  /** The services that it changed. */
  services: z.array(memberViewSchema),
  /** Up to 20 of the services that it removed. */
  removed: z.array(z.string()),
});

export type ReleaseView = z.infer<typeof releaseViewSchema>;

export const routes = {
  listReleases: {
    method: "GET",
    path: "/v1/namespaces/:namespace/releases",
    summary: "List the releases of a project, newest first",
    params: z.object({ namespace: namespaceName }),
    response: z.array(releaseViewSchema),
  },
} as const satisfies RouteContracts;
