// Finds the services whose database is in a volume, and the other data that must go back with it.

import type { BackupView } from "../../../api/contract/storage/volume-backups.ts";
import type { ServiceKey } from "../../../lib/index.ts";
import { isDatabase, mayHoldData } from "../../../model/spec/database.ts";
import { isJobMode } from "../../../model/spec/index.ts";
import type { Restore, RestoredData } from "../../../model/state/backups/restore-record.ts";
import { projectOfRestore } from "../../../model/state/backups/restores.ts";
import {
  allStorageMounts,
  type ClusterState,
  findLocation,
  perNodeSlot,
  recordNameOf,
  type Service,
  type StorageLocation,
} from "../../../model/state/index.ts";
import type { StorageMount } from "../../../model/state/volumes/storage-mounts.ts";
import { findPeerStorage, selectRelatedPeers } from "../../../model/state/volumes/store-members.ts";

/** One replica of a database. `others` is the rest of its data, such as its log. */
export type Member = { readonly main: StorageMount; readonly others: readonly StorageMount[] };

type Subject = {
  readonly volume: string;
  readonly location: StorageLocation | undefined;
  /** Absent for a snapshot. */
  readonly backup: BackupView | undefined;
  /** Leaves out the other members of its store. */
  readonly isAlone: boolean;
};

export type Store = {
  /** Others reach it over the network, whereas SQLite or plain files are part of an application. */
  readonly isServer: boolean;
  /** They start first, and show whether the restored data works. */
  readonly services: readonly Service[];
  /** The names of the storage records. */
  readonly volumes: readonly string[];
  /** The namespace, if all its services stop. */
  readonly project?: string | undefined;
};

/** The first member has the volume. */
type StoreOfVolume = Store & { readonly members: readonly [Member, ...Member[]] };

/** Undefined if no long-running service keeps data in the volume. */
export function findStore(state: ClusterState, subject: Subject): StoreOfVolume | undefined {
  const { backup, isAlone } = subject;
  const owners = selectOwners(state, subject);
  const [own] = owners;
  if (own === undefined) return undefined;
  const peers = listPeerMounts(state, own);
  const services = servicesOf(state, [...owners, ...(isAlone ? [] : peers)]);
  const hasServerFiles = backup?.database !== undefined && backup.database !== "sqlite";
  const isServer =
    hasServerFiles ||
    services.some(({ spec }) => isDatabase(spec.template)) ||
    (backup?.database === undefined && peers.length > 0);
  const toMember = (main: StorageMount) => ({ main, others: listOtherData(state, main) });
  if (!isServer) {
    const members = [{ main: own, others: [] }] as const;
    return { isServer, services: servicesOf(state, owners), volumes: [own.name], members };
  }
  const replicas = isAlone ? [] : [...listReplicaMounts(state, own), ...peers];
  const members = [toMember(own), ...replicas.map(toMember)] as const;
  const volumes = members.flatMap(({ main, others }) => [main, ...others]).map(({ name }) => name);
  return { isServer, services, volumes, members };
}

/** The store of any data. The services of all but `servers` are its clients. */
export function buildStore(
  state: ClusterState,
  { data, scope, release }: Pick<Restore, "data" | "scope" | "release">,
  servers: readonly (ServiceKey | undefined)[],
): Store {
  const services = [...new Set(servers)].flatMap((key) => (key && state.services.get(key)) ?? []);
  const volumes = data.map(({ volume }) => recordNameOf(state, volume));
  // The data of a release concerns only the services that use it.
  const isOfRelease = release !== undefined || data.some(({ point }) => point !== undefined);
  const project = isOfRelease ? undefined : projectOfRestore({ scope });
  return { isServer: services.length > 0, services, volumes, project };
}

/** The store of a restore as it is deployed now. Undefined if a database no longer has its volume. */
export function findRecordedStore(state: ClusterState, restore: Restore): Store | undefined {
  const own = restore.data.filter(({ service }) =>
    restore.databases.some(({ key }) => key === service),
  );
  const isMounted = ({ volume, service, slot }: RestoredData) =>
    allStorageMounts(state).some(
      (mount) =>
        mount.name === recordNameOf(state, volume) &&
        mount.service === service &&
        mount.slot === slot,
    );
  if (!own.every(isMounted)) return undefined;
  const store = buildStore(
    state,
    restore,
    own.map(({ service }) => service),
  );
  // A record of cluster version 10 lacks the flag.
  const isServer = restore.isServer ?? store.services.some(({ spec }) => isDatabase(spec.template));
  return { ...store, isServer };
}

/** Of several writers, such as a server and its exporter, those that look like the database. */
function selectOwners(state: ClusterState, { volume, location, backup }: Subject) {
  const name = recordNameOf(state, volume);
  const writers = listDataMounts(state).filter(
    (mount) => mount.name === name && findLocation(state, mount, location?.nodeId) === location,
  );
  const servers = writers.filter((mount) =>
    servicesOf(state, [mount]).some(({ spec }) => isDatabase(spec.template)),
  );
  const dumper = backup?.command?.task.replace(/\.\d+$/, "");
  return (servers.length > 0 ? servers : writers).toSorted(
    (a, b) => Number(b.service === dumper) - Number(a.service === dumper),
  );
}

function listDataMounts(state: ClusterState): readonly StorageMount[] {
  return allStorageMounts(state).filter((mount) => {
    const mode = state.services.get(mount.service)?.spec.mode;
    const isData = mount.spec === undefined || mayHoldData(mount.spec);
    return isData && !mount.isShared && mode !== undefined && !isJobMode(mode);
  });
}

/** A synced folder is left out, because it mostly has settings and init scripts. */
function listOtherData(state: ClusterState, main: StorageMount): readonly StorageMount[] {
  const mounts = listDataMounts(state).filter(
    (mount) =>
      mount.service === main.service &&
      mount.slot === main.slot &&
      mount.name !== main.name &&
      mount.kind !== "synced" &&
      findLocation(state, mount, findLocation(state, main)?.nodeId) !== undefined,
  );
  return [...new Map(mounts.map((mount) => [mount.name, mount])).values()];
}

/** The same data of the service's other replicas, if each has its own. */
function listReplicaMounts(state: ClusterState, own: StorageMount): readonly StorageMount[] {
  if (own.slot === perNodeSlot) return [];
  const mounts = listDataMounts(state).filter(
    (mount) => mount.service === own.service && mount.spec?.target === own.spec?.target,
  );
  const byLocation = new Map(mounts.map((mount) => [findLocation(state, mount), mount]));
  byLocation.delete(undefined);
  byLocation.delete(findLocation(state, own));
  return [...byLocation.values()];
}

/** Stopped members count too, because they would return with the later data. */
function listPeerMounts(state: ClusterState, own: StorageMount): readonly StorageMount[] {
  const [service] = servicesOf(state, [own]);
  if (service === undefined) return [];
  const mounts = findPeerStorage(state, service.spec).filter(
    (mount) => mount.spec?.target === own.spec?.target && findLocation(state, mount) !== undefined,
  );
  const related = selectRelatedPeers(service, servicesOf(state, mounts));
  return mounts.filter((mount) =>
    related.some((peer) => peer === state.services.get(mount.service)),
  );
}

function servicesOf(state: ClusterState, mounts: readonly StorageMount[]): readonly Service[] {
  const services = mounts.map((mount) => state.services.get(mount.service));
  return [...new Set(services)].filter((service) => service !== undefined);
}

/**
 * The volume of another namespace that corresponds to `mount`. Without a deployed source, only the
 * names of Compose can be derived.
 */
export function findSourceVolume(
  state: ClusterState,
  mount: StorageMount,
  sourceNamespace: string | undefined,
): string {
  const [namespace = "", name = ""] = mount.service.split("/");
  if (sourceNamespace === undefined || sourceNamespace === namespace) return mount.name;
  const counterpart = allStorageMounts(state).find(
    ({ service, slot, spec }) =>
      service === `${sourceNamespace}/${name}` &&
      slot === mount.slot &&
      spec?.target === mount.spec?.target,
  );
  if (counterpart !== undefined) return counterpart.name;
  const hasPrefix = [`${namespace}_`, `${namespace}/`].some((start) =>
    mount.name.startsWith(start),
  );
  return hasPrefix ? sourceNamespace + mount.name.slice(namespace.length) : mount.name;
}
