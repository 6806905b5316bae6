// Implements `skein backup` and `skein restore`.

import { resolve } from "node:path";
import { serializeBackup } from "../../../client/backup/backup-format.ts";
import type { SavedObjects } from "../../../client/backup/backup-objects.ts";
import type { SavedValues } from "../../../client/backup/backup-secrets.ts";
import { saveBlobs } from "../../../client/backup/backup-synced-files.ts";
import { collectBackup } from "../../../client/backup/collect-backup.ts";
import { deriveSeed } from "../../../client/backup/restore-secrets.ts";
import { escapeControls } from "../../../lib/escape-controls.ts";
import { pluralize } from "../../../lib/index.ts";
import { readBackup, writeBackup } from "../../backup/backup-file.ts";
import {
  createLock,
  type PassphraseFlags,
  readPassphrasesToOpen,
} from "../../backup/passphrase.ts";
import { prepareRestore } from "../../backup/restore-state.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { requireKnownSettings } from "../../session/daemon-version.ts";
import type { Session } from "../../session/session.ts";

/** File names that mean stdout. */
const standardOutput = ["-", "/dev/stdout"];

/** `skein backup FILE`: saves the desired state at one Raft log index. */
export async function backup(
  session: Session,
  file: string,
  flags: PassphraseFlags = {},
): Promise<void> {
  await requireKnownSettings(session);
  const state = await collectBackup(session, await createLock(session, flags));
  const content = { ...state, ...(await saveBlobs(session, state.services)) };
  if (!content.isConfirmed) {
    session.note(
      "degraded: no quorum; the backup has this node's copy of the state, which may be stale\n",
    );
  }
  const isStdout = standardOutput.includes(file);
  if (isStdout) session.print(escapeControls(serializeBackup(content)), { verbatim: true });
  else writeBackup(resolve(session.workingDirectory, file), serializeBackup(content));
  const { index, services } = content;
  const report = isStdout ? session.note : session.print;
  report(
    session.output === "json"
      ? `${JSON.stringify({ file, index, services: services.length })}\n`
      : `Saved ${summarizeBackup(content)} as of log index ${index} in ${isStdout ? "this backup" : file}. It contains environment variables: keep it secret.\n`,
  );
}

/** `skein restore FILE`: recreates the content of a backup in this cluster. */
export async function restore(
  session: Session,
  file: string,
  { detach, ...flags }: PassphraseFlags & { readonly detach?: boolean },
): Promise<void> {
  const content = await readBackup(session, file);
  const seed = deriveSeed(content, await readPassphrasesToOpen(session, flags));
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
