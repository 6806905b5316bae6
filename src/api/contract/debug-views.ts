import { z } from "zod";
import { logLevels } from "../../lib/index.ts";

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
