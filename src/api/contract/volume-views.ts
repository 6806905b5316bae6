import { z } from "zod";

const texts = z.record(z.string(), z.string());

/** A volume as one machine has it. */
export const volumeViewSchema = z.object({
  name: z.string(),
  node: z.string(),
  /**
   * `used` by a service or container; `kept` for a replica that was scaled away; `left` behind, as
   * its services have it elsewhere; `unused`; `incomplete`, while or since a copy or an import is not over.
   */
  status: z.string(),
  /** Of an `unused` one: a service that came back would take the copy of another machine. */
  wasLeft: z.literal(true).optional(),
  /** Where its files lie: `engine`, `server`, `directory`, `memory`, `device`, `plugin`. */
  kind: z.string(),
  driver: z.string(),
  /** Without passwords. */
  options: texts,
  labels: texts,
  /** This cluster has made it. */
  isOwn: z.boolean(),
  services: z.array(z.string()),
  /** Those that mount it and are no tasks of the node. */
  containers: z.array(z.object({ name: z.string(), isRunning: z.boolean() })),
  /** Null unless it was asked for, and the engine tells. */
  sizeBytes: z.number().nullable(),
});

export const volumeListSchema = z.object({
  volumes: z.array(volumeViewSchema),
  /** Machines whose volumes are missing from the list. */
  unanswered: z.array(z.object({ node: z.string(), message: z.string() })),
});

/** How far a copy, an export or an import is. Without a last one that is `done`, it has failed. */
export const volumeStepSchema = z.object({
  /** `stopping`, `copying`, `checking`, `done`. */
  step: z.string(),
  volume: z.string(),
  node: z.string(),
  bytes: z.number().optional(),
  /** About. */
  totalBytes: z.number().optional(),
  /** Whose tasks are stopped; at the end of an export, whose tasks ran meanwhile. */
  services: z.array(z.string()).optional(),
  /** Of an export: the next part of the tar archive, base64. */
  data: z.string().optional(),
});

export type VolumeView = z.infer<typeof volumeViewSchema>;
export type VolumeList = z.infer<typeof volumeListSchema>;
export type VolumeStep = z.infer<typeof volumeStepSchema>;
