// Decides whether a PostgreSQL can get a new major version, and finds the data to replace.

import { ApiError } from "../../../api/contract/index.ts";
import {
  compareFileFormats,
  findDeclaredDataPath,
  parseDatabaseVersion,
} from "../../../model/spec/database-server.ts";
import { containersOf, type ServiceSpec, withoutPin } from "../../../model/spec/index.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import { backupSpecOf } from "../../../model/state/backups/volume-backups.ts";
import { findDatabaseData, findServer } from "../../../model/state/databases/database-data.ts";
import {
  areRevisionsEquivalent,
  type ClusterState,
  describeData,
  findLocation,
  type Service,
  serviceKeyOf,
  tasksOf,
} from "../../../model/state/index.ts";
import { findStore } from "./members.ts";

/**
 * Undefined if the service has the version of `spec` already. Its node checks the rest.
 * @throws ApiError if it cannot be upgraded.
 */
export function chooseUpgrade(state: ClusterState, spec: ServiceSpec) {
  const key = serviceKeyOf(spec);
  const refuse = (problem: string) => new ApiError("conflict", `Cannot upgrade ${key}. ${problem}`);
  const service = state.services.get(key);
  if (service === undefined)
    throw new ApiError("not_found", `${key} is not deployed. See: skein ls`);
  const present = findDatabaseData(state, service.spec, service.spec.template, 1);
  const location = present && findLocation(state, present.mount);
  const server = findServer(spec);
  const product = server && (parseDatabaseVersion(server.image)?.product ?? "PostgreSQL");
  if (!present || !location || !server || product !== "PostgreSQL")
    throw refuse("It is no PostgreSQL with data on a node's disk.");
  const isUpdating = tasksOf(state, key).some(
    ({ desired, revision }) =>
      desired === "running" && !areRevisionsEquivalent(service, revision, service.revision),
  );
  if (isUpdating)
    throw refuse(`Its last update has not finished. Undo that: skein rollback ${key}`);

  const change = compareFileFormats(server, present);
  if (change === "same") return undefined;
  if (change === "older")
    throw refuse(`${withoutPin(server.image)} is older than ${withoutPin(present.image)}.`);
  const { name: volume, kind } = present.mount;
  if (kind === "image")
    throw refuse(
      "Its data is in an anonymous volume. First mount a named volume there, with the present image.",
    );
  const next = findDatabaseData(state, spec, spec.template, 1);
  if (next?.mount.name !== volume || next.target === undefined)
    throw refuse(`The file has to mount ${describeData(volume)} over the new data directory.`);
  const store = findStore(state, { volume, location, backup: undefined, isAlone: false });
  const isAlone = store?.members.length === 1 && store.services.length === 1;
  if (!isAlone || !hasOneReplica(service) || locationsOfData(state, volume).length > 1)
    throw refuse("It has several replicas, or other servers belong to it.");
  if (service.spec.isStopped)
    throw refuse(`It has to run for its dump. Start it: skein start ${key}`);

  const path = findDeclaredDataPath(server);
  const container = findServerName(service.spec);
  if (container !== findServerName(spec)) throw refuse("Its container has to keep its name.");
  return {
    store: { ...store, volumes: [volume] },
    volume,
    location,
    dump: { type: "postgres", file: "dump.sql", ...(container && { container }) } as const,
    revision: { from: service.revision, to: service.revision + 1, image: server.image },
    upgrade: {
      target: next.target,
      ...(path !== undefined && { path }),
      ...(server.pullPolicy !== undefined && { pullPolicy: server.pullPolicy }),
      ...(backupSpecOf(state, volume) &&
        !state.clusterBackup?.isPaused && { hasBackups: true as const }),
    },
  };
}

function hasOneReplica({ spec: { mode } }: Service): boolean {
  return mode.kind !== "replicated" || mode.replicas <= 1;
}

/** Undefined for the main container. */
function findServerName(spec: ServiceSpec): string | undefined {
  const { image } = findServer(spec) ?? {};
  if (image === spec.template.image) return undefined;
  return containersOf(spec.template).find(({ template }) => template.image === image)?.name;
}
