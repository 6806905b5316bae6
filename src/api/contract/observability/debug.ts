import { z } from "zod";
import { logLevels } from "../../../lib/index.ts";
import type { RouteContracts } from "../route-contract.ts";

/** What is there for finding faults in Skein itself. */

const levelViewSchema = z.object({
  level: z.enum(logLevels),
  /** With which it was started. */
  usual: z.enum(logLevels),
  /** When that comes back; null: not by itself. */
  until: z.string().nullable(),
});

export const logLevelsViewSchema = z.object({
  node: z.string(),
  daemon: levelViewSchema.nullable(),
  proxy: levelViewSchema.nullable(),
  /** Why one of the two is null. */
  problem: z.string().nullable(),
});

export const bundleFileSchema = z.object({
  /** `status.json`, `machines/n1/daemon.log` */
  name: z.string().regex(/^\w[\w.-]*(?:\/\w[\w.-]*)*$/),
  text: z.string(),
  /** The text is why there is no such file. */
  isMissing: z.boolean(),
});

export type LogLevelsView = z.infer<typeof logLevelsViewSchema>;
export type BundleFile = z.infer<typeof bundleFileSchema>;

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
