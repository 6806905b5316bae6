/**
 * The audit log: who did what, when and from where. Derived from Raft entries and stored like
 * events.
 */
export { auditLimits } from "./limits.ts";
export { fitted, recordOfNote, recordsOf } from "./records.ts";
export { type AuditSelection, isSelectedRecord } from "./selection.ts";
export { narrowed, type Stretch } from "./stretches.ts";
