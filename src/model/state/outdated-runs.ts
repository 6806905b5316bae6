// Remembers which migrations have run on other data than their databases have now.
// See docs/design/scheduling.md#migrations.

import type { ServiceKey } from "../../lib/index.ts";
import { diffMaps, editMap } from "../../lib/persistent-map.ts";
import { awaitedJobsOf, isJobMode, runsOncePerRevision } from "../spec/service-queries.ts";
import type { ServiceSpec } from "../spec/service-spec.ts";
import type { ApplyResult } from "./apply-result.ts";
import { type ClusterState, serviceKeyOf } from "./cluster-state.ts";
import type { Command } from "./fsm/command.ts";
import type { JobRun } from "./job-run.ts";
import { listProjectServices } from "./releases/project-services.ts";
import { sameValue } from "./same-value.ts";
import { namedStorageWithoutClaims } from "./volumes/storage-mounts.ts";
import type { StorageRecord } from "./volumes/storage-record.ts";

/** The pass of `apply` that marks the last run of each migration whose data was exchanged. */
export function markOutdatedRuns(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { state, outcome } = applied;
  // A restore brings the services back together with their data.
  const isRestore = command.kind === "put_services" && command.onlyNew === true;
  if (outcome.kind === "rejected" || isRestore) return applied;
  const changed = listEmptiedServices(before, state);
  for (const { before: old, after } of diffMaps(before.services, state.services))
    if (after !== undefined && hasOtherData(old?.spec, after.spec)) changed.push(after.spec);
  if (changed.length === 0) return applied;
  const services = editMap(state.services);
  for (const key of listMigrationsOf(state, changed)) {
    const job = services.get(key);
    const last = job?.runs?.at(-1);
    if (job?.runs === undefined || last === undefined || !before.services.has(key)) continue;
    services.set(key, { ...job, runs: job.runs.with(-1, { ...last, isOutdated: true }) });
  }
  return { outcome, state: { ...state, services: services.finish() } };
}

/** The migrations whose last runs are outdated, or will be once these specs are deployed. */
export function listOutdatedMigrations(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): ReadonlySet<ServiceKey> {
  const changed = specs.filter((spec) =>
    hasOtherData(state.services.get(serviceKeyOf(spec))?.spec, spec),
  );
  const keys = new Set(listMigrationsOf(state, changed, specs));
  for (const namespace of new Set(specs.map((spec) => spec.namespace)))
    for (const { spec, runs = [] } of listProjectServices(state, namespace))
      if (isOutdated(runs)) keys.add(serviceKeyOf(spec));
  return keys;
}

/** Only a later run that has not failed makes up for an outdated run. */
function isOutdated(runs: readonly JobRun[]): boolean {
  const lastCurrent = runs.findLastIndex(
    ({ state }) => state === "succeeded" || state === "active",
  );
  return runs.slice(Math.max(0, lastCurrent)).some((run) => run.isOutdated);
}

/** Whether a server is new, or writes to other storage than before. */
function hasOtherData(before: ServiceSpec | undefined, spec: ServiceSpec): boolean {
  if (spec.owner !== undefined || isJobMode(spec.mode)) return false;
  if (before === undefined) return true;
  if (before.template === spec.template) return false;
  return !sameValue(listWrittenStorage(before), listWrittenStorage(spec));
}

function listWrittenStorage(spec: ServiceSpec): readonly string[] {
  return namedStorageWithoutClaims(spec, spec.template, 1)
    .filter(({ isWritten }) => isWritten)
    .map(({ name }) => name)
    .sort();
}

/** The users of the data that a command has discarded, as `volume reset` does. */
function listEmptiedServices(before: ClusterState, after: ClusterState): ServiceSpec[] {
  const emptied: ServiceSpec[] = [];
  if (before.storage === undefined) return emptied;
  for (const change of diffMaps(
    before.storage,
    after.storage ?? new Map<string, StorageRecord>(),
  )) {
    for (const { slot, users, hasData } of change.before?.locations ?? []) {
      const remains = change.after?.locations.some((each) => each.slot === slot);
      if (!hasData || remains) continue;
      emptied.push(...users.flatMap((key) => after.services.get(key)?.spec ?? []));
    }
  }
  return emptied;
}

/**
 * The migrations that may work on the data of these services.
 * @param submitted Specs that are about to replace those of the state.
 */
function listMigrationsOf(
  state: ClusterState,
  services: readonly ServiceSpec[],
  submitted: readonly ServiceSpec[] = [],
): ServiceKey[] {
  const keys: ServiceKey[] = [];
  for (const [namespace, own] of Map.groupBy(services, (spec) => spec.namespace)) {
    const specs = [
      ...listProjectServices(state, namespace).map(({ spec }) => spec),
      ...submitted.filter((spec) => spec.namespace === namespace),
    ];
    const project = new Map(specs.map((spec) => [spec.name, spec]));
    for (const name of new Set(project.values().flatMap(awaitedJobsOf))) {
      const job = project.get(name);
      if (job && runsOncePerRevision(job) && mayUseAny(project, job, own))
        keys.push(serviceKeyOf(job));
    }
  }
  return keys;
}

/** A job that names no server in `depends_on` may use any service that has storage. */
function mayUseAny(
  project: ReadonlyMap<string, ServiceSpec>,
  job: ServiceSpec,
  services: readonly ServiceSpec[],
): boolean {
  const used = new Map([[job.name, job]]);
  // The loop also visits the entries that it adds.
  for (const { dependsOn = [] } of used.values()) {
    for (const { service } of dependsOn) {
      const dependency = project.get(service);
      if (dependency !== undefined) used.set(service, dependency);
    }
  }
  if (services.some(({ name }) => used.has(name))) return true;
  const namesServer = used.values().some(({ mode }) => !isJobMode(mode));
  return !namesServer && services.some((spec) => listWrittenStorage(spec).length > 0);
}
