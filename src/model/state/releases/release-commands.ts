// The parts of `put_services` and `update_tasks` that concern releases.

import { z } from "zod";
import { releaseExceptions } from "../../reasons/release-codes.ts";
import { serviceKeySchema } from "../fsm/id-schemas.ts";

/** What the state machine cannot know about the release that a `put_services` begins. */
export const releaseOriginSchema = z.object({
  commit: z.string().max(80).optional(),
  promotedFrom: z.string().max(128).optional(),
  /** The leader deploys the newer images of tags. */
  isImageUpdate: z.literal(true).optional(),
  /** Makes it a rollback to this release. */
  source: z.int().positive().optional(),
  /** For a rollback, the revision whose template each spec restores, by the service's name. */
  revisions: z.record(z.string(), z.int().positive()).optional(),
  /** The id of the restore that replaces data together with this release. */
  restore: z.string().max(32).optional(),
  /** For a rollback, the services that it leaves on the newer side. */
  databases: z.array(z.string()).optional(),
});

/** Whether a command is the rollback of a project. */
export function isProjectRollback(command: {
  readonly kind: string;
  readonly release?: ReleaseOrigin;
}): boolean {
  return command.kind === "put_services" && command.release?.source !== undefined;
}

const releaseFailureSchema = z.object({
  /** The member that has failed. */
  service: serviceKeySchema,
  release: z.int().positive(),
  /** The members that go back. If there are none, the release stays open. */
  revert: z.array(z.string()).readonly(),
  exceptions: z.array(z.object({ name: z.string(), reason: z.enum(releaseExceptions) })).readonly(),
});

/** A member is about to start, or has failed while its data could return. */
const dataProgressSchema = z.object({
  service: serviceKeySchema,
  event: z.enum(["due", "failed"]),
});

/** The scheduler's decisions about releases. */
export const releaseProgressSchema = z.object({
  done: z.array(serviceKeySchema).readonly(),
  failures: z.array(releaseFailureSchema).readonly(),
  data: z.array(dataProgressSchema).readonly().optional(),
  atMs: z.number(),
});

export type ReleaseOrigin = Readonly<z.infer<typeof releaseOriginSchema>>;
export type ReleaseFailure = Readonly<z.infer<typeof releaseFailureSchema>>;
export type ReleaseProgress = Readonly<z.infer<typeof releaseProgressSchema>>;
export type DataProgress = Readonly<z.infer<typeof dataProgressSchema>>;
