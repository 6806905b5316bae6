// API contract for streaming container logs.

import { z } from "zod";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";
import { maxMatchLength } from "./log-match.ts";

export const logEntrySchema = z.object({
  time: z.string(),
  namespace: z.string(),
  task: z.string(),
  /** The task's revision. Set with `since`, `removedSince` or `previous`. */
  revision: z.number().int().optional(),
  /** Whether the task has been replaced or removed, or is stopping for that. Set with `revision`. */
  isRetired: z.boolean().optional(),
  /** The run number, for a job. */
  run: z.number().int().optional(),
  node: z.string(),
  /** `missing`: the task's output is unavailable, because its node does not respond. */
  stream: z.enum(["stdout", "stderr", "missing"]),
  text: z.string(),
  /**
   * For `missing`. `unreadable`: the node responds but cannot read the log, and `text` says why.
   * `unlisted`: the node may have logs of removed containers. Namespace and task are empty.
   */
  reason: z.string().optional(),
});

export type LogEntry = z.infer<typeof logEntrySchema>;

export const logQuerySchema = z.object({
  namespace: namespaceName.optional(),
  /** A comma-separated list of `shop/web` or `shop/web/2`. */
  object: z.string().max(10_000).default(""),
  since: z.iso.datetime({ offset: true }).optional(),
  /** Omits newer lines, and disables `follow`. */
  until: z.iso.datetime({ offset: true }).optional(),
  /** Keeps only lines that contain this literal text, ignoring case. */
  match: z.string().max(maxMatchLength).optional(),
  follow: z.enum(["true", "false"]).default("false"),
  /** Number of lines per task, counted from the end after `match` and `until` apply. */
  tail: z.coerce.number().int().min(0).max(100_000).optional(),
  /** A container of a pod. Default: the main container. */
  container: z.string().max(63).optional(),
  /** Reads the container from before the last restart or replacement. Disables `follow`. */
  previous: z.enum(["true", "false"]).optional(),
});

export const routes = {
  logs: {
    method: "GET",
    path: "/v1/logs",
    summary: "Stream the logs of the named tasks, of a namespace or of the cluster",
    query: logQuerySchema.extend({
      /** Includes the saved logs of containers that were removed since then. Default: `since`. */
      removedSince: z.iso.datetime({ offset: true }).optional(),
    }),
    response: logEntrySchema,
    stream: true,
  },
} as const satisfies RouteContracts;
