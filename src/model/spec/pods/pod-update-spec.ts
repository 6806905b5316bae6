// How the pods of a sandboxed service are replaced. Such a rollout never pauses or rolls back by
// itself: it waits until its pods are available, or until a new revision supersedes it.

import { z } from "zod";

const natural = z.int().nonnegative();

/** A number of pods, or a percentage of the desired number. */
export const podCountSpec = z.strictObject({
  value: natural,
  isPercent: z.literal(true).optional(),
});

export const podUpdateSpec = z.strictObject({
  /**
   * - `rolling`: within `maxSurge` and `maxUnavailable`. Pods with ordinals go highest first.
   * - `recreate`: all outdated pods exit before the first new one starts.
   * - `on-delete`: an outdated pod stays until something else stops it.
   */
  kind: z.enum(["rolling", "recreate", "on-delete"]),
  /** New pods that may run beside their predecessors. Defaults to 0. */
  maxSurge: podCountSpec.optional(),
  /** Defaults to 0, but is at least 1 without a surge. */
  maxUnavailable: podCountSpec.optional(),
  /** This many of the lowest ordinals are not updated, and restart with the completed revision. */
  partition: natural.optional(),
  /** Pods with ordinals start and stop one at a time, while all lower ones are available. */
  isOrdered: z.literal(true).optional(),
  /** No further pod is updated, and later revisions get no pods. */
  isPaused: z.literal(true).optional(),
  /** After this long without progress the rollout is marked as stalled. It continues to wait. */
  progressDeadlineMs: natural.optional(),
  /** How many earlier templates without pods are kept. */
  historyLimit: natural.optional(),
});

export type PodCount = z.infer<typeof podCountSpec>;
export type PodUpdateSpec = z.infer<typeof podUpdateSpec>;
