import { z } from "zod";

const amount = z.number().min(0).max(1e9);

const serviceFiguresSchema = z.object({
  /** At this node's proxy, wherever the replicas are. */
  concurrency: amount,
  /** Of the replicas that serve on this node. */
  cpuMillis: amount,
  isUsed: z.boolean(),
  /** What it could not measure, as the end of a sentence. */
  missing: z.string().max(300).optional(),
});

/** By service: means since the node was last asked. Of one that is left out it has seen nothing. */
export const nodeFiguresSchema = z.record(z.string(), serviceFiguresSchema);

export type ServiceFigures = z.infer<typeof serviceFiguresSchema>;
export type NodeFigures = z.infer<typeof nodeFiguresSchema>;
