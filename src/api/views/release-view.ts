import { formatIsoTime } from "../../lib/format-time.ts";
import { serviceKey } from "../../lib/index.ts";
import type { FieldChange } from "../../model/reasons/field-change.ts";
import { compareSpecs } from "../../model/spec/index.ts";
import { describeUndo } from "../../model/state/databases/format-restore.ts";
import type { ClusterState, Service } from "../../model/state/index.ts";
import { planRestorable } from "../../model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../model/state/releases/release.ts";
import type {
  FormerMember,
  Release,
  ReleaseMember,
} from "../../model/state/releases/release-record.ts";
import { wasRolledBack } from "../../model/state/releases/undone-revisions.ts";
import { describeNewerData } from "../../model/state/restore-points/describe.ts";
import { findDataSources, findOldSide } from "../../model/state/restore-points/find-sources.ts";
import { hasRunOnData } from "../../model/state/restore-points/progress.ts";
import type { ReleaseView } from "../contract/workloads/releases.ts";
import { toActorView } from "./actor-view.ts";
import { findMemberSpecs } from "./history-view.ts";
import { splitMembers } from "./release-members.ts";

/** Bounds the comparisons for a release of many services. */
const maxComparedMembers = 100;

export function releaseViews(state: ClusterState, namespace: string): ReleaseView[] {
  const restorable = planRestorable(state, namespace);
  return releasesOf(state, namespace)
    .map((release) => ({
      ...releaseView(state, namespace, release),
      isRestorable: restorable.some(({ target }) => target === release.number),
      ...describeData(state, namespace, release),
      ...(restorable.some(({ target, command }) => target === release.number && !command) && {
        isCurrent: true as const,
      }),
    }))
    .reverse();
}

function describeData(state: ClusterState, namespace: string, release: Release) {
  const { number, outcome, data } = release;
  const unsaved = data?.unsaved?.map(({ volume }) => volume);
  if (outcome === "succeeded") {
    const { releases, gap } = findDataSources(state, namespace, number);
    return { unsaved, hasData: releases.length === 0 ? undefined : gap === undefined };
  }
  if (outcome !== "rolled_back" && outcome !== "failed") return { unsaved };
  if (data?.returnedBy !== undefined) return { unsaved, isDataReturned: true as const };
  const target = hasRunOnData(release) ? findOldSide(state, namespace, number) : undefined;
  return { unsaved, dataRemedy: target && describeNewerData(state, namespace, target.number) };
}

function releaseView(state: ClusterState, namespace: string, release: Release) {
  const { number, index, atMs, endedAtMs, cause, source, promotedFrom, by, commit } = release;
  const { outcome, failedService } = release;
  const { changed, former, orphans, removed } = splitMembers(release);
  const services = changed.map((member, position) =>
    memberView(state, namespace, member, position < maxComparedMembers),
  );
  return {
    number,
    index,
    createdAt: formatIsoTime(atMs),
    endedAt: endedAtMs === undefined ? undefined : formatIsoTime(endedAtMs),
    cause,
    source,
    promotedFrom,
    by: by && withoutAddress(toActorView(by)),
    commit,
    outcome,
    failedService,
    services: [
      ...services,
      ...former.map(formerMemberView),
      // An orphan that could not return is all that the reader has to act on.
      ...orphans.flatMap((each) =>
        each.exception ? memberView(state, namespace, each, false) : [],
      ),
    ],
    removed,
  };
}

type MemberView = ReleaseView["services"][number];

function memberView(
  state: ClusterState,
  namespace: string,
  member: ReleaseMember,
  isCompared: boolean,
): MemberView {
  const { name, revision, previous, isDone, isStopped, exception } = member;
  const service = state.services.get(serviceKey(namespace, name));
  const stays = exception === "database" && service?.revision === revision;
  const isUndone = service && previous !== revision && wasRolledBack(service, revision);
  return {
    name,
    revision,
    previous,
    image: service?.templates.get(revision)?.image ?? "",
    fields: service && isCompared ? compareMember(service, member) : undefined,
    isDone: isDone === true,
    wasRolledBack: isUndone || undefined,
    isStopped,
    exception,
    remedy: stays ? describeUndo(state, service) : undefined,
  };
}

/** Its revision numbers went with the service. */
function formerMemberView({ name, isNew, previous, spec }: FormerMember): MemberView {
  return {
    name,
    revision: 0,
    previous: isNew ? undefined : 0,
    image: spec?.template.image ?? "",
    fields: previous && spec && compareSpecs(previous, spec),
    isDone: true,
  };
}

const fieldsByMember = new WeakMap<ReleaseMember, FieldChange[] | undefined>();

function compareMember(service: Service, member: ReleaseMember) {
  return fieldsByMember.getOrInsertComputed(member, () => {
    const specs = findMemberSpecs(service, member);
    return specs && compareSpecs(specs.before, specs.after);
  });
}

/** Viewers read releases, and only the audit log shows where a request came from. */
function withoutAddress({ from: _from, ...actor }: ReturnType<typeof toActorView>) {
  return actor;
}
