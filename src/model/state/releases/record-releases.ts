// The pass of `apply` that records a release for each namespace in which a deploy or a new secret
// value has changed services, and that drops the entries of removed services.

import { serviceKey, splitServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { diffMaps, editMap } from "../../../lib/persistent-map.ts";
import { oneOffOrigin } from "../../spec/one-off.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { ApplyResult, CommandOf } from "../apply-result.ts";
import type { Actor } from "../audit-record.ts";
import { type ClusterState, compareText, type Service } from "../cluster-state.ts";
import { templatesBefore } from "../fsm/apply-rollback.ts";
import type { Command } from "../fsm/command.ts";
import { isMigration, isWithheld } from "../migrations.ts";
import { orderMigrations } from "./migration-order.ts";
import {
  completeIfDone,
  findMembership,
  isAtRelease,
  isHalted,
  isOpen,
  isUpdate,
  releasesOf,
} from "./release.ts";
import type { Release, ReleaseMember, Releases } from "./release-record.ts";

export const maxReleases = 20;
const maxRemovedNames = 20;
/** Otherwise one stuck service would let a failure undo the deploys of weeks. */
const maxTakeoverAgeMs = 30 * 60_000;

/** Kubernetes workloads have their own rollouts, and a one-off command is no part of a project. */
function isReleased(spec: ServiceSpec): boolean {
  return spec.owner === undefined && (spec.hook !== undefined || oneOffOrigin(spec) === undefined);
}

const servicesByProject = groupIndex(
  ({ spec }: Service) => (isReleased(spec) ? [spec.namespace] : []),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

/** The services of a namespace that releases cover, by name. */
export function listProjectServices(state: ClusterState, namespace: string): readonly Service[] {
  return servicesByProject(state.services).get(namespace) ?? [];
}

type Deploy = CommandOf<"put_services" | "put_value">;

type Change = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Deploy;
  readonly namespace: string;
  readonly changed: readonly Service[];
  readonly removed: readonly string[];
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
  const differences = [...diffMaps(before.services, after.services)].filter(
    (each) => each.after === undefined || (isDeploy && isReleased(each.after.spec)),
  );
  if (differences.length === 0) return applied;
  const releases = editMap<string, readonly Release[]>(after.releases ?? new Map());
  const byNamespace = Map.groupBy(differences, ({ key }) => splitServiceKey(key).namespace);
  for (const [namespace, group] of byNamespace) {
    const removed: string[] = [];
    const changed: Service[] = [];
    for (const each of group) {
      if (each.after === undefined) removed.push(splitServiceKey(each.key).name);
      else if (each.after.version === after.index) changed.push(each.after);
    }
    let history = withoutMembers(releasesOf(after, namespace), new Set(removed));
    if (isDeploy && changed.length + removed.length > 0) {
      removed.sort(compareText);
      history = addRelease(history, { before, after, command, namespace, changed, removed });
    }
    const isInUse = history.length > 0 && listProjectServices(after, namespace).length > 0;
    if (isInUse) releases.set(namespace, history);
    else releases.delete(namespace);
  }
  return { outcome, state: withReleases(after, releases.finish()) };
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
  for (const { key, after: history } of diffMaps(before.releases ?? new Map(), after.releases)) {
    const last = history?.at(-1);
    if (history === undefined || last?.index !== after.index) continue;
    releases.set(key, history.with(-1, { ...last, ...(by && { by }), ...(commit && { commit }) }));
  }
  return { ...after, releases: releases.finish() };
}

/** An unfinished migration stays in its open release, or removing it would let the others start. */
function withoutMembers(history: readonly Release[], removed: ReadonlySet<string>) {
  if (removed.size === 0) return history;
  return history.map((release): Release => {
    const members: ReleaseMember[] = [];
    for (const member of release.members) {
      const { previous: _gone, ...rest } = member;
      if (!removed.has(member.name)) members.push(member);
      else if (isOpen(release) && member.precedes && !member.isDone) members.push(rest);
    }
    const hasLostWork = members.length < release.members.length && isOpen(release);
    const isAbandoned = hasLostWork && members.every(({ isDone }) => isDone);
    const outcome = isAbandoned && release.outcome === "active" ? "superseded" : release.outcome;
    return { ...release, members, outcome };
  });
}

function addRelease(history: readonly Release[], change: Change): readonly Release[] {
  const { after, command, namespace, changed, removed } = change;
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
  const { commit, promotedFrom, source } = origin ?? {};
  const members = orderMigrations(
    after,
    namespace,
    listMembers(change, [...retried, ...superseded], names),
  );
  const awaits = listActiveMigrations(change);
  const earlier = history.length === 0 ? recordEarlierState(change) : history;
  const release: Release = {
    number: (earlier.at(-1)?.number ?? 0) + 1,
    index: after.index,
    atMs,
    cause: chooseCause(command),
    ...(source && { source }),
    ...(promotedFrom && { promotedFrom }),
    ...(commit && { commit }),
    members,
    ...(removed.length > 0 && { removed: removed.slice(0, maxRemovedNames) }),
    ...(awaits.length > 0 && { awaits }),
    outcome: "active",
  };
  const taken = new Set(members.map(({ name }) => name));
  const ended = earlier.map((each): Release => {
    const kept = withoutScopes(each, taken);
    return superseded.includes(each) ? { ...kept, outcome: "superseded", endedAtMs: atMs } : kept;
  });
  return [...ended, completeIfDone(release, atMs)].slice(-maxReleases);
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
function recordEarlierState({ before, namespace, changed }: Change): readonly Release[] {
  const existing = listProjectServices(before, namespace);
  const hasUpdate = changed.some(({ spec }) => existing.some((old) => old.spec.name === spec.name));
  if (!hasUpdate) return [];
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
  for (const service of changed) {
    const { name } = service.spec;
    const member = buildMember(change, service, takenOver.get(name));
    const keepsContainers = member.previous === member.revision;
    if (!keepsContainers || !members.has(name)) members.set(name, member);
  }
  for (const name of origin?.databases ?? []) {
    const revision = after.services.get(serviceKey(namespace, name))?.revision;
    if (revision === undefined) continue;
    const unchanged = { name, revision, previous: revision, sinceMs: command.nowMs };
    members.set(name, { ...unchanged, isDone: true, exception: "database" });
  }
  return [...members.values()].sort((a, b) => compareText(a.name, b.name));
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
  const isStopped =
    chooseCause(command) === "rollback" && isHalted(spec) && old && !isHalted(old.spec);
  const member = {
    name: spec.name,
    revision,
    sinceMs: command.nowMs,
    ...(isStopped && { isStopped }),
  };
  // The side that runs lacks a service that a release has stopped, so it joins as a new one.
  const wasLeftOut = old && isHalted(old.spec) && findMembership(before, key)?.member.isStopped;
  if (wasLeftOut && !isHalted(spec) && chooseCause(command) !== "rollback") return member;
  if (old?.revision === revision) return { ...member, previous: revision, isDone: true };
  const done = isWithheld(service) && ({ isDone: true } as const);
  const { previous, sinceMs } = takenOver ?? {
    ...member,
    previous: templatesBefore(service)[0]?.[0],
  };
  return { ...member, sinceMs, ...(previous && { previous }), ...done };
}
