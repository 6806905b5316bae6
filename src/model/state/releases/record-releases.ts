// The pass of `apply` that records a release for each namespace in which a deploy or a new secret
// value has changed services, and that removes the orphans of the releases that have succeeded.

import { serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { diffMaps, editMap, withEntry } from "../../../lib/persistent-map.ts";
import { isHalted } from "../../spec/service-queries.ts";
import type { ApplyResult, CommandOf } from "../apply-result.ts";
import type { Actor } from "../audit-record.ts";
import { type ClusterState, compareText, type Service } from "../cluster-state.ts";
import { releaseRemovedAddresses } from "../fsm/apply-owners.ts";
import { templatesBefore } from "../fsm/apply-rollback.ts";
import { withoutServices } from "../fsm/apply-services.ts";
import type { Command } from "../fsm/command.ts";
import { isMigration, isWithheld } from "../migrations.ts";
import { withSaving } from "../restore-points/plan-saving.ts";
import { sameValue } from "../same-value.ts";
import { withFormerMembers, withoutMembers } from "./former-members.ts";
import { orderMigrations } from "./migration-order.ts";
import { listProjectServices } from "./project-services.ts";
import { oldSettingsOf, settingsOf } from "./recorded-settings.ts";
import {
  completeIfDone,
  findMembership,
  isAtRelease,
  isReleased,
  isUpdate,
  noReleases,
  releasesOf,
} from "./release.ts";
import type { Release, ReleaseMember, Releases } from "./release-record.ts";
import { listReplacedValues } from "./replaced-values.ts";

export const maxReleases = 20;
/** Otherwise one stuck service would let a failure undo the deploys of weeks. */
const maxTakeoverAgeMs = 30 * 60_000;

type Deploy = CommandOf<"put_services" | "put_value">;

type Change = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Deploy;
  readonly namespace: string;
  readonly changed: readonly Service[];
};

type OldSide = Pick<ReleaseMember, "previous" | "sinceMs">;

export function recordReleases(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state: after, outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  const isDeploy =
    command.kind === "put_value" || (command.kind === "put_services" && !command.onlyNew);
  const recorded = isDeploy ? addReleases(before, after, command) : after;
  const state = dropRemovedMembers(before, removeOrphans(before, recorded));
  return { outcome, state };
}

function addReleases(before: ClusterState, after: ClusterState, command: Deploy): ClusterState {
  const services = diffMaps(before.services, after.services)
    .flatMap((difference) => difference.after ?? [])
    .filter(({ spec, version }) => isReleased(spec) && version === after.index);
  if (services.length === 0) return after;
  const releases = editMap(after.releases ?? noReleases);
  for (const [namespace, changed] of Map.groupBy(services, ({ spec }) => spec.namespace)) {
    const change = { before, after, command, namespace, changed };
    releases.set(namespace, addRelease(releasesOf(after, namespace), change));
  }
  return withReleases(after, releases.finish());
}

/** Removes the services that have waited for a release that has just succeeded. */
function removeOrphans(before: ClusterState, after: ClusterState): ClusterState {
  let state = after;
  for (const change of diffMaps(before.releases ?? noReleases, after.releases ?? noReleases)) {
    const { key: namespace, before: earlier = [], after: history = [] } = change;
    const names = history
      .filter((release) => release.outcome === "succeeded" && !earlier.includes(release))
      .flatMap((release) => listOrphans(after, namespace, release));
    if (names.length === 0) continue;
    const kept = withFormerMembers(state, namespace, new Set(names));
    const keys = names.map((name) => serviceKey(namespace, name));
    state = releaseRemovedAddresses(state, withoutServices(state, keys));
    state = withReleases(state, withEntry(state.releases ?? noReleases, namespace, kept));
  }
  return state;
}

function listOrphans(state: ClusterState, namespace: string, release: Release): readonly string[] {
  const names = release.members.map(({ name }) => name);
  return names.filter((name) => {
    const key = serviceKey(namespace, name);
    const isMarked = state.services.get(key)?.spec.awaitsRemoval;
    return isMarked && findMembership(state, key)?.release === release;
  });
}

/** A namespace keeps its releases until its last service is removed. */
function dropRemovedMembers(before: ClusterState, after: ClusterState): ClusterState {
  const removed = diffMaps(before.services, after.services)
    .filter((difference) => difference.after === undefined)
    .map(({ key }) => splitServiceKey(key));
  if (removed.length === 0 || after.releases === undefined) return after;
  const releases = editMap(after.releases);
  for (const [namespace, group] of Map.groupBy(removed, (each) => each.namespace)) {
    const names = new Set(group.map(({ name }) => name));
    const history = withoutMembers(releasesOf(after, namespace), names);
    const isInUse = history.length > 0 && listProjectServices(after, namespace).length > 0;
    if (isInUse) releases.set(namespace, history);
    else releases.delete(namespace);
  }
  return withReleases(after, releases.finish());
}

function withReleases({ releases: _old, ...state }: ClusterState, releases: Releases) {
  return releases.size === 0 ? state : { ...state, releases };
}

/** Names who made the releases of the last entry, which only its metadata says. */
export function withReleaseAuthor(
  before: ClusterState,
  after: ClusterState,
  { by, commit }: { readonly by: Actor | undefined; readonly commit: string | undefined },
): ClusterState {
  if (after.releases === undefined || after.releases === before.releases) return after;
  const releases = editMap(after.releases);
  for (const { key, after: history } of diffMaps(before.releases ?? noReleases, after.releases)) {
    const last = history?.at(-1);
    if (history === undefined || last?.index !== after.index) continue;
    releases.set(key, history.with(-1, { ...last, ...(by && { by }), ...(commit && { commit }) }));
  }
  return { ...after, releases: releases.finish() };
}

function addRelease(history: readonly Release[], change: Change): readonly Release[] {
  const { before, after, command, namespace, changed } = change;
  const { nowMs: atMs } = command;
  const submitted = command.kind === "put_services" ? command.specs : [];
  const names = new Set(
    [...submitted, ...changed.map(({ spec }) => spec)]
      .filter((spec) => spec.namespace === namespace)
      .map(({ name }) => name),
  );
  const superseded = history.filter(
    ({ outcome, members }) => outcome === "active" && members.some(({ name }) => names.has(name)),
  );
  // The services that wait for a failed migration go on with the release that runs it again.
  const retried = history.filter(
    ({ outcome, members }) =>
      outcome === "failed" &&
      members.some(
        ({ name, precedes }) => precedes && changed.some(({ spec }) => spec.name === name),
      ),
  );
  const origin = command.kind === "put_services" ? command.release : undefined;
  const { commit, promotedFrom, source, restore } = origin ?? {};
  const members = orderMigrations(
    after,
    namespace,
    listMembers(change, [...retried, ...superseded], names),
  );
  const awaits = listActiveMigrations(change);
  const inherited = superseded
    .filter((each) => source === undefined && listTakenOver(change, each).length > 0)
    .flatMap(({ values = [] }) => values);
  const isSubmitted = submitted.some((spec) => spec.namespace === namespace);
  const values = isSubmitted ? listReplacedValues(before, after, namespace, inherited) : [];
  const earlier = history.length === 0 ? recordEarlierState(change) : history;
  const release: Release = {
    number: (earlier.at(-1)?.number ?? 0) + 1,
    index: after.index,
    atMs,
    cause: chooseCause(command),
    ...(source && { source }),
    ...(promotedFrom && { promotedFrom }),
    ...(commit && { commit }),
    ...(restore && { restore }),
    members,
    ...(values.length > 0 && { values }),
    ...(awaits.length > 0 && { awaits }),
    ...(earlier.some(({ outcome }) => outcome === "succeeded") && { hasOldSide: true }),
    outcome: "active",
  };
  const taken = new Set(members.map(({ name }) => name));
  const ended = earlier.map((each): Release => {
    const kept = withoutScopes(each, taken);
    return superseded.includes(each) ? { ...kept, outcome: "superseded", endedAtMs: atMs } : kept;
  });
  return [...ended, completeIfDone(withSaving(change, release, superseded), atMs)].slice(
    -maxReleases,
  );
}

/** Scopes can be large, and only the newest release of a migration is asked for its scope. */
function withoutScopes(release: Release, names: ReadonlySet<string>): Release {
  if (!release.members.some(({ name, precedes }) => precedes && names.has(name))) return release;
  const members = release.members.map((member) => {
    const { precedes: _outdated, ...rest } = member;
    return names.has(member.name) ? rest : member;
  });
  return { ...release, members };
}

function chooseCause(command: Deploy): Release["cause"] {
  if (command.kind === "put_value") return "secret";
  if (command.release?.source !== undefined) return "rollback";
  if (command.release?.isImageUpdate) return "image_update";
  return command.release?.promotedFrom === undefined ? "deploy" : "promotion";
}

/** A record for the services that were deployed before there were records. */
function recordEarlierState({ before, namespace }: Change): readonly Release[] {
  const existing = listProjectServices(before, namespace);
  if (existing.length === 0) return [];
  const last = existing.reduce((a, b) => (a.version > b.version ? a : b));
  const { version: index, updatedAtMs: atMs } = last;
  return [{ number: 1, index, atMs, cause: "earlier", members: [], outcome: "succeeded" }];
}

function listActiveMigrations({ before, namespace }: Change): NonNullable<Release["awaits"]> {
  return listProjectServices(before, namespace)
    .filter(({ spec }) => isMigration(spec, before))
    .flatMap(({ spec, runs = [] }) =>
      runs
        .filter(({ state }) => state === "active")
        .map(({ number }) => ({ job: spec.name, run: number })),
    );
}

function listMembers(
  change: Change,
  superseded: readonly Release[],
  submitted: ReadonlySet<string>,
): readonly ReleaseMember[] {
  const { after, command, namespace, changed } = change;
  const origin = command.kind === "put_services" ? command.release : undefined;
  const members = new Map<string, ReleaseMember>();
  for (const member of listStillFailed(change, submitted)) members.set(member.name, member);
  const takenOver = new Map<string, OldSide>();
  // A rollback never goes back itself, and it leaves no service waiting for what it abandons.
  for (const release of origin?.source === undefined ? superseded : []) {
    for (const member of listTakenOver(change, release)) members.set(member.name, member);
    // A first deploy has no side to go back to, so a later change falls back to that deploy.
    if (isFirstDeploy(change, release)) continue;
    for (const member of release.members) {
      const { name, isDone, previous, revision } = member;
      if (previous === revision || (isDone && !members.has(name))) continue;
      // What a rollback restores is the old side, even where it has not begun.
      const isRestored = release.cause === "rollback";
      takenOver.set(name, isRestored ? { previous: revision, sinceMs: command.nowMs } : member);
    }
  }
  for (const service of [...changed, ...listStrandedOrphans(change, superseded)]) {
    const { name } = service.spec;
    const member = buildMember(change, service, takenOver.get(name));
    const earlier = members.get(name);
    const keepsContainers = member.previous === member.revision;
    const continues = earlier !== undefined || takenOver.has(name);
    const progress = keepsContainers && earlier ? earlier : member;
    // An orphan need not complete the update that it had begun.
    const done = service.spec.awaitsRemoval && ({ isDone: true } as const);
    members.set(name, withSettings(change, service, { ...progress, ...done }, continues));
  }
  for (const name of origin?.databases ?? []) {
    const revision = after.services.get(serviceKey(namespace, name))?.revision;
    if (revision === undefined) continue;
    const unchanged = { name, revision, previous: revision, sinceMs: command.nowMs };
    members.set(name, { ...unchanged, isDone: true, exception: "database" });
  }
  return [...members.values()].sort((a, b) => compareText(a.name, b.name));
}

/** The orphans whose own release will not remove them any more. They go with this one. */
function listStrandedOrphans(
  { after, namespace }: Change,
  superseded: readonly Release[],
): readonly Service[] {
  return listProjectServices(after, namespace).filter(({ spec, version }) => {
    if (!spec.awaitsRemoval || version === after.index) return false;
    const release = findMembership(after, serviceKey(namespace, spec.name))?.release;
    return release?.outcome !== "active" || superseded.includes(release);
  });
}

/** `continues`: the member was taken over, and goes back to what its earlier release replaced. */
function withSettings(
  { before }: Change,
  { spec }: Service,
  { previousSettings: _outdated, ...member }: ReleaseMember,
  continues: boolean,
): ReleaseMember {
  const key = serviceKey(spec.namespace, spec.name);
  const settings = settingsOf(spec);
  const old = before.services.get(key)?.spec;
  if (old === undefined || member.previous === undefined) return { ...member, settings };
  const earlier = findMembership(before, key);
  // What a rollback restores is the old side.
  const inherits = old.awaitsRemoval || (continues && earlier?.release.cause !== "rollback");
  const inherited = inherits && earlier ? oldSettingsOf(earlier.member) : undefined;
  const previousSettings = inherited ?? settingsOf(old);
  if (sameValue(previousSettings, settings)) return { ...member, settings };
  return { ...member, settings, previousSettings };
}

/**
 * A service that stayed on a failed version is unchanged when that version is deployed again. It
 * takes part all the same, or the others would move to that version without it.
 */
function listStillFailed(
  { after, namespace, changed, command }: Change,
  submitted: ReadonlySet<string>,
): readonly ReleaseMember[] {
  const found: ReleaseMember[] = [];
  if (chooseCause(command) === "rollback") return found;
  const findByName = (name: string) => findMembership(after, serviceKey(namespace, name));
  const repeated = new Set(changed.map(({ spec }) => findByName(spec.name)?.release));
  for (const release of repeated) {
    const name = release?.outcome === "rolled_back" ? release.failedService : undefined;
    const member = name !== undefined && submitted.has(name) && findByName(name)?.member;
    if (!member) continue;
    const service = after.services.get(serviceKey(namespace, name));
    if (service?.pauseCause !== "failed" || service.revision !== member.revision) continue;
    const { exception: _exception, isDone: _isDone, ...again } = member;
    found.push(again);
  }
  return found;
}

/** A release that only adds services to a working project has an old side: the one without them. */
function isFirstDeploy({ before, namespace }: Change, { number, members }: Release): boolean {
  const earlier = releasesOf(before, namespace).filter((each) => each.number < number);
  return !members.some(isUpdate) && !earlier.some(({ outcome }) => outcome === "succeeded");
}

/** The members of a superseded release that succeed or go back with its successor. */
function listTakenOver(change: Change, release: Release) {
  const { after, namespace, command } = change;
  const isRecent = ({ sinceMs }: ReleaseMember) => command.nowMs - sinceMs < maxTakeoverAgeMs;
  const members = release.members.filter((member) => {
    const key = serviceKey(namespace, member.name);
    if (findMembership(after, key)?.release.number !== release.number) return false;
    const service = after.services.get(key);
    return service && (service.version === after.index || isAtRelease(service, member));
  });
  const hasOldSide = !isFirstDeploy(change, release);
  const isUnderWay = members.some(
    (member) => !member.isDone && (member.precedes || (hasOldSide && isRecent(member))),
  );
  if (!isUnderWay || release.cause === "rollback") return [];
  // What a first deploy has completed is the only side that there is.
  return members.filter((member) => !member.isDone || (hasOldSide && isRecent(member)));
}

function buildMember(
  { before, command }: Change,
  service: Service,
  takenOver: OldSide | undefined,
): ReleaseMember {
  const { spec, revision } = service;
  const key = serviceKey(spec.namespace, spec.name);
  const old = before.services.get(key);
  const wasLeftOut = old && isHalted(old.spec) && findMembership(before, key)?.member.isStopped;
  const isStoppedNow =
    chooseCause(command) === "rollback" && isHalted(spec) && old && !isHalted(old.spec);
  // If the removal of a service that was left out fails, its stop must not pass for a user's.
  const isStopped = isStoppedNow || (wasLeftOut && spec.awaitsRemoval);
  const member = {
    name: spec.name,
    revision,
    sinceMs: command.nowMs,
    ...(isStopped && { isStopped }),
  };
  // The side that runs lacks a service that a release has stopped, so it joins as a new one.
  if (wasLeftOut && !isHalted(spec) && chooseCause(command) !== "rollback") return member;
  if (old?.revision === revision) return { ...member, previous: revision, isDone: true };
  const done = isWithheld(service) && ({ isDone: true } as const);
  const { previous, sinceMs } = takenOver ?? {
    ...member,
    previous: templatesBefore(service)[0]?.[0],
  };
  return { ...member, sinceMs, ...(previous && { previous }), ...done };
}
