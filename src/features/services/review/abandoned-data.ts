// Refuses a deploy that starts a service on empty storage in place of data that stays unused.
// See docs/design/storage.md#abandoned-data.

import type { Abortable, NodeId } from "../../../lib/index.ts";
import { parseDatabaseVersion, upgradesFiles } from "../../../model/spec/database-server.ts";
import { type ServiceSpec, storageKind } from "../../../model/spec/index.ts";
import { isImageForced, listLeftData } from "../../../model/spec/overrides.ts";
import { claimSpecsOf } from "../../../model/state/claims/claim-mounts.ts";
import { findServer } from "../../../model/state/databases/database-data.ts";
import {
  type ClusterState,
  findLocation,
  replicaStorage,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
  storageOf,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { StorageUse } from "../../../model/state/volumes/storage-record.ts";
import {
  findReplacement,
  hasSuccessors,
  listFormerUses,
  listStorageUses,
  runsSameProgram,
  selectInheritedUses,
} from "../../../model/state/volumes/storage-uses.ts";
import { type Abandoned, describeRefusal, describeWarning } from "./describe-abandoned-data.ts";
import { type Finding, toWarnings } from "./finding.ts";
import { isRollback, type ProposedChange } from "./proposed-change.ts";

/** For each node that responds, those of some volumes and host paths that have files there. */
type Files = ReadonlyMap<NodeId, readonly string[]>;
export type FindFiles = (sources: readonly string[], options: Abortable) => Promise<Files>;

export async function reviewAbandonedData(
  change: ProposedChange,
  { findFiles }: { readonly findFiles: FindFiles },
  options: Abortable,
): Promise<readonly Finding[]> {
  const { before, specs } = change;
  const isAnyNew = specs.some((spec) => !before.services.has(serviceKeyOf(spec)));
  const absent = isAnyNew ? listAbsentUses(change) : [];
  const candidates = specs.flatMap((spec) => {
    const deployed = before.services.get(serviceKeyOf(spec))?.spec;
    const uses = deployed
      ? listStorageUses(before, deployed)
      : selectInheritedUses(spec, absent, change.services);
    return uses.flatMap((use) => findAbandoned(change, spec, use) ?? []);
  });
  const refusable = candidates.filter((each) => mayRefuse(change, each));
  const sources = refusable.flatMap(({ source, mount }) => [source, mount?.name ?? source]);
  const files: Files = sources.length > 0 ? await findFiles(sources, options) : new Map();
  return candidates.flatMap((each): readonly Finding[] => {
    const { use, source, location, mount } = each;
    const others = mount ? listData(before, mount.name) : [];
    // A folder that a deploy uses in place is adopted whether or not it has files.
    const wasUsed = others.some(({ users }) => mount?.kind !== "path" || users.length > 0);
    const warnings = wasUsed ? [] : toWarnings([describeWarning(before, each)]);
    if (!refusable.includes(each)) return warnings;
    if (!hasFiles(before, files, { ...use, source }, location)) return [];
    if (mount && files.values().some((names) => names.includes(mount.name))) return warnings;
    if (mount && others.some((other) => hasFiles(before, files, mount, other))) return [];
    const message = describeRefusal(before, each);
    return [{ kind: "error", code: "conflict", message, isFinal: true }];
  });
}

/** The record counts where no node can tell, as for a pool, whose files are outside the engine. */
function hasFiles(
  state: ClusterState,
  files: Files,
  { name, source = name }: { readonly name: string; readonly source?: string },
  { nodeId, lost }: StorageLocation,
): boolean {
  if (lost || source.includes("{{") || groupOfVolume(state, name) !== undefined) return true;
  return files.get(nodeId)?.includes(source) ?? true;
}

/** The uses of the services that were removed, or that the deploy lacks. */
function listAbsentUses({ before, services, specs }: ProposedChange): readonly StorageUse[] {
  const namespaces = new Set(specs.map(({ namespace }) => namespace));
  const ofDeployed = [...before.services.values()]
    .filter(({ spec }) => namespaces.has(spec.namespace) && !services.has(serviceKeyOf(spec)))
    .flatMap(({ spec }) => (hasSuccessors(spec) ? listStorageUses(before, spec) : []));
  return [...ofDeployed, ...listFormerUses(before)];
}

/** Undefined if a use has no data, or the service keeps it, or may leave it. */
function findAbandoned(
  change: ProposedChange,
  spec: ServiceSpec,
  use: StorageUse,
): Abandoned | undefined {
  const { before, after, specs } = change;
  // Unrelated projects use the same host path on different nodes.
  const location = listData(before, use.name).find(
    ({ users }) =>
      !use.name.startsWith("/") || users.some((key) => key.startsWith(`${spec.namespace}/`)),
  );
  if (location === undefined || location.lost || isKept(after, spec, use)) return undefined;
  const anonymous = location.imageVolumes?.find(({ target }) => target === use.target);
  const source = anonymous?.name ?? location.source ?? use.name;
  if (specs.flatMap(listLeftData).includes(source)) return undefined;

  const { isReplaced, mount: next } = findReplacement(after, spec, use);
  const own = next && findLocation(before, next)?.imageVolumes;
  if (own?.some(({ target }) => target === use.target)) return undefined;
  const mount = next?.kind === "image" ? undefined : next;
  const isRemovedNow = before.services.has(use.service) && !after.services.has(use.service);
  const isRelated = use.service === serviceKeyOf(spec) || isRemovedNow || anonymous !== undefined;
  return isReplaced || isRelated ? { spec, use, source, location, mount, isReplaced } : undefined;
}

/** Whether the service goes on using the data, or after a rename any that may be the successor. */
function isKept(state: ClusterState, spec: ServiceSpec, use: StorageUse): boolean {
  const isUser = (heir: ServiceSpec) =>
    replicaStorage(state, heir, heir.template, 1).some(
      ({ name, coveredTargets }) => name === use.name && !coveredTargets?.includes(use.target),
    );
  if (use.service === serviceKeyOf(spec)) return isUser(spec);
  return state.services
    .entries()
    .some(([key, { spec }]) => key !== use.service && runsSameProgram(spec, use) && isUser(spec));
}

/** Whether the harm is certain, once the nodes have found files only in the old storage. */
function mayRefuse({ before, after, commands }: ProposedChange, abandoned: Abandoned): boolean {
  const { spec, use, mount, isReplaced } = abandoned;
  // A rollback is the way out of an outage.
  if (!isReplaced || commands.some(isRollback)) return false;
  // The other service runs on, and may be no predecessor.
  if (use.service !== serviceKeyOf(spec) && after.services.has(use.service)) return false;
  // As on Kubernetes, a new claim or workload starts empty. A claim may also be bound to data later.
  if (claimSpecsOf(spec.template).length > 0) return false;
  if (spec.owner !== undefined && !before.services.has(use.service)) return false;
  const server = findServer(spec);
  if (server !== undefined && isImageForced(spec, server.image)) return false;
  if (mount === undefined) return true;
  if (mount.kind === "volume" && server && needsDump(use.image, server.image)) return false;
  return !mayBringFiles(before, mount, use);
}

/** A new volume for another major version of PostgreSQL is how a dump gets loaded. */
function needsDump(earlier: string, image: string): boolean {
  const [from, to] = [earlier, image].map((each) => parseDatabaseVersion(each));
  if (from?.product !== "PostgreSQL" || upgradesFiles({ image })) return false;
  return from.numbers.join() !== to?.numbers.join();
}

/** Whether a mount may have files that no node can show before the start. */
function mayBringFiles(state: ClusterState, { isShared, spec }: StorageMount, use: StorageUse) {
  if (isShared || storageKind(spec?.driver) !== "engine") return true;
  // What a service writes to a synced folder never reaches the local one.
  if (storageOf(state).get(use.name)?.kind === "synced") return false;
  // The first piece is the listing, which is all that an empty directory has.
  return (spec?.delivery?.pieces.length ?? 0) > 1;
}

function listData(state: ClusterState, name: string): readonly StorageLocation[] {
  return (storageOf(state).get(name)?.locations ?? []).filter(({ hasData }) => hasData);
}
