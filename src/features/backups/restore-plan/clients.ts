// Finds the services that a restore has to stop, and the migrations that it has to repeat.

import { serviceKey } from "../../../lib/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { isSwitchedOff } from "../../../model/spec/service-queries.ts";
import type { Restore } from "../../../model/state/backups/restore-record.ts";
import { mayConnect } from "../../../model/state/databases/may-connect.ts";
import { isServiceComplete } from "../../../model/state/finished-work.ts";
import {
  allStorageMounts,
  type ClusterState,
  type Service,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import { findDeployedRevision, isMigration, isWithheld } from "../../../model/state/migrations.ts";
import type { Store } from "./members.ts";

/** All services and jobs that may write to the database, or to its files. */
export function listUsers(state: ClusterState, store: Store): readonly Service[] {
  const { services, volumes, isServer, project } = store;
  const mounting = allStorageMounts(state).filter(({ name }) => volumes.includes(name));
  const needed = listDependencies(state, services);
  return [...state.services.values()].filter((other) => {
    if (services.includes(other) || isSwitchedOff(other.spec)) return false;
    // A completed service would run again if it were stopped and started.
    if (isServiceComplete(state, other)) return false;
    if (other.spec.namespace === project) return true;
    if (mounting.some(({ service }) => service === serviceKeyOf(other.spec))) return true;
    if (!isServer || needed.includes(other)) return false;
    return services.some(({ spec }) => mayConnect(state, other.spec, spec));
  });
}

/** What some services depend on, directly or not. Each comes after its own dependencies. */
export function listDependencies(state: ClusterState, services: readonly Service[]): Service[] {
  const seen = new Set<Service>();
  const ordered: Service[] = [];
  const visit = ({ spec }: Service) => {
    for (const { service: name } of spec.dependsOn ?? []) {
      const other = state.services.get(serviceKey(spec.namespace, name));
      if (other === undefined || seen.has(other)) continue;
      seen.add(other);
      visit(other);
      ordered.push(other);
    }
  };
  for (const service of services) visit(service);
  return ordered;
}

/**
 * What the migrations among some services cannot run without. A service that awaits a migration
 * itself is left out, since it must not start on the older schema.
 */
export function listNeededByMigrations(state: ClusterState, users: readonly Service[]): Service[] {
  const isAwaited = (job: Service) => isMigration(job.spec, state);
  return listDependencies(state, users.filter(isAwaited)).filter(
    (service) => !listDependencies(state, [service]).some(isAwaited),
  );
}

/** A job without a schedule cannot be stopped, only removed. */
export function canBeHeld({ spec }: Service): boolean {
  return !isJobMode(spec.mode) || spec.schedule !== undefined;
}

type Period = {
  /** The time of the restored data. What jobs have done since then is undone. */
  readonly sinceMs: number;
  readonly users: readonly Service[];
  /** The migrations of an earlier plan. They stay, even if an interrupted restore has let them fail. */
  readonly planned?: Restore["migrations"];
};

/**
 * `repeated` has the migrations whose work the deployed services rely on, in order. `skipped` has
 * the other jobs whose work is undone.
 */
export function planMigrations(state: ClusterState, store: Store, period: Period) {
  const { sinceMs, users, planned = [] } = period;
  const own = listDependencies(state, store.services);
  // What a server waits for prepares its files, and may convert them.
  const candidates = store.isServer
    ? users.filter((job) => !own.includes(job))
    : [...new Set([...users, ...own])];
  const undone = candidates.filter(
    (job) => !canBeHeld(job) && listUndoneRuns(job, sinceMs).length > 0,
  );
  const repeated = listDependencies(state, [...store.services, ...users]).filter((job) => {
    if (!isMigration(job.spec, state)) return false;
    if (planned.some(({ key }) => key === serviceKeyOf(job.spec))) return true;
    return undone.includes(job) && isReliedOn(job, sinceMs);
  });
  return {
    repeated: repeated.map((job) => ({
      key: serviceKeyOf(job.spec),
      ...(own.includes(job) && { isEarly: true as const }),
    })),
    skipped: undone.filter((job) => !repeated.includes(job)),
  };
}

function listUndoneRuns({ runs = [] }: Service, sinceMs: number) {
  return runs.filter((run) => run.state === "succeeded" && (run.endedAtMs ?? 0) > sinceMs);
}

/** Whether the deployed version of a job has done work since then, as opposed to one that went back. */
function isReliedOn(job: Service, sinceMs: number): boolean {
  if (!isWithheld(job)) {
    const last = job.runs?.at(-1);
    return last?.state === "succeeded" && last.revision === job.revision;
  }
  const deployed = findDeployedRevision(job, job.revision);
  return listUndoneRuns(job, sinceMs).some(
    ({ revision }) => findDeployedRevision(job, revision) === deployed,
  );
}
