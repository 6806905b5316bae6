import { z } from "zod";
import {
  leastAutoscaleMs,
  maxAutoscaled,
  maxCpuPercent,
  maxHoldMs,
  maxWindowMs,
} from "./limits.ts";

const time = z.int().min(leastAutoscaleMs);

/** `x-autoscale`. The number that follows from it is no part of a spec: see `replicasOf`. */
export const autoscaleSpec = z
  .strictObject({
    min: z.int().nonnegative(),
    max: z.int().min(1).max(maxAutoscaled),
    /** Of what a replica reserves, else of its limit, else of one CPU. */
    cpuPercent: z.int().min(1).max(maxCpuPercent).optional(),
    /** Requests and connections at a time, for each replica. */
    concurrency: z.int().positive().optional(),
    /** Load is a mean over so long. */
    windowMs: time.max(maxWindowMs),
    /** Replicas go when they have not been needed for so long. */
    cooldownMs: time.max(maxWindowMs),
    /** With `min` 0: the last one goes when nobody has come for so long, */
    idleMs: time,
    /** and who comes then waits for one at most so long. */
    holdMs: time.max(maxHoldMs),
  })
  .refine(({ min, max }) => min <= max, "`min` is above `max`")
  .refine(({ windowMs, cooldownMs }) => windowMs <= cooldownMs, "`windowMs` is above `cooldownMs`");

export type AutoscaleSpec = z.infer<typeof autoscaleSpec>;
