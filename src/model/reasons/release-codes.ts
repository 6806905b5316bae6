// The codes in the record of a release. They are stored, and served by the API.

/**
 * - `failed`: a service has failed, and nothing could go back. It still succeeds if that recovers.
 * - `superseded`: another change took over its services before it ended.
 */
export const releaseOutcomes = [
  "active",
  "succeeded",
  "failed",
  "rolled_back",
  "superseded",
] as const;

/** `earlier` stands for what ran before the namespace's first record, so that a rollback can name it. */
export const releaseCauses = [
  "deploy",
  "secret",
  "rollback",
  "promotion",
  "image_update",
  "earlier",
] as const;

/**
 * Why a service is not on the same side as the others.
 * - `database`: it has run a new image on its data.
 * - `failure_action`: its own setting forbids an automatic rollback.
 * - `store`: another member of its store stays on a version that may not work, so it must not stop.
 * - `changed`: a user has rolled it back by itself.
 * - `taken`: another service has a port, a route or the storage that it had.
 */
export const releaseExceptions = [
  "database",
  "failure_action",
  "store",
  "changed",
  "taken",
] as const;
export type ReleaseException = (typeof releaseExceptions)[number];
