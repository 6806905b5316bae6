// Writes one backup of the cluster's state to a repository.

import type { StateUpload } from "../../../api/contract/cluster/cluster-backup.ts";
import { type Attachment, listAttachments } from "../../../client/backup/attachments.ts";
import { serializeBackup } from "../../../client/backup/backup-format.ts";
import { collectBackup } from "../../../client/backup/collect-backup.ts";
import type { BackupContext } from "../../../client/backup/context.ts";
import { listSavedNamespaces } from "../../../client/backup/select-namespace.ts";
import {
  clusterHost,
  parseStateSnapshots,
  stateTags,
} from "../../../features/backups/cluster-snapshots.ts";
import { BackupError } from "../../../features/backups/errors.ts";
import type { Repository } from "../../../features/backups/io/repository.ts";
import { readMoment, toOrderTags } from "../../../features/backups/order.ts";
import type { ExportedImage } from "../../../features/images/io/export-image.ts";
import { generateBackupKeys } from "../../../features/secrets/io/passphrase.ts";
import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import { type Abortable, CodedError, messageOf } from "../../../lib/index.ts";
import type { BackupSpec } from "../../../model/spec/storage/protection-spec.ts";
import { backupSpecs } from "../../../model/state/backups/volume-backups.ts";
import type { NodeContext } from "../../../node/context.ts";

export type UploadDeps = Pick<NodeContext, "state" | "clock"> &
  Pick<BackupContext, "client"> & {
    readonly expiryClock: ExpiryClock;
    readonly exportImage: (image: string, options: Abortable) => Promise<ExportedImage>;
    /** Called with undefined when an upload has ended. */
    readonly reportUpload?: (upload: StateUpload | undefined) => void;
  };

type Deps = UploadDeps & { readonly repository: Repository };

/** Content that no node can provide is listed in `omitted`, so that it does not block the rest. */
export async function uploadState(deps: Deps, spec: BackupSpec, { signal }: Abortable) {
  const { repository, client, state } = deps;
  const omitted: string[] = [];
  const note = (text: string) => void omitted.push(text.trim());
  const { lock, seed } = generateBackupKeys();
  const moment = readMoment(deps);
  const { atMs } = moment;
  const before = state.get();
  const content = await collectBackup({ client, note, signal }, lock);
  if (!content.isConfirmed)
    throw new CodedError(
      "no_quorum",
      "The cluster has no quorum, so its state may be stale. See: skein status",
    );
  const volumes = { ...backupSpecs(before), ...backupSpecs(state.get()) };
  const data = state.get().clusterBackup?.data;
  const document = Buffer.from(
    serializeBackup({
      ...content,
      offSite: { seed: seed.toString("base64url"), spec, volumes, data },
    }),
  );

  const cluster = content.clusterId;
  const { snapshots } = await repository.list({ host: clusterHost }, { signal });
  const earlier = parseStateSnapshots(snapshots);
  const known = new Map(
    earlier.flatMap((each) => (each.cluster === cluster ? [...each.attachments] : [])),
  );
  const ids: string[] = [];
  const attachments = listAttachments(content);
  const missing = attachments.filter(({ key }) => !known.has(key));
  for (const attachment of attachments) {
    const { key, label } = attachment;
    const position = { label, number: missing.indexOf(attachment) + 1, count: missing.length };
    const onProgress = (bytes: number) => deps.reportUpload?.({ ...position, bytes });
    try {
      const stored =
        known.get(key) ?? (await uploadAttachment(deps, attachment, { signal, onProgress }));
      ids.push(stored.id);
    } catch (error) {
      if (signal.aborted || error instanceof BackupError) throw error;
      note(`It lacks ${attachment.label}. ${messageOf(error)}`);
    } finally {
      deps.reportUpload?.(undefined);
    }
  }
  const name =
    before.name ?? [...before.nodes.values().take(3)].map((node) => node.name).join(", ");
  const namespaces = listSavedNamespaces(content);
  const states = snapshots.filter((snapshot) => snapshot.tags["kind"] === "state");
  const tags = {
    ...stateTags({ cluster, name, bytes: document.length, namespaces }, ids),
    ...toOrderTags(states, moment),
  };
  const written = await repository.write({ host: clusterHost, tags, atMs }, () => [document], {
    signal,
  });
  return { success: { atMs, ...written }, omitted };
}

async function uploadAttachment(
  { repository, client, state, clock, exportImage }: Deps,
  { key, blobs }: Attachment,
  { signal, onProgress }: Abortable & { readonly onProgress: (bytes: number) => void },
) {
  const options = { signal };
  onProgress(0);
  async function* readBlobs() {
    for (const blob of blobs ?? []) yield* client.download(blob, options);
  }
  using image = blobs ? undefined : await exportImage(key, options);
  async function* readWithProgress() {
    let bytes = 0;
    for await (const chunk of image?.read() ?? readBlobs()) {
      yield chunk;
      bytes += chunk.length;
      onProgress(bytes);
    }
  }
  const tags = {
    kind: "attachment",
    cluster: state.get().clusterId,
    key,
    ...(image && { platform: image.platform }),
  };
  return await repository.write(
    { host: clusterHost, tags, atMs: clock.now() },
    readWithProgress,
    options,
  );
}
