/** Who did what, when and from where: made of the log's entries, and kept like events. */
export { auditLimits } from "./limits.ts";
export { fitted, recordOfNote, recordsOf } from "./records.ts";
export { type AuditSelection, isSelectedRecord } from "./selection.ts";
export { narrowed, type Stretch } from "./stretches.ts";
