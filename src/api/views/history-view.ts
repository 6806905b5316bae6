import { formatIsoTime } from "../../lib/format-time.ts";
import { type FieldChange, formatFieldChange } from "../../model/reasons/field-change.ts";
import {
  compareSpecs,
  type ServiceSpec,
  type SpecDiffOptions,
  type TaskTemplate,
} from "../../model/spec/index.ts";
import { findRevisionSpec } from "../../model/state/fsm/apply-rollback.ts";
import {
  type ClusterState,
  type RevisionRecord,
  type Service,
  sameValue,
} from "../../model/state/index.ts";
import {
  findRecordedSettings,
  oldSettingsOf,
} from "../../model/state/releases/recorded-settings.ts";
import { findMembers, releasesOf } from "../../model/state/releases/release.ts";
import type { ReleaseMember } from "../../model/state/releases/release-record.ts";
import { wasRolledBack } from "../../model/state/releases/undone-revisions.ts";
import type { RevisionView } from "../contract/workloads/rollouts.ts";
import { withSecretsHidden } from "./hide-secrets.ts";

type Options = SpecDiffOptions & { readonly hidesSecrets?: boolean };

/** Builds the revision history of a service, newest first. */
export function historyView(
  state: ClusterState,
  service: Service,
  options: Options = {},
): RevisionView[] {
  const { revision, revisions, templates, spec } = service;
  const records = revisions ?? [...templates.keys()].map((each) => ({ revision: each, index: 0 }));
  const known = listKnownTemplates(service);
  const members = releasesOf(state, spec.namespace).flatMap((each) => findMembers(each, spec.name));
  return records.toReversed().map((record) => {
    const template = known.get(record.revision);
    const before = known.get(record.revision - 1);
    const isKept = templates.has(record.revision);
    const isCurrent = record.revision === revision;
    // A rollback to the template that a service has is refused.
    const isOther = isKept && !sameValue(template, spec.template);
    const restored = isOther ? findRevisionSpec(state, service, record.revision) : undefined;
    const back = restored && compare(spec, restored, options);
    const member = members.findLast(
      (each) => each.revision === record.revision && each.previous === record.revision - 1,
    );
    const withTemplate = (revision: number, known: TaskTemplate) => ({
      ...(findRecordedSettings(state, service, revision) ?? spec),
      template: known,
    });
    const sides =
      template &&
      before &&
      ((member && findMemberSpecs(service, member)) ?? {
        before: withTemplate(record.revision - 1, before),
        after: withTemplate(record.revision, template),
      });
    const fields = sides ? compare(sides.before, sides.after, options) : [];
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
      ...(back?.length ? { changesBack: back.map(formatFieldChange), fieldsBack: back } : {}),
      status: isCurrent ? "current" : isKept ? "kept" : "forgotten",
      hasFailed: "hasFailed" in record,
      failedService:
        "hasFailed" in record ? findOtherFailure(revisions, record.revision) : undefined,
      ...("skipsRun" in record && { skipsRun: true }),
      ...("hasNotRun" in record && { hasNotRun: true }),
      ...(wasRolledBack(service, record.revision) && { wasRolledBack: true }),
    };
  });
}

/** What a release made of a service. A template that is no longer retained counts as unchanged. */
export function findMemberSpecs(service: Service, member: ReleaseMember) {
  const { previous, revision, settings = service.spec } = member;
  if (previous === undefined) return undefined;
  const known = listKnownTemplates(service);
  const [old, next] = [known.get(previous), known.get(revision)];
  const { template } = service.spec;
  return {
    before: { ...(oldSettingsOf(member) ?? settings), template: (next && old) ?? template },
    after: { ...settings, template: (old && next) ?? template },
  };
}

/** The templates by revision. A restored one is stored under its newer number, and listed under both. */
function listKnownTemplates({
  templates,
  revisions = [],
}: Service): ReadonlyMap<number, TaskTemplate> {
  const known = new Map(templates);
  for (const { revision: newer, source } of revisions.toReversed()) {
    const template = known.get(newer);
    if (source !== undefined && template !== undefined) known.set(source, template);
  }
  return known;
}

function compare(before: ServiceSpec, after: ServiceSpec, options: Options): FieldChange[] {
  const changes = compareSpecs(before, after, options);
  if (!options.hidesSecrets) return changes;
  const masked = compareSpecs(withSecretsHidden(before), withSecretsHidden(after), options);
  const byField = new Map(masked.map((change) => [change.field, change]));
  // Two passwords look equal once they are masked, so their change is listed without values.
  return changes.map(({ field, kind }) => byField.get(field) ?? { field, kind });
}

/** The other service of its release for whose failure a revision was abandoned. */
function findOtherFailure(records: readonly RevisionRecord[] | undefined, revision: number) {
  const rollback = records?.find((each) => each.revision > revision && !each.hasFailed);
  return rollback?.failedService;
}
