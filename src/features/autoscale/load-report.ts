// The load metrics that each node reports to the autoscaler on the leader.

import { z } from "zod";

const amount = z.number().min(0).max(1e9);

const serviceLoadReportSchema = z.object({
  /** Measured at this node's proxy, wherever the replicas run. */
  concurrency: amount,
  /** CPU usage of the replicas that serve on this node. */
  cpuMillis: amount,
  /** The working set of those replicas, and their number. Only if the service scales by memory. */
  memory: z.object({ bytes: z.number().min(0), replicas: amount }).optional(),
  isUsed: z.boolean(),
  /** Why the node could not measure the load, as the last clause of a sentence. */
  missing: z.string().max(300).optional(),
});

/** Averages by service since the node was last polled. Services without any load are omitted. */
export const nodeLoadReportSchema = z.record(z.string(), serviceLoadReportSchema);

export type ServiceLoadReport = z.infer<typeof serviceLoadReportSchema>;
export type NodeLoadReport = z.infer<typeof nodeLoadReportSchema>;
