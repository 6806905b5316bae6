// Applies the scheduler's decisions about releases: which members are done, and which go back.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { withEntry } from "../../../lib/persistent-map.ts";
import { certificateSecretsOf } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { applyDataProgress } from "../fsm/apply-restore-points.ts";
import { restoreVersion } from "../fsm/apply-stored-values.ts";
import { listProjectServices } from "./project-services.ts";
import { completeIfDone, findMembership, isAtRelease, isOpen, releasesOf } from "./release.ts";
import type { ReleaseFailure, ReleaseProgress } from "./release-commands.ts";
import type { Release, ReleaseMember } from "./release-record.ts";
import { listValuesToRestore } from "./replaced-values.ts";
import { revertRelease } from "./revert-release.ts";

/** Returns undefined if a release has been superseded since the scheduler saw it fail. */
export function applyReleaseProgress(
  before: ClusterState,
  { done, failures, data = [], atMs }: ReleaseProgress,
): ClusterState | undefined {
  let state = applyDataProgress(before, data);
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
  const marked = release.members.map((member): ReleaseMember => {
    const exception = exceptions.get(member.name);
    return { ...member, ...(exception && { exception }) };
  });
  const { services, members } = revertRelease(
    state,
    { ...release, members: marked },
    { namespace, reverted, failedService, atMs },
  );
  const outcome = reverted.size > 0 ? "rolled_back" : "failed";
  const reverting = { ...state, services };
  const next =
    reverted.size > 0
      ? restoreValues(reverting, { ...release, members }, namespace, atMs)
      : reverting;
  return replaceRelease(next, [failure.service], {
    ...release,
    members,
    outcome,
    failedService,
    endedAtMs: atMs,
  });
}

/** A member that stays keeps its routes, and so their certificates. A database gets its old routes. */
function restoreValues(state: ClusterState, release: Release, namespace: string, nowMs: number) {
  const certificates = release.members
    .filter(({ exception }) => exception === "failure_action" || exception === "store")
    .flatMap(({ settings }) => settings?.ingress.flatMap(certificateSecretsOf) ?? []);
  const project = listProjectServices(state, namespace).map(({ spec }) => spec);
  return listValuesToRestore(state, [release], project, certificates).reduce(
    (next, target) => restoreVersion(next, target, { namespace, nowMs }),
    state,
  );
}
