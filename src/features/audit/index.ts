/**
 * The audit log: who did what, when and from where. Derived from Raft entries and stored like
 * events.
 */

export { type IndexRange, intersectRanges } from "./index-range.ts";
export { auditLimits } from "./limits.ts";
export { deriveAuditEvents, noteToAuditEvent, truncateAuditRecord } from "./records.ts";
export { type AuditSelection, isSelectedRecord } from "./selection.ts";
