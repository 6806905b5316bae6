// Implements `skein restore --from URL -n NAMESPACE`, for a cluster that keeps running.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { BackupContent } from "../../../client/backup/backup-format.ts";
import { readState, type SavedState } from "../../../client/backup/rebuild/read-state.ts";
import {
  listExportDirectories,
  listSharedStorage,
} from "../../../client/backup/rebuild/shared-storage.ts";
import { selectNamespace } from "../../../client/backup/select-namespace.ts";
import { isMadeAfter } from "../../../features/backups/order.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { storedValueKey } from "../../../model/spec/storage/stored-value-spec.ts";
import { objectKey } from "../../../model/state/objects/stored-object.ts";
import { openGivenRepository } from "../../backup/repository-secret.ts";
import { parseAtFlag } from "../../output/parse-time.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import type { Session } from "../../session/session.ts";
import { planRestore, type RestoreFlags, runRestore, showDryRun } from "./repository-restore.ts";

export async function restoreNamespace(
  session: Session,
  namespace: string,
  flags: RestoreFlags,
): Promise<void> {
  const { client, signal } = session;
  const untilMs = flags.at === undefined ? undefined : parseAtFlag(flags.at, session.now());
  const { clusterId } = await client.call("status", { signal });
  const settings = await client.call("getClusterBackup", { signal });
  const { given, repository } = await openGivenRepository(session, flags);
  const selection = { cluster: flags.cluster, defaultCluster: clusterId, untilMs, namespace };
  const saved = await readState(session, repository, selection);
  const content = selectNamespace(saved.content, namespace, await listExisting(session));
  const isOwn = [clusterId, settings.restoredFrom?.cluster].includes(saved.snapshot.cluster);
  const problems = isOwn ? [] : findSecondWriters(content);
  const stateShortfall = describeMissingState(saved, settings);
  const request = { saved, content, namespace, given, untilMs, problems, stateShortfall };
  const plan = await planRestore(session, request, flags);
  if (flags.dryRun) return showDryRun(session, plan);
  const changes = await runRestore(session, plan);
  if (!flags.detach) await followNamespaces(session, changes);
}

async function listExisting({ client, signal }: Session) {
  const values = await client.call("listValues", { signal });
  const { objects } = await client.call("backupObjects", { body: {}, signal });
  return {
    values: new Set(values.map(storedValueKey)),
    objects: new Set(objects.map(({ object }) => objectKey(object))),
  };
}

/** Unlike a rebuilt cluster, a running one holds nothing back. */
function findSecondWriters(content: BackupContent): readonly string[] {
  const names = [
    ...listSharedStorage(content).map(({ name }) => name),
    ...listExportDirectories(content),
  ];
  return names.map(
    (name) =>
      `The namespace would write to ${name}, which its original cluster may still use. Stop it there before you force this.`,
  );
}

function describeMissingState(
  { snapshot, series, repository }: SavedState,
  { status }: RouteResponse<"getClusterBackup">,
): string | undefined {
  const isSameSeries =
    status?.repository === repository.address && status.cluster === snapshot.cluster;
  const last = isSameSeries ? status.success : undefined;
  if (last === undefined || series.some(({ id }) => id === last.id)) return undefined;
  // The settings were read before the listing, so the leader may have made another backup since.
  const newest = series.at(-1);
  const recorded = { ...last, cluster: snapshot.cluster, logIndex: status?.index };
  if (newest !== undefined && isMadeAfter(newest, recorded)) return undefined;
  return `${repository.address} lacks the last backup of the cluster's state, ${last.id} of ${formatIsoTime(last.atMs)}.`;
}
