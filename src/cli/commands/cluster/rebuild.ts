// Implements `skein restore --from`, which rebuilds a cluster from its off-site backups.

import { readState } from "../../../client/backup/rebuild/read-state.ts";
import { listSharedStorage } from "../../../client/backup/rebuild/shared-storage.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import { findBackupGap } from "../../../model/state/backups/cluster-backup-warnings.ts";
import { describeHeld } from "../../backup/format-restore.ts";
import { openGivenRepository } from "../../backup/repository-secret.ts";
import { parseAtFlag } from "../../output/parse-time.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { CliError } from "../../session/cli-error.ts";
import type { Session } from "../../session/session.ts";
import { planRestore, type RestoreFlags, runRestore, showDryRun } from "./repository-restore.ts";

export async function rebuild(session: Session, flags: RestoreFlags): Promise<void> {
  const { client, signal, note } = session;
  const selection = await selectBackup(session, flags);
  const { given, repository } = await openGivenRepository(session, flags);
  const saved = await readState(session, repository, selection);
  const request = { saved, content: saved.content, given, untilMs: selection.untilMs };
  const plan = await planRestore(session, request, flags);
  const shared = listSharedStorage(saved.content);
  if (flags.dryRun) {
    note(describeHeld(shared));
    return showDryRun(session, plan, { shared });
  }
  const body = { kind: "restore", from: plan.point, spec: saved.spec } as const;
  const clusterBackup = await client.call("updateClusterBackup", { body, signal });
  const { isPaused, isRehearsal } = clusterBackup;
  if (isRehearsal) note(describeHeld(shared));
  else if (isPaused && shared.length > 0 && !flags.force)
    throw new CliError(
      "conflict",
      `This restore began on nodes of an older version, which cannot hold back writes to ${shared.map(({ name }) => name).join(", ")}. If the original cluster is gone, add --force.`,
    );
  if (saved.data && clusterBackup.data === undefined)
    await client.call("updateClusterBackup", { body: { kind: "cover", ...saved.data }, signal });
  try {
    const changes = await runRestore(session, plan);
    // The other services of a namespace may depend on one that is held.
    const held = isRehearsal ? shared.flatMap(({ writers }) => writers) : [];
    const starting = changes.filter(
      ({ namespace }) => !held.some((key) => key.startsWith(`${namespace}/`)),
    );
    if (!flags.detach) await followNamespaces(session, starting);
  } finally {
    const gap = findBackupGap({ clusterBackup });
    if (gap) note(`warning: ${gap.message}\n`);
  }
}

/** A repeated restore keeps to its first choice, even if the original cluster has written more. */
async function selectBackup({ client, signal, note, now }: Session, { at, cluster }: RestoreFlags) {
  const untilMs = at === undefined ? undefined : parseAtFlag(at, now());
  const { restoredFrom, isPaused } = await client.call("getClusterBackup", { signal });
  if (restoredFrom === undefined) return { cluster, untilMs };
  if (untilMs !== undefined && untilMs !== restoredFrom.untilMs)
    throw new CliError(
      "conflict",
      `This cluster's restore is as of ${formatIsoTime(restoredFrom.untilMs)}. To continue it, leave out --at. For another time, restore into a new cluster.`,
    );
  if (isPaused) note("Continuing the earlier restore.\n");
  return { ...restoredFrom, cluster: cluster ?? restoredFrom.cluster };
}
