// Carries out the API's requests for backups, on the nodes that have the data and the secret.

import { ApiError, type VolumeView } from "../../../api/contract/index.ts";
import type {
  BackupSource,
  BackupStep,
  BackupView,
} from "../../../api/contract/storage/volume-backups.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { pausedMessage } from "../../../model/state/backups/cluster-backup.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import {
  describeUnfinishedRestore,
  findRestoreOfData,
} from "../../../model/state/backups/restores.ts";
import {
  backupSpecOf,
  restoreSpecOf,
  volumeBackups,
} from "../../../model/state/backups/volume-backups.ts";
import { type ClusterNode, nodeName, recordNameOf, storageOf } from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { findNode, listNodeVolumes, refuseExistingVolume } from "../../volumes/io/find-volumes.ts";
import { asApiError, isNodeDown } from "../../volumes/io/volume-rpc.ts";
import { findProject, listProjects } from "../batches.ts";
import { chooseBackup, requireRecordedBackup } from "../choose-backup.ts";
import { isBackupOf, toBackupSubject } from "../claim-backups.ts";
import { chooseRestoreTarget } from "../restore-target.ts";
import { filterOwnBackups } from "../tenant-backups.ts";
import type { BackupContext } from "./backup-peers.ts";
import { askNode } from "./inspect-data.ts";
import type { ListRequest } from "./node-backups.ts";
import type { RepositoryAccess } from "./open-repository.ts";

export async function listBackups(
  context: BackupContext,
  { params: { volume }, body, within, signal }: RouteRequest<"listVolumeBackups">,
) {
  const access = resolveAccess(context, volume, body);
  const all = await fetchBackups(context, { volume, access, within }, { signal });
  const subject = toBackupSubject(context.state.get(), volume);
  return {
    repository: access.repository,
    backups: all.filter((backup) => isBackupOf(subject, backup)),
  };
}

/** Backs up the volume's project. Other data that fails gets the step `failed`. */
export async function* backUpVolume(
  context: BackupContext,
  { params, body, within, signal }: RouteRequest<"backupVolume">,
): AsyncGenerator<BackupStep> {
  const { node, init = false, project: isForProject } = body;
  await context.catchUp({ signal });
  const state = context.state.get();
  // The volume that stands for a project may have no backups itself.
  const owner = storageOf(state).get(params.volume)?.namespace;
  const project = isForProject
    ? (listProjects(state).find(({ name }) => name === owner) ?? findProject(state, params.volume))
    : undefined;
  const volume = project?.members[0]?.volume ?? params.volume;
  if (backupSpecOf(state, volume) === undefined)
    throw new ApiError(
      "invalid",
      `${volume} has no \`x-backup\`, and the cluster's backup does not cover it. See: skein backup --status`,
    );
  if (state.clusterBackup?.isPaused) throw new ApiError("conflict", pausedMessage);
  const only = node === undefined ? undefined : findNode(context, node).id;
  const scope = project?.members ?? volumeBackups(state).filter((each) => each.volume === volume);
  if (!scope.some(({ location }) => location.nodeId === (only ?? location.nodeId)))
    throw new ApiError(
      "not_found",
      `${volume} has no data on ${node ?? "any node"}. See: skein volume locations`,
    );
  yield* context.backups.backUp(
    context.self,
    { volume, init, isForProject, node: only, within },
    { signal },
  );
  yield { step: "done", volume, node: context.local.node };
}

export async function* restoreBackup(
  context: BackupContext,
  request: RouteRequest<"restoreVolumeBackup">,
): AsyncGenerator<BackupStep> {
  const { params, body, author, signal } = request;
  await context.catchUp({ signal });
  const { as: volume = params.volume } = body;
  const unfinished = findRestoreOfData(context.state.get(), volume);
  if (unfinished) throw new ApiError("conflict", describeUnfinishedRestore(unfinished));
  const access = resolveAccess(context, params.volume, body);
  const { repository } = access;
  const { node, location } = chooseRestoreTarget(
    { state: context.state.get(), observations: context.observations.get() },
    {
      ...body,
      ...params,
      node: body.node === undefined ? undefined : findNode(context, body.node),
    },
  );
  const { mayExist, presentData } = await inspectTarget(context, volume, node, { signal });
  if (body.as !== undefined) await refuseExistingVolume(context, volume, { signal });
  if (presentData && !body.replace && !body.dryRun)
    throw new ApiError(
      "conflict",
      `The volume ${volume} on ${node.name} has data. Confirm its replacement, or restore under another name.`,
    );
  const { backup, warning } = await chooseSource(context, request, { node, location });
  yield { step: "chosen", volume, node: node.name, repository, presentData, backup, warning };
  if (body.dryRun) return;
  const replace = mayExist && body.replace === true;
  try {
    yield* context.backups.restore(
      node.id,
      { volume, access, backup, replace, author },
      { signal },
    );
  } catch (error) {
    const message = `The restore of ${volume} on ${node.name} failed. ${messageOf(error)}`;
    context.recordEvent("VolumeWorkFailed", volume, message);
    throw new ApiError(asApiError(error).code, message);
  }
}

/** `location` is the data whose backup is wanted, and `node` is the first to ask for the list. */
export async function chooseSource(
  context: BackupContext,
  { params, body, within, signal }: RouteRequest<"restoreVolumeBackup">,
  { node, location }: ReturnType<typeof chooseRestoreTarget>,
) {
  const access = resolveAccess(context, params.volume, body);
  const { repository } = access;
  // With nothing else to go by, an unreadable backup may be the one that is meant.
  const mustBeComplete = (body.id ?? body.atMs ?? location?.backup?.success) === undefined;
  const all = await fetchBackups(
    context,
    { ...params, access, node, mustBeComplete, within },
    { signal },
  );
  const subject = toBackupSubject(context.state.get(), params.volume);
  const request = { ...body, ...subject, repository, location };
  const choice = chooseBackup(all, request);
  requireRecordedBackup(all, choice.backup, { ...request, nowMs: context.clock.now() });
  return { ...choice, all, repository };
}

export async function inspectTarget(
  context: BackupContext,
  name: string,
  node: ClusterNode,
  options: Abortable,
) {
  const record = recordNameOf(context.state.get(), name);
  const own = locationsOfData(context.state.get(), name).find(({ nodeId }) => nodeId === node.id);
  const onDisk = own && (await askNode(context, { name: record, nodeId: node.id }, options));
  const isGone = onDisk === "missing" || onDisk === "empty";
  if (!name.includes("/")) {
    const [view] = await listNodeVolumes(context, node, { name }, options);
    return {
      mayExist: !!view,
      presentData: view && !isGone ? describeReplacement(context, view, node) : undefined,
    };
  }
  const mayExist = own !== undefined || name.startsWith("/");
  return { mayExist, presentData: own && !own.lost && !isGone ? "deleted" : undefined };
}

/** What a restore does with the volume's present data, if it has any. */
function describeReplacement(
  context: BackupContext,
  { name, status }: VolumeView,
  node: ClusterNode,
) {
  if (["lost", "incomplete", "standby"].includes(status)) return undefined;
  return groupOfVolume(context.state.get(), name)?.primary === node.id ? "kept" : "deleted";
}

export function resolveAccess(
  { state }: BackupContext,
  volume: string,
  source: BackupSource,
): RepositoryAccess {
  const spec = restoreSpecOf(state.get(), volume);
  const recorded = locationsOfData(state.get(), volume).find(({ backup }) => backup)?.backup;
  const {
    from: repository = (spec ?? recorded)?.repository,
    secret = spec?.secret,
    credentials,
  } = source;
  if (repository && credentials !== undefined) return { repository, credentials };
  if (repository && secret) return { repository, secret };
  const needed = repository
    ? "the repository's secret"
    : "the repository with --from, and its secret";
  throw new ApiError(
    "invalid",
    `No service has \`x-backup\` on a volume ${volume}. Name ${needed} with --secret or --secret-file.`,
    { reason: "no_backup" },
  );
}

type FetchRequest = ListRequest & {
  readonly node?: ClusterNode;
  /** The namespaces of a token that is confined to some. */
  readonly within: readonly string[] | undefined;
};

/** Asks the next node only if one lacks the secret, restic or the directory. */
export async function fetchBackups(
  context: BackupContext,
  { volume, access, node, mustBeComplete, within }: FetchRequest,
  options: Abortable,
): Promise<readonly BackupView[]> {
  const state = context.state.get();
  const holders = locationsOfData(state, volume).map(({ nodeId }) => nodeId);
  const nodes = [...new Set([...(node ? [node.id] : holders), ...context.voters(), context.self])];
  const errors: ApiError[] = [];
  for (const id of nodes.filter((each) => state.nodes.has(each) && !isNodeDown(context, each))) {
    try {
      const parts = context.backups.list(id, { volume, access, mustBeComplete }, options);
      return filterOwnBackups(state, (await Array.fromAsync(parts)).flat(), within);
    } catch (error) {
      options.signal.throwIfAborted();
      const { code, message } = asApiError(error);
      const reason = code === "not_found" ? "no_backup" : undefined;
      errors.push(
        new ApiError(
          code,
          `${nodeName(state, id)} cannot list the backups of ${volume}. ${message}`,
          { reason },
        ),
      );
      if (!["no_quorum", "invalid", "not_found"].includes(code)) break;
    }
  }
  throw errors.find((error) => codeOf(error) !== "no_quorum") ?? errors[0];
}
