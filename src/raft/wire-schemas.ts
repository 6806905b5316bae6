// The fields that Raft's wire formats share.

import { z } from "zod";
import { parseConfiguration } from "./configuration.ts";
import { parseEntries } from "./entry-codec.ts";
import { maxLogNumber } from "./log-storage.ts";

export const natural = z.int().nonnegative();
/** An index or term that the log format can store. */
export const position = natural.max(maxLogNumber);
export const entryId = z.strictObject({ index: position, term: position });
export const entries = z.unknown().transform((list) => parseEntries(list));
export const snapshotMeta = entryId.extend({
  configuration: z.unknown().transform((parts) => parseConfiguration(parts)),
});
