import { z } from "zod";
import { logLevels } from "../../lib/index.ts";

const nothing = z.object({});
/** Names of machines, with commas between; absent: all. */
const nodesQuery = z.object({ nodes: z.string().max(10_000).default("") });

export const levelChangeSchema = z.strictObject({
  /** Null: as each process was started. */
  level: z.enum(logLevels).nullable(),
  /** After so long the usual level is back; a week at most. */
  forMs: z
    .number()
    .int()
    .min(1)
    .max(7 * 86_400_000)
    .optional(),
});

/** The routes for finding faults in Skein itself, as parts of the one table. */
export const debugRoutes = {
  /** What a maintainer needs to know of a cluster, file by file, without any secret. */
  debugBundle: { params: nothing, query: nothing, body: undefined, stream: true },
  /** How much daemons and their proxies log. */
  listLogLevels: { params: nothing, query: nodesQuery, body: undefined },
  /** Has daemons and their proxies log more or less, each until it starts again. */
  setLogLevel: { params: nothing, query: nodesQuery, body: levelChangeSchema },
} as const;
