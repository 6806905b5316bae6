import { z } from "zod";
import {
  maxAutoscaleReplicas,
  maxCpuPercent,
  maxHoldMs,
  maxWindowMs,
  minAutoscaleMs,
} from "./limits.ts";

const time = z.int().min(minAutoscaleMs);

/**
 * Schema of `x-autoscale`. The resulting replica count is not part of the spec: see
 * `desiredReplicas`.
 */
export const autoscaleSpec = z
  .strictObject({
    min: z.int().nonnegative(),
    max: z.int().min(1).max(maxAutoscaleReplicas),
    /** Target CPU usage, relative to a replica's reservation, else its limit, else one CPU. */
    cpuPercent: z.int().min(1).max(maxCpuPercent).optional(),
    /** Target CPU usage per replica. It overrides `cpuPercent`, which is rounded and bounded. */
    cpuMillis: z.int().positive().optional(),
    /** Target working set, relative to a replica's reservation. Compose has no key for it. */
    memoryPercent: z.int().min(1).max(maxCpuPercent).optional(),
    /** Target working set per replica, in place of `memoryPercent`. */
    memoryBytes: z.int().positive().optional(),
    /** Target number of concurrent requests and connections per replica. */
    concurrency: z.int().positive().optional(),
    /** The window over which load is averaged. */
    windowMs: time.max(maxWindowMs),
    /** How long replicas must be surplus before they are removed. */
    cooldownMs: time.max(maxWindowMs),
    /** With `min` 0: the idle time after which the service scales to zero. */
    idleMs: time,
    /** With `min` 0: how long a request may wait for the first replica to start. */
    holdMs: time.max(maxHoldMs),
  })
  .refine(({ min, max }) => min <= max, "`min` must not exceed `max`; lower `min` or raise `max`")
  .refine(
    ({ windowMs, cooldownMs }) => windowMs <= cooldownMs,
    "`windowMs` must not exceed `cooldownMs`; shorten the window or lengthen the cooldown",
  );

export type AutoscaleSpec = z.infer<typeof autoscaleSpec>;
