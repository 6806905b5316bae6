// Finds the data that the new version of a service can change, and who else can write to it.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { isDatabase, isPooler, mayHoldData } from "../../spec/database.ts";
import { refersTo } from "../../spec/host-references.ts";
import { isJobMode, repositoryOf, type ServiceSpec } from "../../spec/index.ts";
import { isInsideDirectory } from "../backups/coverage.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { listLocations } from "../databases/database-data.ts";
import { mayConnect } from "../databases/may-connect.ts";
import { listWaitingServices } from "../migrations.ts";
import { listProjectServices } from "../releases/project-services.ts";
import { type StorageMount, serviceStorageMounts } from "../volumes/storage-mounts.ts";
import type { StorageLocation } from "../volumes/storage-record.ts";
import { listStorePeers, selectRelatedPeers } from "../volumes/store-members.ts";
import type { SavedData } from "./records.ts";

/** One storage record on one node. */
export type ChangeableData = Omit<SavedData, "kind" | "id"> & {
  /** The name of the record, which differs from `volume` if it is a template. */
  readonly name: string;
  readonly location: StorageLocation;
};

/** The storage of these services, and that of the project's databases which they use. */
export function listChangeableData(
  state: ClusterState,
  services: readonly Service[],
): readonly ChangeableData[] {
  const databases = services.flatMap((service) => listUsedDatabases(state, service));
  const all = [...new Set([...databases, ...services])]
    .flatMap((service) => listOwnData(state, service))
    // A server is the owner of the files that it shares with its exporter.
    .toSorted((a, b) => Number(b.isServer ?? false) - Number(a.isServer ?? false));
  const unique = new Map<string, ChangeableData>();
  for (const data of all) unique.getOrInsert(`${data.nodeId} ${data.volume}`, data);
  const paths = [...unique.values()].filter(({ volume }) => volume.startsWith("/"));
  const isNested = ({ nodeId, volume }: ChangeableData) =>
    paths.some((outer) => outer.nodeId === nodeId && isInsideDirectory(outer.volume, volume));
  return [...unique.values()].filter((data) => !isNested(data));
}

/** Shared storage has no location, and lost data has nothing to save. */
export function listOwnData(state: ClusterState, { spec }: Service): readonly ChangeableData[] {
  const isServer = isServerSpec(spec) && ({ isServer: true } as const);
  return listWrittenMounts(state, spec).flatMap((mount) => {
    const { name, service, slot } = mount;
    return listUsedLocations(state, mount, spec.namespace)
      .filter(({ hasData, lost }) => hasData && !lost)
      .map((location) => {
        const { source: volume = name, nodeId } = location;
        return { name, volume, nodeId, service, slot, location, ...isServer };
      });
  });
}

function listWrittenMounts(state: ClusterState, spec: ServiceSpec): readonly StorageMount[] {
  return serviceStorageMounts(state, spec).filter(
    (mount) => mount.isWritten && (mount.spec === undefined || mayHoldData(mount.spec)),
  );
}

/** A host path is bound per service, so one that is new to it finds it under its other users. */
function listUsedLocations(state: ClusterState, mount: StorageMount, namespace: string) {
  const own = listLocations(state, mount);
  if (own.length > 0 || mount.kind !== "path") return own;
  const all = state.storage?.get(mount.name)?.locations ?? [];
  return all.filter(({ users }) => users.some((key) => key.startsWith(`${namespace}/`)));
}

function isServerSpec({ mode, template }: ServiceSpec): boolean {
  return !isJobMode(mode) && isDatabase(template);
}

const serversByProject = new WeakMap<readonly Service[], readonly Service[]>();

/** The other members of a database's store count, since they go back only together. */
function listUsedDatabases(state: ClusterState, service: Service): readonly Service[] {
  const { spec } = service;
  if (isServerSpec(spec))
    return selectRelatedPeers(service, listStorePeers(state, serviceKeyOf(spec)));
  const project = listProjectServices(state, spec.namespace);
  const servers = serversByProject.getOrInsertComputed(project, () =>
    project.filter((each) => isServerSpec(each.spec)),
  );
  if (servers.length === 0) return [];
  const relatives = [service, ...listWaitingServices(state.services, service)];
  return servers.filter(({ spec: server }) => {
    const clients = listNamedClients(project, server);
    // Its name may be in a secret, a file or an image, or a pooler stands in between.
    if (clients.size === 0) return mayConnect(state, spec, server);
    return relatives.some((each) => clients.has(repositoryOf(each.spec.template.image)));
  });
}

const clientsByProject = new WeakMap<readonly Service[], Map<ServiceSpec, ReadonlySet<string>>>();

/** The images of the services that name a database. A worker has that of its application. */
function listNamedClients(project: readonly Service[], server: ServiceSpec): ReadonlySet<string> {
  const known = clientsByProject.getOrInsertComputed(project, () => new Map());
  return known.getOrInsertComputed(server, () => {
    const clients = project
      .map(({ spec }) => spec)
      .filter((spec) => !isServerSpec(spec) && namesServer(spec, server));
    if (clients.some(({ template }) => isPooler(template))) return new Set();
    return new Set(clients.map(({ template }) => repositoryOf(template.image)));
  });
}

function namesServer(client: ServiceSpec, server: ServiceSpec): boolean {
  const isDependent = client.dependsOn?.some(({ service }) => service === server.name) ?? false;
  return isDependent || refersTo(client, server);
}

type Place = { readonly volume: string; readonly service: ServiceKey; readonly nodeId: NodeId };
export type WatchedData = readonly (Place & Pick<SavedData, "isServer">)[];

/** Whether a service mounts some data, or a directory in or around it, for writing. */
export function writesTo(state: ClusterState, spec: ServiceSpec, { volume }: Place): boolean {
  return serviceStorageMounts(state, spec).some(({ name, kind, isWritten }) => {
    if (!isWritten) return false;
    if (name.includes("{{")) return true;
    if (kind !== "path") return name === volume;
    return name === volume || isInsideDirectory(name, volume) || isInsideDirectory(volume, name);
  });
}

/**
 * Whether a running task of a service can cause writes to the data of a release. A database that
 * the release leaves as it is writes only for its clients.
 */
export function mayCauseWrites(
  state: ClusterState,
  spec: ServiceSpec,
  { data, updated }: { readonly data: WatchedData; readonly updated: readonly ServiceKey[] },
): boolean {
  const key = serviceKeyOf(spec);
  if (updated.includes(key)) return true;
  const servers = data.filter(({ isServer, service }) => isServer && !updated.includes(service));
  if (servers.some(({ service }) => service === key)) return isReachableFromOutside(spec);
  if (data.some((place) => writesTo(state, spec, place))) return true;
  return servers.some(({ service }) => {
    const server = state.services.get(service)?.spec;
    return server !== undefined && mayConnect(state, spec, server);
  });
}

function isReachableFromOutside({ ports, ingress, template }: ServiceSpec): boolean {
  const hasPorts = ports.length + ingress.length + template.hostPorts.length > 0;
  return hasPorts || template.networkMode === "host";
}
