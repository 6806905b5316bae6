// Applies the scheduler's decisions about releases: which members are done, and which go back.

import { type ServiceKey, serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { editMap, type MapDraft, withEntry } from "../../../lib/persistent-map.ts";
import { isJobMode, runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ClusterState, RevisionRecord, Service } from "../cluster-state.ts";
import { addRevision, markOutgoingRevision, setRevisionFailed } from "../fsm/apply-rollback.ts";
import { findRevertTarget } from "./database-revision.ts";
import {
  completeIfDone,
  findMembership,
  isAtRelease,
  isOpen,
  releasesOf,
  withHalt,
} from "./release.ts";
import type { ReleaseFailure, ReleaseProgress } from "./release-commands.ts";
import type { Release, ReleaseMember } from "./release-record.ts";

/** Returns undefined if a release has been superseded since the scheduler saw it fail. */
export function applyReleaseProgress(
  before: ClusterState,
  { done, failures, atMs }: ReleaseProgress,
): ClusterState | undefined {
  let state = before;
  for (const failure of failures) {
    const release = findMembership(state, failure.service)?.release;
    if (release?.number !== failure.release || release.outcome === "rolled_back") return undefined;
    state = failRelease(state, release, failure, atMs);
  }
  const current = state;
  for (const [release, keys] of Map.groupBy(done, (key) => findMembership(current, key)?.release)) {
    if (release !== undefined && isOpen(release)) state = markDone(state, release, keys, atMs);
  }
  return state;
}

function markDone(
  state: ClusterState,
  release: Release,
  keys: readonly ServiceKey[],
  atMs: number,
): ClusterState {
  const services = new Map(keys.map((key) => [splitServiceKey(key).name, state.services.get(key)]));
  const members = release.members.map((member): ReleaseMember => {
    const service = services.get(member.name);
    // A report that was meant for a superseded release must not clear an exception.
    if (service === undefined || member.isDone) return member;
    const { exception: _recovered, precedes: _over, ...rest } = member;
    return {
      ...rest,
      isDone: true,
      ...(!isAtRelease(service, member) && { exception: "changed" }),
    };
  });
  return replaceRelease(state, keys, completeIfDone({ ...release, members }, atMs));
}

function replaceRelease(state: ClusterState, [key]: readonly ServiceKey[], release: Release) {
  if (key === undefined) return state;
  const { namespace } = splitServiceKey(key);
  const history = releasesOf(state, namespace).map((each) =>
    each.number === release.number ? release : each,
  );
  return { ...state, releases: withEntry(state.releases ?? new Map(), namespace, history) };
}

function failRelease(
  state: ClusterState,
  release: Release,
  failure: ReleaseFailure,
  atMs: number,
): ClusterState {
  const { namespace, name: failedService } = splitServiceKey(failure.service);
  const reverted = new Set(failure.revert);
  const exceptions = new Map(failure.exceptions.map(({ name, reason }) => [name, reason]));
  const services = editMap(state.services);
  const members = release.members.map((member): ReleaseMember => {
    const key = serviceKey(namespace, member.name);
    const exception = exceptions.get(member.name);
    if (!reverted.has(member.name)) return { ...member, ...(exception && { exception }) };
    return { ...member, ...revert(state, services, { key, member, failedService, atMs }) };
  });
  const outcome = reverted.size > 0 ? "rolled_back" : "failed";
  return replaceRelease({ ...state, services: services.finish() }, [failure.service], {
    ...release,
    members,
    outcome,
    failedService,
    endedAtMs: atMs,
  });
}

type Reversal = {
  readonly key: ServiceKey;
  readonly member: ReleaseMember;
  readonly failedService: string;
  readonly atMs: number;
};

/** Gives a member its previous template as a new revision. Returns how it differs from that. */
function revert(
  state: ClusterState,
  services: MapDraft<ServiceKey, Service>,
  { key, member, failedService, atMs }: Reversal,
): Pick<ReleaseMember, "isStopped" | "exception"> {
  const service = services.get(key);
  if (service === undefined) return {};
  const previous = member.previous && findRevertTarget(service, member.revision, member.previous);
  const { index } = state;
  const { spec } = service;
  const template = previous === undefined ? undefined : service.templates.get(previous);
  if (template === undefined && !runsOncePerRevision(spec)) {
    const stopped = withHalt(spec, true);
    services.set(key, { ...service, spec: stopped, version: index, updatedAtMs: atMs });
    return { isStopped: true };
  }
  const isCause = member.name === failedService;
  const marked = isCause ? setRevisionFailed(service, true) : markOutgoingRevision(state, service);
  const abandoned = isJobMode(spec.mode) ? marked : markFailedSince(marked, previous ?? 0);
  const record: Omit<RevisionRecord, "revision"> = {
    index,
    atMs,
    cause: "failed",
    ...(template && previous && { source: previous }),
    ...(!isCause && { failedService }),
    ...(runsOncePerRevision(spec) && { skipsRun: true }),
  };
  const next = addRevision(abandoned, template ?? spec.template, record);
  services.set(key, { ...next, rollout: "rolled_back" });
  return previous === member.previous ? {} : { exception: "database" };
}

/** Keeps a rollback of one service from returning to a release that failed. */
function markFailedSince(service: Service, previous: number): Service {
  const revisions = (service.revisions ?? []).map(
    (record): RevisionRecord =>
      record.revision > previous && !record.hasNotRun ? { ...record, hasFailed: true } : record,
  );
  return { ...service, revisions };
}
