import { z } from "zod";
import { quotaSchema } from "./quota.ts";

export const namespaceViewSchema = z.object({
  namespace: z.string(),
  services: z.number(),
  tasks: z.number(),
  /** Reserved, as a quota counts it. */
  cpuMillis: z.number(),
  memoryBytes: z.number(),
  quota: quotaSchema,
});

/** A volume whose data stays when the services that used it are removed. */
const keptVolumeSchema = z.object({ volume: z.string(), nodes: z.array(z.string()) });

export const removedSchema = z.object({
  index: z.number(),
  removed: z.array(z.string()),
  volumes: z.array(keptVolumeSchema).default([]),
  /** Nodes on which volumes stay that nobody named. */
  unnamedVolumesOn: z.array(z.string()).default([]),
});

export type NamespaceView = z.infer<typeof namespaceViewSchema>;
export type KeptVolume = z.infer<typeof keptVolumeSchema>;
export type Removed = z.infer<typeof removedSchema>;
