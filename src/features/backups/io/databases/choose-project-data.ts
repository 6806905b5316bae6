// Decides what the restore of a project or a service does with each of its volumes, and on which node.

import { ApiError } from "../../../../api/contract/index.ts";
import { hasReason } from "../../../../api/contract/problem.ts";
import type { BackupView } from "../../../../api/contract/storage/volume-backups.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import { shellQuoteIfNeeded } from "../../../../lib/index.ts";
import { locationsOfData } from "../../../../model/state/backups/data-locations.ts";
import type { RestoredData } from "../../../../model/state/backups/restore-record.ts";
import {
  type ClusterNode,
  type ClusterState,
  describeLoss,
  locationNodeName,
} from "../../../../model/state/index.ts";
import { toBackupSubject } from "../../claim-backups.ts";
import { buildStore, findSourceVolume, findStore } from "../../restore-plan/members.ts";
import { chooseProjectBackup, type Part } from "../../restore-plan/project-backup.ts";
import {
  listProjectData,
  listUnwrittenFolders,
  mayStartEmpty,
  type ProjectData,
} from "../../restore-plan/project-data.ts";
import { chooseRestoreTarget } from "../../restore-target.ts";
import { replicaOf } from "../../volume-snapshot.ts";
import type { BackupContext } from "../backup-peers.ts";
import { fetchBackups, resolveAccess } from "../backup-requests.ts";
import {
  type ChosenData,
  describeBackup,
  describePresentData,
  warnOfLiveRead,
} from "./describe-data.ts";
import { planDump } from "./plan-dump.ts";

type Request = RouteRequest<"beginRestore">;

/** `backup` is absent for data that starts empty. */
type Target = ProjectData & {
  readonly backup?: BackupView;
  readonly repository?: string;
};

export async function chooseProjectData(
  context: BackupContext,
  request: Request,
): Promise<ChosenData> {
  const scope = request.body.as ?? request.params.volume;
  requireWholeScope(request);
  const state = context.state.get();
  const { targets, warnings } = await chooseTargets(context, request, scope);
  const owners = new Map(targets.map((target) => [target, findOwner(state, target)]));
  const nodes = new Map<Target, ClusterNode>();
  const data: RestoredData[] = [];
  for (const [target, { mount, service, slot, isServer }] of owners) {
    const { volume, location, backup, repository = "" } = target;
    const common = { slot, ...(service && { service }) };
    const emptied = { source: volume, id: "", atMs: 0, isEmptied: true } as const;
    if (backup === undefined && location.lost) {
      data.push({ ...common, ...emptied, volume, node: locationNodeName(state, location) });
      continue;
    }
    const node = chooseNode(context, target, nodes);
    nodes.set(target, node);
    const present = await describePresentData(context, volume, node, request);
    if (backup === undefined) {
      if (present.hadData) data.push({ ...common, ...present, ...emptied });
      continue;
    }
    const siblings = [...owners]
      .filter(([, owner]) => owner.service === service && owner.slot === slot)
      .flatMap(([other]) => other.backup ?? []);
    const dump = mount && planDump(state, mount, backup, siblings);
    data.push({
      ...common,
      ...present,
      ...describeBackup(backup, repository),
      ...(dump && { dump }),
    });
    const hasDump = mount && siblings.some((other) => planDump(state, mount, other, siblings));
    if (!hasDump) warnings.push(...warnOfLiveRead(backup, volume, isServer));
  }
  const servers = owners.values().filter(({ isServer }) => isServer);
  const store = buildStore(state, { data, scope }, [...servers.map(({ service }) => service)]);
  return { store, data, scope, warnings };
}

function requireWholeScope({ params, body }: Request): void {
  if ((body.node ?? body.replica ?? body.lineage) !== undefined)
    throw new ApiError(
      "invalid",
      `--node and --replica need one volume, but ${params.volume} is a ${body.scope}.`,
    );
  if (body.as === undefined) return;
  if (body.scope === "service" || body.as.includes("/") || body.as === params.volume)
    throw new ApiError(
      "invalid",
      "--as copies one volume into another, or a project into another namespace.",
    );
}

/** The data that has a backup comes first. */
async function chooseTargets(context: BackupContext, request: Request, scope: string) {
  const { params, body } = request;
  const state = context.state.get();
  const unwritten = body.as === undefined ? [] : listUnwrittenFolders(state, scope);
  const all = [...listProjectData(state, scope), ...unwritten];
  if (all.length === 0)
    throw new ApiError(
      "not_found",
      `${scope} has no data. Deploy it first, or see: skein restore --help`,
    );
  const parts = new Map<ProjectData, Part>();
  for (const data of all.filter(({ isForeign }) => !isForeign)) {
    const part = await fetchPart(context, request, data);
    if (part !== undefined) parts.set(data, part);
  }
  const wanted = { name: params.volume, id: body.id, atMs: body.atMs, nowMs: context.clock.now() };
  const { backups, warnings } = chooseProjectBackup([...parts.values()], wanted);
  const restored: Target[] = [];
  const emptied: Target[] = [];
  for (const data of all) {
    const { volume, location, isForeign } = data;
    const part = parts.get(data);
    const backup = part && backups.get(part);
    if (isForeign)
      warnings.push(`${volume} is shared with other projects or hosts, and stays as it is`);
    else if (backup?.isArchive)
      warnings.push(`${volume} is on a file server or of a plugin, and stays as it is`);
    else if (part && backup) restored.push({ ...data, backup, repository: part.repository });
    else if (mayStartEmpty(state, data)) emptied.push(data);
    else if (location.lost && data.mounts.length > 0) throw lostDataError(state, data);
    else if (location.hasData) warnings.push(`${volume} has no backup, and stays as it is`);
  }
  if (restored.length === 0)
    throw new ApiError("conflict", `Nothing of ${scope} can be restored: ${warnings.join("; ")}.`);
  return { targets: [...restored, ...emptied], warnings };
}

/** Undefined if the data has no repository to look in, or no counterpart in the project to copy. */
async function fetchPart(
  context: BackupContext,
  { params, body, within, signal }: Request,
  data: ProjectData,
): Promise<Part | undefined> {
  const state = context.state.get();
  const [mount] = data.mounts;
  const isCopy = body.as !== undefined;
  const volume = isCopy && mount ? findSourceVolume(state, mount, params.volume) : data.volume;
  if (isCopy && volume === data.volume) return undefined;
  const replica = replicaOf(data.location);
  const location = isCopy
    ? locationsOfData(state, volume).find((source) => replicaOf(source) === replica)
    : data.location;
  const access = findAccess(context, volume, body);
  if (access === undefined) return undefined;
  const mustBeComplete = (body.id ?? body.atMs ?? location?.backup?.success) === undefined;
  const all = await fetchBackups(context, { volume, access, mustBeComplete, within }, { signal });
  const { repository } = access;
  return { ...toBackupSubject(state, volume), repository, location, replica, all };
}

function findAccess(context: BackupContext, volume: string, body: Request["body"]) {
  try {
    return resolveAccess(context, volume, body);
  } catch (error) {
    const hadBackups = locationsOfData(context.state.get(), volume).some(({ backup }) => backup);
    if (hasReason(error, "no_backup") && !hadBackups && body.from === undefined) return undefined;
    throw error;
  }
}

function findOwner(state: ClusterState, { volume, location, backup, mounts }: Target) {
  const store = findStore(state, { volume, location, backup, isAlone: true });
  const mount = store?.members[0].main;
  const { service = location.users[0], slot = location.slot } = mount ?? mounts[0] ?? {};
  return { mount, service, slot, isServer: store?.isServer ?? false };
}

/** The lost data that one service has used together must come back on one node. */
function chooseNode(
  context: BackupContext,
  { volume, location }: Target,
  chosen: ReadonlyMap<Target, ClusterNode>,
): ClusterNode {
  const state = context.state.get();
  const unwritten = locationsOfData(state, volume).length === 0 && state.nodes.get(location.nodeId);
  if (unwritten) return unwritten;
  const [, tied] =
    chosen
      .entries()
      .find(
        ([{ location: other }]) =>
          location.lost &&
          other.nodeId === location.nodeId &&
          other.users.some((user) => location.users.includes(user)),
      ) ?? [];
  const facts = { state, observations: context.observations.get() };
  const wanted = { volume, replica: replicaOf(location), lineage: location.backup?.lineage };
  return chooseRestoreTarget(facts, { ...wanted, node: tied }).node;
}

function lostDataError(state: ClusterState, { volume, location }: ProjectData): ApiError {
  return new ApiError(
    "conflict",
    `${volume} has no backup, and its services could not start: ${describeLoss(state, volume, location)}. To start them without it, first: skein volume reset ${shellQuoteIfNeeded(volume)}`,
  );
}
