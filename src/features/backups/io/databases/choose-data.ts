// Chooses the backup or snapshot of each volume of a database, and the node that gets it.

import { ApiError } from "../../../../api/contract/index.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { restorePointsOf } from "../../../../model/state/databases/database-record.ts";
import {
  type ClusterNode,
  type ClusterState,
  findLocation,
  nodeName,
  recordNameOf,
  storageOf,
} from "../../../../model/state/index.ts";
import { groupOfVolume } from "../../../../model/state/replication/groups.ts";
import type { StorageMount } from "../../../../model/state/volumes/storage-mounts.ts";
import { findNode } from "../../../volumes/io/find-volumes.ts";
import { isBackupOf, toBackupSubject } from "../../claim-backups.ts";
import {
  findSourceVolume,
  findStore,
  type Member,
  type Store,
} from "../../restore-plan/members.ts";
import { chooseRestoreTarget } from "../../restore-target.ts";
import { describeUnloadedDump, hasSiblings, needsDump, replicaOf } from "../../volume-snapshot.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseSource, fetchBackups, inspectTarget, resolveAccess } from "../backup-requests.ts";
import { planDump } from "./plan-dump.ts";

type Request = RouteRequest<"beginRestore">;

type Chosen = {
  readonly store: Store;
  readonly data: readonly RestoredData[];
  readonly warnings: readonly string[];
};

/** The backup of a member's main volume. `all` also has those of its siblings. */
type MemberBackup = {
  readonly member: Member;
  readonly node: ClusterNode;
  readonly repository: string;
  readonly backup: BackupView;
  readonly all: readonly BackupView[];
};

/** Undefined if the request is for plain files, or for a volume that no service will use. */
export async function chooseData(context: BackupContext, request: Request) {
  if (request.body.snapshots) return chooseSnapshots(context.state.get(), request);
  return await chooseBackups(context, request);
}

async function chooseBackups(
  context: BackupContext,
  request: Request,
): Promise<Chosen | undefined> {
  const { params, body } = request;
  const { as: volume = params.volume } = body;
  const state = context.state.get();
  if (locationsOfData(state, volume).length === 0) return undefined;
  const { location, node } = chooseTarget(context, { ...body, volume });
  // The data stays in use on its own node, until that is removed.
  if (location === undefined || (location.nodeId !== node.id && !location.lost)) return undefined;
  const source = body.as === undefined ? location : findSourceLocation(state, request);
  const { backup, warning, all, repository } = await chooseSource(context, request, {
    node,
    location: source,
  });
  // Undoing an update gives all replicas the old image, so none may keep converted files.
  const undoes = restorePointsOf(location.database).find(({ id }) => id === backup.id)?.image;
  const isAlone = (body.node ?? body.replica) !== undefined && undoes === undefined;
  const store = findStore(state, { volume, location, backup, isAlone });
  const isPlain = !store?.isServer && backup.database === undefined && body.as === undefined;
  if (store === undefined || isPlain || backup.isArchive) return undefined;
  const [member, ...peers] = store.members;
  const named = { member, node, repository, backup, all };
  const sourceNamespace = body.as === undefined ? undefined : findOwner(state, backup);
  const members = [named];
  for (const peer of peers)
    members.push(await chooseForPeer(context, request, { peer, named, sourceNamespace, undoes }));
  const data: RestoredData[] = [];
  const warnings = warning === undefined ? [] : [warning];
  for (const chosen of members) {
    const planned = await planMember(context, request, { ...chosen, sourceNamespace });
    data.push(...planned.data);
    warnings.push(...planned.warnings);
  }
  if (!store.isServer && backup.siblings.length > 0)
    warnings.push(`${backup.siblings.join(", ")} will not go back with it`);
  return { store, data, warnings };
}

function chooseTarget(
  context: BackupContext,
  { volume, node, replica, lineage }: Request["body"] & { readonly volume: string },
) {
  const facts = { state: context.state.get(), observations: context.observations.get() };
  const given = node === undefined ? undefined : findNode(context, node);
  return chooseRestoreTarget(facts, { volume, replica, lineage, node: given });
}

function findSourceLocation(state: ClusterState, { params, body: { replica } }: Request) {
  return locationsOfData(state, params.volume).find(
    (location) => replicaOf(location) === (replica ?? replicaOf(location)),
  );
}

function findOwner(state: ClusterState, { namespace, volume }: BackupView) {
  return namespace ?? storageOf(state).get(recordNameOf(state, volume))?.namespace;
}

type Peer = {
  readonly peer: Member;
  readonly named: MemberBackup;
  readonly sourceNamespace: string | undefined;
  /** The image from before the update that the restore undoes. */
  readonly undoes: string | undefined;
};

/** Members are backed up one after another, so each gets its backup that is closest in time. */
async function chooseForPeer(
  context: BackupContext,
  { body, within, signal }: Request,
  { peer, named, sourceNamespace, undoes }: Peer,
): Promise<MemberBackup> {
  const state = context.state.get();
  const location = findLocation(state, peer.main);
  const replica = location && replicaOf(location);
  const { node } = chooseTarget(context, { volume: peer.main.name, replica });
  const volume = findSourceVolume(state, peer.main, sourceNamespace);
  const access = resolveAccess(context, volume, body);
  const all = await fetchBackups(context, { volume, access, node, within }, { signal });
  const subject = toBackupSubject(state, volume);
  const distanceOf = ({ atMs }: BackupView) => Math.abs(atMs - named.backup.atMs);
  const point = restorePointsOf(location?.database).findLast(({ image }) => image === undoes);
  const [backup] = all
    .filter(({ id, atMs }) => point === undefined || id === point.id || atMs <= point.atMs)
    .filter((other) => isBackupOf(subject, other) && other.replica === replica)
    .filter((other) => other.cluster === named.backup.cluster && hasSiblings(all, other))
    .sort((a, b) => distanceOf(a) - distanceOf(b));
  if (backup !== undefined)
    return { member: peer, node, repository: access.repository, backup, all };
  throw new ApiError(
    "not_found",
    `${peer.main.service} belongs to the same store, but ${volume} has no backup. To restore ${named.member.main.name} alone, add --node ${named.node.name}.`,
  );
}

async function planMember(
  context: BackupContext,
  { signal }: Request,
  chosen: MemberBackup & { readonly sourceNamespace: string | undefined },
) {
  const { member, node, repository, backup, all, sourceNamespace } = chosen;
  const state = context.state.get();
  const pairs = new Map([[member.main, backup]]);
  const warnings: string[] = [];
  for (const mount of member.others) {
    const subject = toBackupSubject(state, findSourceVolume(state, mount, sourceNamespace));
    const sibling = all.find(
      (other) =>
        isBackupOf(subject, other) &&
        other.atMs === backup.atMs &&
        other.cluster === backup.cluster &&
        other.replica === backup.replica,
    );
    if (sibling !== undefined) pairs.set(mount, sibling);
    else if (mount.kind !== "image")
      warnings.push(`${mount.name} has no backup of the same instant, and stays as it is`);
  }
  const siblings = [...pairs.values()];
  const data: RestoredData[] = [];
  for (const [mount, own] of pairs) {
    const { presentData } = await inspectTarget(context, mount.name, node, { signal });
    const lineage = findLocation(state, mount, node.id)?.backup?.lineage;
    const group = presentData === "kept" && groupOfVolume(state, mount.name)?.id;
    const dump = planDump(state, mount, own, siblings);
    data.push({
      ...describeMount(mount, node.name),
      source: own.volume,
      repository,
      id: own.id,
      atMs: own.atMs,
      ...(presentData && { hadData: true }),
      ...(lineage && { lineage }),
      ...(group && { group }),
      ...(dump && { dump }),
    });
  }
  if (data.some(({ dump }) => dump)) return { data, warnings };
  if (needsDump(backup)) warnings.push(describeUnloadedDump(backup, member.main.name));
  else if (backup.method === "live")
    warnings.push(`backup ${backup.id} was read while in use, so check the database`);
  return { data, warnings };
}

/** All volumes of a pool go back together, so one entry stands for them. */
function chooseSnapshots(state: ClusterState, { params, body }: Request): Chosen | undefined {
  const { volume } = params;
  const [location] = locationsOfData(state, volume);
  const isAlone = body.node !== undefined;
  const store = findStore(state, { volume, location, backup: undefined, isAlone });
  if (!store?.isServer) return undefined;
  const data = store.members.map(({ main }): RestoredData => {
    const group = groupOfVolume(state, main.name);
    const snapshot = body.snapshots?.find((given) => given.volume === main.name);
    if (group === undefined || (snapshot === undefined && !body.dryRun))
      throw new ApiError(
        "conflict",
        `${main.service} belongs to the same store, but ${main.name} has no snapshot. Restore a backup, or copy the snapshot with --as NAME.`,
      );
    return {
      ...describeMount(main, nodeName(state, group.primary)),
      source: main.name,
      id: snapshot?.id ?? "",
      atMs: snapshot?.atMs ?? body.snapshots?.[0]?.atMs ?? 0,
      hadData: true,
      group: group.id,
    };
  });
  const others = data.flatMap(({ volume: main }) =>
    (groupOfVolume(state, main)?.volumes ?? []).filter((name) => name !== main),
  );
  return {
    store,
    data,
    warnings: others.length > 0 ? [`${others.join(", ")} will go back with it`] : [],
  };
}

function describeMount({ name, service, slot }: StorageMount, node: string) {
  return { volume: name, node, service, slot };
}
