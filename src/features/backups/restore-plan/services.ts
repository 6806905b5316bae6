// Plans what a restore does to services, and brings that plan up to date with later deploys.

import { ApiError } from "../../../api/contract/index.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import { isHalted } from "../../../model/spec/service-queries.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import type { ReplacedData } from "../../../model/state/backups/replaced-data.ts";
import type { Restore, RestoredData } from "../../../model/state/backups/restore-record.ts";
import { nameOfRestore, returnsImages } from "../../../model/state/backups/restores.ts";
import {
  type ClusterState,
  nodeName,
  type Service,
  serviceKeyOf,
  storageOf,
} from "../../../model/state/index.ts";
import { isInScope } from "../../../model/state/namespace-scope.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import {
  canBeHeld,
  listDependencies,
  listNeededByMigrations,
  listUsers,
  planMigrations,
} from "./clients.ts";
import { findRecordedStore, type Store } from "./members.ts";
import { planPointRevision, planReturn, planRevision } from "./revision.ts";

type Scope = {
  readonly data: readonly RestoredData[];
  readonly within: readonly string[] | undefined;
  /** The data is that of another volume, on which none of these migrations has run. */
  readonly isCopy: boolean;
  /** For an undo, the data that it brings back. */
  readonly replaced?: readonly ReplacedData[] | undefined;
  /** The migrations go back with the services, so none runs again. */
  readonly returnsImages?: boolean;
};

export function planServices(state: ClusterState, store: Store, scope: Scope) {
  const { data, within, isCopy } = scope;
  const { users, partners, clients, hasForeignUsers } = classifyUsers(state, store, within);
  const sinceMs = isCopy ? 0 : timeOfData(data);
  const { repeated, skipped } = scope.returnsImages
    ? { repeated: [], skipped: [] }
    : planMigrations(state, store, { sinceMs, users });
  const databases = store.services.map((service) => {
    const revision = chooseRevision(state, service, scope);
    return { ...toHeld(service), ...(revision && { revision }) };
  });
  const running = users.filter((job) => !canBeHeld(job) && job.runs?.at(-1)?.state === "active");
  const warnings = [
    hasForeignUsers &&
      "services outside this token's namespaces may use the data, and are not stopped",
    running.length > 0 && `${namesOf(running)} may use the data, and a job is not stopped`,
    skipped.length > 0 &&
      `the restored data lacks the work of ${namesOf(skipped)}, which does not run again`,
  ];
  return {
    databases: [...databases, ...partners.map(toHeld)],
    clients: clients.map(toHeld),
    migrations: repeated,
    warnings: warnings.filter((warning) => warning !== false),
  };
}

function chooseRevision(state: ClusterState, service: Service, { data, isCopy, replaced }: Scope) {
  const key = serviceKeyOf(service.spec);
  const saved = data.find((restored) => restored.service === key && restored.point);
  if (saved !== undefined) return planPointRevision(state, service, saved);
  if (replaced !== undefined)
    return planReturn(service, replaced.find((kept) => kept.service === key)?.revision);
  if (isCopy) return undefined;
  const own = data.filter((restored) => restored.service === key && !restored.isEmptied);
  return own.map((restored) => planRevision(state, service, restored)).find(Boolean);
}

/** Adds the clients that were deployed and the migrations that have run since the restore was planned. */
export function replanServices(
  state: ClusterState,
  restore: Restore,
  within: Scope["within"],
): Restore {
  const store = findRecordedStore(state, restore);
  if (store === undefined) return restore;
  const { users, partners, clients } = classifyUsers(state, store, within);
  const known = new Set([...restore.databases, ...restore.clients].map(({ key }) => key));
  const selectNew = (services: readonly Service[]) =>
    services.map(toHeld).filter(({ key }) => !known.has(key));
  // The dump of an upgrade has the work of every migration.
  const sinceMs = restore.upgrade ? Infinity : timeOfData(restore.data);
  const period = { sinceMs, users, planned: restore.migrations };
  return {
    ...restore,
    databases: [...restore.databases, ...selectNew(partners)],
    clients: [
      ...restore.clients.filter(({ key }) => state.services.has(key)),
      ...selectNew(clients),
    ],
    migrations: returnsImages(restore) ? [] : planMigrations(state, store, period).repeated,
  };
}

/** @throws ApiError unless the data and the revisions are still those that the plan has named. */
export function requireCurrentPlan(state: ClusterState, restore: Restore): void {
  const hasNewRevision = restore.databases.some(
    ({ key, revision }) => revision && revision.from !== state.services.get(key)?.revision,
  );
  const isMounted = findRecordedStore(state, restore) !== undefined;
  if (isMounted && !hasNewRevision && restore.data.every((data) => isInPlace(state, data))) return;
  throw new ApiError(
    "conflict",
    `The data of ${nameOfRestore(restore)} has changed or moved since the restore was planned. Nothing was restored. Repeat the command.`,
  );
}

function isInPlace(state: ClusterState, { volume, node, hadData, group }: RestoredData): boolean {
  if (!hadData) return true;
  const pool = groupOfVolume(state, volume);
  // The steps follow a pool to its primary.
  if (group !== undefined) return pool?.id === group;
  const isPooledHere = pool !== undefined && nodeName(state, pool.primary) === node;
  if (isPooledHere) return false;
  const locations = locationsOfData(state, volume);
  if (locations.length === 0) return storageOf(state).get(volume)?.kind === "synced";
  return locations.some(({ nodeId, lost }) => lost || nodeName(state, nodeId) === node);
}

function classifyUsers(state: ClusterState, store: Store, within: Scope["within"]) {
  const all = listUsers(state, store);
  const users = all.filter(({ spec }) => isInScope(within, spec.namespace));
  // The database or its migrations cannot run without them, so they stop and start with it.
  const needed = [
    ...listDependencies(state, store.services),
    ...listNeededByMigrations(state, users),
  ];
  const held = users.filter(canBeHeld);
  const partners = held.filter((user) => needed.includes(user) && !isJobMode(user.spec.mode));
  const clients = held.filter((user) => !partners.includes(user));
  return { users, partners, clients, hasForeignUsers: users.length < all.length };
}

function timeOfData(data: readonly RestoredData[]): number {
  return Math.min(...data.filter(({ isEmptied }) => !isEmptied).map(({ atMs }) => atMs));
}

function toHeld({ spec }: Service): Restore["clients"][number] {
  return { key: serviceKeyOf(spec), ...(isHalted(spec) && { staysStopped: true }) };
}

function namesOf(services: readonly Service[]): string {
  return services.map(({ spec }) => serviceKeyOf(spec)).join(", ");
}
