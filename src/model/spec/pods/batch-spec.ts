import { z } from "zod";

const natural = z.int().nonnegative();
const optionalTrue = z.literal(true).optional();

/**
 * The policy of a sandboxed `replicated-job`. It replaces `mode.retries`. Without a schedule the job
 * has one run, whatever is edited later, and keeps its finished tasks until it is removed.
 */
export const batchSpec = z.strictObject({
  /** A run fails when more of its pods fail, or its active pods restart this often. Absent: never. */
  backoffLimit: natural.optional(),
  /** A run fails this long after it started or was resumed. */
  deadlineMs: natural.optional(),
  /** A run is deleted this long after its end. Without a schedule, so is the service. */
  ttlMs: natural.optional(),
  /** Pods have their slot minus 1 in their name and in a label. */
  isIndexed: optionalTrue,
  /** `parallelism` pods run until one succeeds and the others have exited. Ignores `completions`. */
  isWorkQueue: optionalTrue,
  /** Active pods are stopped, which counts as no failure, and none start. */
  isSuspended: optionalTrue,
  /** With a schedule: how many finished runs are kept, with their tasks. */
  history: z.strictObject({ succeeded: natural, failed: natural }).optional(),
  /** With a schedule: a run that would start later than this after its due time is left out. */
  startingDeadlineMs: natural.optional(),
});

export type BatchSpec = z.infer<typeof batchSpec>;
