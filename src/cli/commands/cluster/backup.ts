// Implements `skein backup` and `skein restore`.

import { resolve } from "node:path";
import { serializeBackup } from "../../../client/backup/backup-format.ts";
import type { SavedObjects } from "../../../client/backup/backup-objects.ts";
import type { SavedValues } from "../../../client/backup/backup-secrets.ts";
import { passphraseRemedy } from "../../../client/backup/backup-secrets.ts";
import { saveBlobs } from "../../../client/backup/backup-synced-files.ts";
import { collectBackup } from "../../../client/backup/collect-backup.ts";
import { encryptBackup, openBackup } from "../../../client/backup/encrypted-backup.ts";
import { escapeControls } from "../../../lib/escape-controls.ts";
import { pluralize } from "../../../lib/index.ts";
import { readBackup, writeBackup } from "../../backup/backup-file.ts";
import { describeLimits } from "../../backup/describe-limits.ts";
import {
  createLock,
  type PassphraseFlags,
  readPassphrasesToOpen,
} from "../../backup/passphrase.ts";
import { prepareRestore } from "../../backup/restore-state.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { CliError } from "../../session/cli-error.ts";
import { requireKnownSettings } from "../../session/daemon-version.ts";
import type { Session } from "../../session/session.ts";

/** File names that mean stdout. */
const standardOutput = ["-", "/dev/stdout"];

/** `skein backup FILE`: saves the desired state at one Raft log index. */
export async function backup(
  session: Session,
  file: string,
  flags: PassphraseFlags & { readonly secrets?: boolean } = {},
): Promise<void> {
  const lock = await createLock(session, flags);
  const hasSecrets = flags.secrets !== false;
  if (lock === undefined && hasSecrets)
    throw new CliError(
      "usage",
      `A backup file needs a passphrase: ${passphraseRemedy}. With --no-secrets instead, it lacks all secrets and keys, and shows the passwords in variables to whoever reads it.`,
    );
  await requireKnownSettings(session);
  let isComplete = true;
  const { client, note, signal } = session;
  const onOmission = () => {
    isComplete = false;
  };
  const context = { client, note, signal, onOmission };
  const state = await collectBackup(context, hasSecrets ? lock : undefined);
  const content = { ...state, ...(await saveBlobs(context, state.services)) };
  if (!content.isConfirmed) {
    session.note(
      "degraded: no quorum; the backup has this node's copy of the state, which may be stale\n",
    );
  }
  const text = lock ? encryptBackup(serializeBackup(content), lock) : serializeBackup(content);
  const isStdout = standardOutput.includes(file);
  if (isStdout) session.print(escapeControls(text), { verbatim: true });
  else writeBackup(resolve(session.workingDirectory, file), text);
  const { index, services } = content;
  const report = isStdout ? session.note : session.print;
  report(
    session.output === "json"
      ? `${JSON.stringify({ file, index, services: services.length })}\n`
      : `Saved ${summarizeBackup(content)} as of log index ${index} in ${isStdout ? "this backup" : file}.\n`,
  );
  for (const line of describeLimits(content, { isEncrypted: lock !== undefined }))
    note(`${line}\n`);
  if (!isComplete)
    throw new CliError(
      "failed",
      "The backup was written, but is incomplete. See the warnings above.",
    );
}

/** `skein restore FILE`: recreates the content of a backup in this cluster. */
export async function restore(
  session: Session,
  file: string,
  { detach, ...flags }: PassphraseFlags & { readonly detach?: boolean },
): Promise<void> {
  const bytes = await readBackup(session, file);
  const { content, seed } = openBackup(bytes, file, await readPassphrasesToOpen(session, flags));
  if (content.services.length === 0 && !content.objects && session.output !== "json")
    session.print(`${file} contains no services.\n`);
  const changes = await (await prepareRestore(session, content, seed)).store();
  if (!detach) await followNamespaces(session, changes);
}

/** Summarizes a backup, as in "3 services and 1 quota". */
function summarizeBackup({
  services,
  quotas,
  maxVoters,
  values = [],
  objects,
}: SavedValues &
  SavedObjects & {
    readonly services: readonly unknown[];
    readonly quotas: object;
    readonly maxVoters: number | null;
  }): string {
  const kinds = Map.groupBy(
    values.filter(({ isCurrent }) => isCurrent),
    ({ kind }) => kind,
  );
  const parts = [
    pluralize(services.length, "service"),
    ...(objects ? [pluralize(objects.length, "Kubernetes object")] : []),
    ...[...kinds].map(([kind, { length }]) => pluralize(length, kind)),
    ...(Object.keys(quotas).length > 0 ? [pluralize(Object.keys(quotas).length, "quota")] : []),
    ...(maxVoters === null ? [] : ["the number of voters"]),
  ];
  return new Intl.ListFormat("en").format(parts);
}
