// Schemas of the records for disruption budgets, scaling rules and priority classes.

import { z } from "zod";
import { autoscaleSpec } from "../../spec/autoscale-spec.ts";
import { labelSelectorSchema } from "../../spec/pods/label-selector.ts";
import { podCountSpec } from "../../spec/pods/pod-update-spec.ts";

export const schedulingRecordSchemas = [
  /** Limits the evictions among the selected pods of its namespace. */
  z.object({
    type: z.literal("budget"),
    /** Without one, no pod is selected. */
    selector: labelSelectorSchema.optional(),
    minAvailable: podCountSpec.optional(),
    maxUnavailable: podCountSpec.optional(),
    /** A pod that is not ready may be evicted even while too few are. */
    alwaysEvictsUnready: z.boolean(),
  }),
  /** Autoscales the service of a workload in its namespace. */
  z.object({
    type: z.literal("scaling"),
    target: z.object({ kind: z.string(), name: z.string() }),
    autoscale: autoscaleSpec,
    /** The target usage per pod, in place of `autoscale.cpuPercent`. */
    cpuMillis: z.int().positive().optional(),
  }),
  z.object({
    type: z.literal("priority"),
    value: z.int(),
    preempts: z.boolean(),
    /** Applies to pods that name no class. */
    isDefault: z.boolean(),
  }),
] as const;
