// Chooses the backup or snapshot of a volume and of those that belong to it, and their nodes.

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
import { findNode } from "../../../volumes/io/find-volumes.ts";
import { isBackupOf, toBackupSubject } from "../../claim-backups.ts";
import {
  buildStore,
  findSourceVolume,
  findStore,
  type Member,
} from "../../restore-plan/members.ts";
import { planUndo } from "../../restore-plan/undo.ts";
import { chooseRestoreTarget } from "../../restore-target.ts";
import { hasSiblings, replicaOf } from "../../volume-snapshot.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseSource, fetchBackups, resolveAccess } from "../backup-requests.ts";
import { chooseProjectData } from "./choose-project-data.ts";
import { chooseReleaseData } from "./choose-release-data.ts";
import {
  type ChosenData,
  describeBackup,
  describePresentData,
  keepsReplacedData,
  warnOfLiveRead,
} from "./describe-data.ts";
import { planDump } from "./plan-dump.ts";

type Request = RouteRequest<"beginRestore">;

/** The backup of a member's main volume. `all` also has those of its siblings. */
type MemberBackup = {
  readonly member: Member;
  readonly node: ClusterNode;
  readonly repository: string;
  readonly backup: BackupView;
  readonly all: readonly BackupView[];
};

/** Undefined if there is neither a database to start nor data to keep. */
export async function chooseData(
  context: BackupContext,
  request: Request,
): Promise<ChosenData | undefined> {
  const { params, body } = request;
  const state = context.state.get();
  if (body.snapshots) return chooseSnapshots(state, request);
  const named = { name: params.volume, isScope: body.scope !== undefined };
  const undo = body.id === undefined ? undefined : planUndo(state, { ...named, id: body.id });
  const kept = undo ?? (await chooseReleaseData(context, request));
  if (kept && ((body.as ?? body.node ?? body.replica) !== undefined || (body.deleteFirst && !undo)))
    throw new ApiError(
      "invalid",
      undo
        ? "Replaced data can only return to its own place. Leave out --as, --node and --replica."
        : "A restore point can only return to its own place, whole. Leave out --as, --node, --replica and --delete-first.",
    );
  if (kept) return kept;
  return await (named.isScope ? chooseProjectData : chooseBackups)(context, request);
}

async function chooseBackups(
  context: BackupContext,
  request: Request,
): Promise<ChosenData | undefined> {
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
  if (backup.isArchive) return undefined;
  const warnings = warning === undefined ? [] : [warning];
  const isPlain = !store?.isServer && backup.database === undefined && body.as === undefined;
  if (store === undefined || isPlain) {
    const present = await describePresentData(context, volume, node, request);
    const isUnused = body.as !== undefined && store === undefined;
    if (!present.hadData || isUnused || !keepsReplacedData(state)) return undefined;
    const [service] = location.users;
    const origin = describeBackup(backup, repository);
    const data = [{ ...present, ...origin, slot: location.slot, ...(service && { service }) }];
    warnings.push(...warnOfLiveRead(backup, volume, false));
    return { store: buildStore(state, { data }, []), data, warnings };
  }
  const [member, ...peers] = store.members;
  const named = { member, node, repository, backup, all };
  const sourceNamespace = body.as === undefined ? undefined : findOwner(state, backup);
  const members = [named];
  for (const peer of peers)
    members.push(await chooseForPeer(context, request, { peer, named, sourceNamespace, undoes }));
  const data: RestoredData[] = [];
  for (const chosen of members) {
    const planned = await planMember(context, request, { ...chosen, sourceNamespace });
    data.push(...planned.data);
    warnings.push(...planned.warnings);
    if (!planned.data.some(({ dump }) => dump))
      warnings.push(...warnOfLiveRead(chosen.backup, chosen.member.main.name, store.isServer));
  }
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
    const { name, service, slot } = mount;
    const present = await describePresentData(context, name, node, { signal });
    const dump = planDump(state, mount, own, siblings);
    data.push({
      ...present,
      ...describeBackup(own, repository),
      service,
      slot,
      ...(dump && { dump }),
    });
  }
  return { data, warnings };
}

/** All volumes of a pool go back together, so one entry stands for them. */
function chooseSnapshots(state: ClusterState, { params, body }: Request): ChosenData | undefined {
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
      volume: main.name,
      node: nodeName(state, group.primary),
      service: main.service,
      slot: main.slot,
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
