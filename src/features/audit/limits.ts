import { defaultJournalLimits, type JournalLimits } from "../events/index.ts";

/** Retention of the audit log: one year, up to 64 MiB. */
export const auditLimits: JournalLimits = {
  ...defaultJournalLimits,
  fileBytes: 2 ** 19,
  maxFiles: 128,
  maxEvents: Number.POSITIVE_INFINITY,
  retentionMs: 366 * 86_400_000,
  // The audit log has no live subscribers.
  recentEvents: 1,
};
