// Records API actions that bypass the Raft log in the audit log.

import type { AuditRecord } from "../../model/state/index.ts";
import type { AuditAction } from "./audit-actions.ts";
import { type AnyHandler, type CallerContext, mapResponses } from "./handler.ts";

export type RecordAudit = (record: AuditRecord, caller: Omit<CallerContext, "signal">) => void;

export const auditedCluster = { kind: "cluster", name: "cluster" } as const;

/** Builds an audit entry, omitting details that are false. */
export function auditEntry(
  action: AuditAction,
  object: AuditRecord["object"],
  ...details: (string | false)[]
): AuditRecord {
  return { action, object, details: details.filter((line) => line !== false) };
}

/** Wraps a handler so that it records the entry that its `audit` function returns. */
export function withAuditLog(handler: AnyHandler, record: RecordAudit): AnyHandler {
  const { audit } = handler;
  if (typeof audit !== "function") return handler;
  return mapResponses(handler, (response, request, index) => {
    const entry = index === 0 && audit(request, response);
    if (entry !== false) record(entry, request);
    return response;
  });
}
