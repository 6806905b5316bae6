// Implements `skein volume restore` from a backup repository.

import type { BackupSource, BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { withProgress } from "../../../client/restore/volume-progress.ts";
import { describeUnloadedDump, needsDump } from "../../../features/backups/volume-snapshot.ts";
import { formatLocalTime } from "../../../lib/format-time.ts";
import { assert } from "../../../lib/index.ts";
import { summarizeLiveRead } from "../../backup/format-restore.ts";
import { readRepositorySecret } from "../../backup/repository-secret.ts";
import { parseAtFlag } from "../../output/parse-time.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import type { NamedData } from "../../session/resolve-data.ts";
import { type Session, show } from "../../session/session.ts";
import { describeOtherData } from "./restore/format-plan.ts";
import { restoreData } from "./restore/restore-data.ts";
import { waitUntilRunning } from "./volume-transfer.ts";

export type BackupSourceFlags = {
  /** An address, or `backup` for that of the volume's `x-backup`. */
  readonly from?: string;
  readonly secret?: string;
  readonly secretFile?: string;
};

export type RestoreFlags = YesFlag &
  BackupSourceFlags & {
    readonly at?: string;
    readonly snapshot?: string;
    readonly as?: string;
    readonly node?: string;
    readonly replica?: string;
    readonly replace?: boolean;
    readonly deleteFirst?: boolean;
    readonly abort?: boolean;
    readonly detach?: boolean;
  };

/** `skein volume restore VOLUME --from REPOSITORY` */
export async function restoreFromBackup(
  session: Session,
  { volume, records }: { readonly volume: string; readonly records: NamedData["records"] },
  flags: RestoreFlags,
): Promise<void> {
  const { client, signal } = session;
  const { source: repository, body } = await readRestoreRequest(session, flags);
  const describeRest = (restored: readonly string[]) =>
    describeOtherData(records, { volume, as: flags.as, restored });
  if (await restoreData(session, { volume, source: repository, body, describeRest }, flags)) return;
  const request = { params: { volume }, signal };
  const [plan] = await Array.fromAsync(
    client.stream("restoreVolumeBackup", { ...request, body: { ...body, dryRun: true } }),
  );
  assert(plan?.backup, "a dry run names its backup");
  const { backup } = plan;
  const source = `backup ${backup.id} of ${formatLocalTime(backup.atMs, session.now())}`;
  if (plan.warning) session.note(`warning: ${plan.warning}\n`);
  const liveRead = summarizeLiveRead(backup);
  if (liveRead) session.note(`warning: ${source} was ${liveRead}\n`);
  session.note(describeRest([plan.volume]));
  if (plan.presentData) await confirmReplacement(session, plan, source, flags);
  const decided = { id: backup.id, node: plan.node, replace: flags.replace || !!plan.presentData };
  const stream = client.stream("restoreVolumeBackup", {
    ...request,
    body: { ...body, ...decided },
  });
  const { services = [], warning } =
    (await Array.fromAsync(withProgress(session, stream))).at(-1) ?? {};
  show(
    session,
    { volume: plan.volume, node: plan.node, backup, services },
    () => `restored ${plan.volume} on ${plan.node} from ${source}, and verified its files\n`,
  );
  if (warning) session.note(`warning: ${warning}\n`);
  if (needsDump(backup)) session.note(`warning: ${describeUnloadedDump(backup, plan.volume)}\n`);
  if (!flags.detach) await waitUntilRunning(session, services);
}

async function confirmReplacement(
  session: Session,
  { volume, node, presentData }: BackupStep,
  source: string,
  { yes, replace }: RestoreFlags,
): Promise<void> {
  const isKept = presentData === "kept";
  session.note(
    `${volume} on ${node} goes back to ${source}, and its tasks restart. The present data is ${isKept ? "kept as a snapshot" : "permanently deleted"}.\n`,
  );
  const refusal = `Nothing was changed. To replace the data of ${volume}, add --replace. To keep it, add --as NAME.`;
  await confirm(session, { yes, question: "Restore it?", ...(!isKept && !replace && { refusal }) });
}

export async function readRestoreRequest(session: Session, flags: RestoreFlags) {
  const { at, snapshot: id, as, node, replica } = flags;
  if (at !== undefined && id !== undefined)
    throw new CliError("usage", "Give either --at TIME or --snapshot ID, not both.");
  const atMs = at === undefined ? undefined : parseAtFlag(at, session.now());
  const source = await readBackupSource(session, flags);
  return { source, body: { ...source, id, atMs, as, node, replica } };
}

export async function readBackupSource(
  session: Session,
  { from, secret, secretFile }: BackupSourceFlags,
): Promise<BackupSource> {
  const credentials = secretFile && (await readRepositorySecret(session, secretFile));
  return { from: from === "backup" ? undefined : from, secret, credentials };
}
