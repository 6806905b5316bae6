// Where services write to their storage. The records keep that for a removed service, until another
// takes its place. See docs/design/storage.md#abandoned-data.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { selectIndex } from "../../../lib/map-index.ts";
import { isDataDirectory } from "../../spec/database.ts";
import { parseDatabaseVersion } from "../../spec/database-server.ts";
import { builtImageName } from "../../spec/images/build-spec.ts";
import { isJobMode, repositoryOf, type ServiceSpec, withoutPin } from "../../spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { findDatabaseData, findServer } from "../databases/database-data.ts";
import { findLocation, storageOf } from "./storage.ts";
import { withRecords } from "./storage-changes.ts";
import { listCoveredTargets, replicaStorage, type StorageMount } from "./storage-mounts.ts";
import type { StorageRecord, StorageUse } from "./storage-record.ts";

const maxFormerUses = 100;
const formerUsesByName = selectIndex(({ formerUses }: StorageRecord) => formerUses);

/** The first replica stands for all. */
export function listStorageUses(state: ClusterState, spec: ServiceSpec): readonly StorageUse[] {
  const image = mainImageOf(spec);
  const database = findDatabaseMount(state, spec);
  return replicaStorage(state, spec, spec.template, 1).flatMap((mount) => {
    const { name, service } = mount;
    const use = { name, service, image, isDatabase: name === database?.name };
    return listWrittenTargets(state, mount).map((target) => ({ ...use, target }));
  });
}

function listWrittenTargets(state: ClusterState, mount: StorageMount): readonly string[] {
  const { spec, isWritten, isRoaming, coveredTargets = [] } = mount;
  // A configuration file stays one, even if its program rewrites it.
  if (!isWritten || (isRoaming && spec?.delivery?.isFile)) return [];
  if (spec !== undefined) return [spec.target];
  return (findLocation(state, mount)?.imageVolumes ?? [])
    .filter(({ isDetached, target }) => !isDetached && !coveredTargets.includes(target))
    .map(({ target }) => target);
}

/** The storage of a database's files. Its other mounts, as for dumps, do not stand in for it. */
function findDatabaseMount(state: ClusterState, spec: ServiceSpec): StorageMount | undefined {
  const data = findDatabaseData(state, spec, spec.template, 1);
  if (data === undefined) return undefined;
  if (data.directory !== undefined || isDataDirectory(data.target ?? "")) return data.mount;
  return replicaStorage(state, spec, spec.template, 1).find(({ kind }) => kind === "image");
}

function mainImageOf(spec: ServiceSpec): string {
  return withoutPin((findServer(spec) ?? spec.template).image);
}

export function runsSameProgram(spec: ServiceSpec, { service, image }: StorageUse): boolean {
  const { namespace, name } = splitServiceKey(service);
  if (namespace !== spec.namespace) return false;
  const own = mainImageOf(spec);
  // A built image is named after its service, so its name changes with a rename.
  if (repositoryOf(image) === builtImageName(namespace, name))
    return repositoryOf(own) === builtImageName(namespace, spec.name);
  const product = parseDatabaseVersion(image)?.product;
  if (product !== undefined) return product === parseDatabaseVersion(own)?.product;
  return repositoryOf(image) === repositoryOf(own);
}

/** Whether a service writes other files in place of those of a use, and to which storage. */
export function findReplacement(state: ClusterState, spec: ServiceSpec, use: StorageUse) {
  const mounts = replicaStorage(state, spec, spec.template, 1);
  const mount = mounts.find((each) => each.spec?.target === use.target);
  if (mount !== undefined) return { isReplaced: true, mount };
  // Each task of a blue-green or global service gets new anonymous volumes.
  const staysAnonymous =
    use.name === serviceKeyOf(spec) && !listCoveredTargets(spec.template).includes(use.target);
  if (staysAnonymous) return { isReplaced: true, mount: undefined };
  const isReplaced = use.isDatabase && findServer(spec) !== undefined && runsSameProgram(spec, use);
  return { isReplaced, mount: isReplaced ? findDatabaseMount(state, spec) : undefined };
}

/** The recorded uses of the services that are removed. */
export function listFormerUses(state: ClusterState): readonly StorageUse[] {
  const uses = [...formerUsesByName(storageOf(state)).values()].flat();
  return uses.filter(({ service }) => !state.services.has(service));
}

/** Which of the uses of absent services a new service continues, under its name or another. */
export function selectInheritedUses(
  spec: ServiceSpec,
  uses: readonly StorageUse[],
  submitted: ReadonlySet<ServiceKey>,
) {
  if (!hasSuccessors(spec)) return [];
  const own = uses.filter(({ service }) => service === serviceKeyOf(spec));
  // Kubernetes objects arrive one at a time, so the absence of a workload says nothing.
  if (own.length > 0 || spec.owner !== undefined) return own;
  return uses.filter((use) => !submitted.has(use.service) && runsSameProgram(spec, use));
}

/** A job without a schedule ends by itself, and nothing takes its place. */
export function hasSuccessors({ mode, schedule }: ServiceSpec): boolean {
  return !isJobMode(mode) || schedule !== undefined;
}

/** Records the uses of services that are being removed. An orphan has had its turn with its deploy. */
export function withFormerUses(state: ClusterState, keys: readonly ServiceKey[]): ClusterState {
  const specs = keys
    .flatMap((key) => state.services.get(key)?.spec ?? [])
    .filter((spec) => hasSuccessors(spec) && !spec.awaitsRemoval);
  if (specs.length === 0) return state;
  const removed = new Set(specs.map(serviceKeyOf));
  const added = specs.flatMap((spec) => listStorageUses(state, spec));
  return editUses(state, ({ service }) => removed.has(service), added);
}

/** Forgets the uses that the new services among `specs` take over. */
export function withoutInheritedUses(state: ClusterState, specs: readonly ServiceSpec[]) {
  const created = specs.filter((spec) => !state.services.has(serviceKeyOf(spec)));
  const former = created.length > 0 ? listFormerUses(state) : [];
  const submitted = new Set(specs.map(serviceKeyOf));
  const inherited = created.flatMap((spec) =>
    selectInheritedUses(spec, former, submitted).filter(
      (use) => use.service === serviceKeyOf(spec) || findReplacement(state, spec, use).isReplaced,
    ),
  );
  return inherited.length > 0 ? editUses(state, (use) => inherited.includes(use), []) : state;
}

function editUses(
  state: ClusterState,
  isDropped: (use: StorageUse) => boolean,
  added: readonly StorageUse[],
): ClusterState {
  const records = storageOf(state);
  const dropped = [...formerUsesByName(records).values()].flat().filter(isDropped);
  const addedByName = Map.groupBy(added, ({ name }) => name);
  const changes = [...dropped, ...added].flatMap(({ name }) => {
    const record = records.get(name);
    if (record === undefined) return [];
    const kept = record.formerUses?.filter((use) => !isDropped(use)) ?? [];
    const formerUses = [...kept, ...(addedByName.get(name) ?? [])].slice(-maxFormerUses);
    return [[name, { ...record, formerUses }] as const];
  });
  return withRecords(state, changes);
}
