// Finds the repository of each storage record in a saved state, and the credentials for it.

import { isUtf8 } from "node:buffer";
import { openEnvelope } from "../../../features/secrets/io/envelope.ts";
import { decodeText } from "../../../lib/text.ts";
import type { BackupSpec } from "../../../model/spec/storage/protection-spec.ts";
import type { SavedRecord } from "../plan-volumes.ts";
import type { SavedState, StateDocument } from "./read-state.ts";

/** `credentials` is undefined if no saved state has them. */
export type Source = { readonly from: string; readonly credentials: string | undefined };

/** By record name. For the state's own repository, what the operator has given is newer. */
export async function findRepositories(
  saved: SavedState,
  storage: readonly SavedRecord[],
  given: Source,
): Promise<ReadonlyMap<string, Source>> {
  const sources = new Map<string, Source>();
  for (const record of storage) {
    const status = record.locations.find(({ backup }) => backup?.success)?.backup;
    const from = status?.repository ?? findSettings(saved, record.name)?.repository;
    if (from === undefined) continue;
    if (from === saved.spec.repository || from === given.from) {
      sources.set(record.name, given);
      continue;
    }
    let credentials = findCredentials(saved, record.name, from);
    // Version 0.3 deleted the secret with its last service. The states around the backup have it.
    const backupMs = status?.success?.atMs ?? 0;
    const before = saved.series.findLast(({ atMs }) => atMs <= backupMs);
    const after = saved.series.find(({ atMs }) => atMs > backupMs);
    for (const snapshot of [after, before]) {
      const other = credentials === undefined && snapshot && (await saved.read(snapshot));
      if (other) credentials = findCredentials(other, record.name, from);
    }
    sources.set(record.name, { from, credentials });
  }
  return sources;
}

/** Version 0.3 listed only mounted volumes in `volumes`. */
function findSettings({ volumes, content }: StateDocument, name: string): BackupSpec | undefined {
  const [ofClaim] = (content.objects ?? []).flatMap(({ record }) =>
    record?.type === "volume" && record.mount.source === name ? (record.backup ?? []) : [],
  );
  const recorded = content.storage?.find((record) => record.name === name)?.protection?.backup;
  return volumes[name] ?? recorded ?? ofClaim;
}

function findCredentials(document: StateDocument, record: string, repository: string) {
  const candidates = [findSettings(document, record), ...Object.values(document.volumes)];
  const secret = candidates.find((spec) => spec?.repository === repository)?.secret;
  const value = document.content.values?.find(
    ({ kind, name, isCurrent }) => kind === "secret" && name === secret && isCurrent,
  );
  if (typeof value?.body !== "object") return undefined;
  const bytes = openEnvelope(value, value.body, document.seed);
  // No backup was made with a version that is not text, and another state may have the right one.
  return isUtf8(bytes) ? decodeText(bytes, value.name) : undefined;
}
