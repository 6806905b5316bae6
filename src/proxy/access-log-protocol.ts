/**
 * Messages for reading access logs, from a proxy and between daemons. Each worker thread has one
 * buffer for each service, and numbers its entries from 0. A reader keeps its own position, so a
 * proxy holds nothing for it and never waits for it.
 */

import { z } from "zod";
import { fieldSchemas } from "./table/table-schema.ts";

const { service, text } = fieldSchemas;
const position = z.int().nonnegative();

export const accessSelectionSchema = z.object({
  services: z.array(service).readonly(),
  tail: position.optional(),
  sinceMs: z.number().optional(),
});

/** Entries of one buffer, excluding `end`. The first ones may have been dropped. */
export const accessRangeSchema = z.object({
  buffer: text,
  service,
  start: position,
  end: position,
});

/** The beginning of a range: the number of dropped entries, then some that follow them. */
export const accessPageSchema = z.object({
  dropped: position,
  lines: z.array(z.object({ timeMs: z.number(), json: z.string() })),
});

export type AccessSelection = z.infer<typeof accessSelectionSchema>;
export type AccessRange = z.infer<typeof accessRangeSchema>;
export type AccessPage = z.infer<typeof accessPageSchema>;
