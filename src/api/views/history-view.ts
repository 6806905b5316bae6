import { formatIsoTime } from "../../lib/format-time.ts";
import { formatFieldChange } from "../../model/reasons/field-change.ts";
import { compareSpecs, type SpecDiffOptions } from "../../model/spec/index.ts";
import type { RevisionRecord, Service } from "../../model/state/index.ts";
import type { RevisionView } from "../contract/workloads/rollouts.ts";

/** Builds the revision history of a service, newest first. */
export function historyView(
  { revision, revisions, templates, spec }: Service,
  options: SpecDiffOptions = {},
): RevisionView[] {
  const records = revisions ?? [...templates.keys()].map((each) => ({ revision: each, index: 0 }));
  // A restored template is stored under its newer revision number.
  const known = new Map(templates);
  for (const { revision: newer, source } of revisions?.toReversed() ?? []) {
    const template = known.get(newer);
    if (source !== undefined && template !== undefined) known.set(source, template);
  }
  return records.toReversed().map((record) => {
    const template = known.get(record.revision);
    const before = known.get(record.revision - 1);
    const isKept = templates.has(record.revision);
    const isCurrent = record.revision === revision;
    const back = template && compareSpecs(spec, { ...spec, template }, options);
    const fields =
      template && before
        ? compareSpecs({ ...spec, template: before }, { ...spec, template }, options)
        : [];
    return {
      revision: record.revision,
      createdAt: "atMs" in record && record.atMs !== undefined ? formatIsoTime(record.atMs) : null,
      index: record.index,
      by: "cause" in record ? record.cause : "submitted",
      ...("source" in record && { source: record.source }),
      ...("commit" in record && { commit: record.commit }),
      image: template?.image ?? "",
      changes: fields.map(formatFieldChange),
      fields,
      ...(isKept && back?.length
        ? { changesBack: back.map(formatFieldChange), fieldsBack: back }
        : {}),
      status: isCurrent ? "current" : isKept ? "kept" : "forgotten",
      hasFailed: "hasFailed" in record,
      failedService:
        "hasFailed" in record ? findOtherFailure(revisions, record.revision) : undefined,
      ...("skipsRun" in record && { skipsRun: true }),
      ...("hasNotRun" in record && { hasNotRun: true }),
    };
  });
}

/** The other service of its release for whose failure a revision was abandoned. */
function findOtherFailure(records: readonly RevisionRecord[] | undefined, revision: number) {
  const rollback = records?.find((each) => each.revision > revision && !each.hasFailed);
  return rollback?.failedService;
}
