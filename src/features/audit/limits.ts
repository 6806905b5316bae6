import { defaultJournalLimits, type JournalLimits } from "../events/index.ts";

/** A year, in 64 MiB at the most. */
export const auditLimits: JournalLimits = {
  ...defaultJournalLimits,
  fileBytes: 2 ** 19,
  maxFiles: 128,
  maxEvents: Number.POSITIVE_INFINITY,
  keepMs: 366 * 86_400_000,
  // Nobody follows it.
  recentEvents: 1,
};
