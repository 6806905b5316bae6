// Builds the history of a service from its revisions and its audit records.

import type { ApiClient } from "../../api/client/client.ts";
import type { AuditRecordView, RevisionView } from "../../api/contract/index.ts";
import { describeActor } from "./actors.ts";

/** A revision, or a change that made none, such as scaling. */
type HistoryEntry = { readonly author: string | undefined } & (
  | { readonly revision: RevisionView; readonly record?: undefined }
  | { readonly revision?: undefined; readonly record: AuditRecordView }
);

const maxRecords = 100;

export async function loadAuditRecords(
  client: Pick<ApiClient, "call">,
  service: string,
  signal: AbortSignal,
): Promise<readonly AuditRecordView[]> {
  const query = { object: `service/${service}`, action: "", by: "", limit: maxRecords };
  return (await client.call("listAudit", { query, signal })).records;
}

/** Newest first, back to the oldest revision. Earlier records may be those of a removed namesake. */
export function listHistoryEntries(
  revisions: readonly RevisionView[],
  records: readonly AuditRecordView[],
): readonly HistoryEntry[] {
  const authorOf = (record?: AuditRecordView) =>
    record?.by ? describeActor(record.by) : undefined;
  const firstIndex = revisions.at(-1)?.index ?? 0;
  const others = records.filter(
    ({ index }) =>
      index !== null && index > firstIndex && !revisions.some((each) => each.index === index),
  );
  const entries: HistoryEntry[] = [
    ...revisions.map((revision) => ({
      revision,
      author: authorOf(records.find(({ index }) => index === revision.index)),
    })),
    ...others.map((record) => ({ record, author: authorOf(record) })),
  ];
  const indexOf = ({ revision, record }: HistoryEntry) => (revision ?? record).index ?? 0;
  return entries.sort((a, b) => indexOf(b) - indexOf(a));
}

const actionTitles: Readonly<Record<string, string>> = {
  up: "Settings changed",
  scale: "Scaled",
  stop: "Stopped",
  start: "Started",
  suspend: "Suspended",
  resume: "Resumed",
  "job-run": "Run requested",
  "job-cancel": "Run cancelled",
  "run-rm": "Run removed",
  "task-rm": "Task removed",
  "rollout-pause": "Rollout paused",
  "rollout-resume": "Rollout resumed",
};

export function describeAuditAction(action: string): string {
  return actionTitles[action] ?? action;
}
