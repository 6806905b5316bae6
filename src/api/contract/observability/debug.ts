import { z } from "zod";
import { logLevels } from "../../../lib/index.ts";
import type { RouteContracts } from "../route-contract.ts";

/** API contract for debugging Skein itself: support bundles and log levels. */

const levelViewSchema = z.object({
  level: z.enum(logLevels),
  /** The level that the process was started with. */
  usual: z.enum(logLevels),
  /** When the level reverts to `usual`. Null if it does not. */
  until: z.string().nullable(),
});

export const logLevelsViewSchema = z.object({
  node: z.string(),
  daemon: levelViewSchema.nullable(),
  proxy: levelViewSchema.nullable(),
  /** Why `daemon` or `proxy` is null. */
  problem: z.string().nullable(),
});

export const bundleFileSchema = z.object({
  /** `status.json`, `machines/n1/daemon.log` */
  name: z.string().regex(/^\w[\w.-]*(?:\/\w[\w.-]*)*$/),
  text: z.string(),
  /** The file could not be collected, and `text` holds the reason. */
  isMissing: z.boolean(),
});

export type LogLevelsView = z.infer<typeof logLevelsViewSchema>;
export type BundleFile = z.infer<typeof bundleFileSchema>;

/** Comma-separated node names. Default: all nodes. */
const nodesQuery = z.object({ nodes: z.string().max(10_000).default("") });

export const levelChangeSchema = z.strictObject({
  /** Null restores the level that each process was started with. */
  level: z.enum(logLevels).nullable(),
  /** Reverts the level after this long, at most a week. */
  forMs: z
    .number()
    .int()
    .min(1)
    .max(7 * 86_400_000)
    .optional(),
});

export const routes = {
  debugBundle: {
    method: "GET",
    path: "/v1/debug/bundle",
    summary: "Stream the files of a support bundle, with secrets redacted",
    response: bundleFileSchema,
    stream: true,
  },
  listLogLevels: {
    method: "GET",
    path: "/v1/debug/log-levels",
    summary: "List the log levels of daemons and proxies",
    query: nodesQuery,
    response: z.array(logLevelsViewSchema),
  },
  setLogLevel: {
    method: "POST",
    path: "/v1/debug/log-levels",
    summary: "Set the log level of daemons and proxies until they restart",
    query: nodesQuery,
    body: levelChangeSchema,
    response: z.array(logLevelsViewSchema),
  },
} as const satisfies RouteContracts;
