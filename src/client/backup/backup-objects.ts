// Saves Kubernetes objects into a backup, and restores them. Of a Secret, only the key is resealed.

import { buffer } from "node:stream/consumers";
import { z } from "zod";
import { resealKey } from "../../features/secrets/io/envelope.ts";
import type { PassphraseLock } from "../../features/secrets/io/passphrase.ts";
import type { BlobRef } from "../../lib/blob-ref.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { formatSealedKey } from "../../model/state/keys/sealed-key.ts";
import { secretObjectKey } from "../../model/state/keys/sealed-name.ts";
import { type SavedObject, savedObjectSchema } from "../../model/state/objects/object-commands.ts";
import { describeObject } from "../../model/state/objects/stored-object.ts";
import { warnNotRestored, warnNotSaved } from "./backup-secrets.ts";
import { restoreBlobs } from "./backup-synced-files.ts";
import { splitIntoBatches } from "./batches.ts";
import { type BackupContext, type RestoreContext, warnOfOmission } from "./context.ts";
import { withRaisedLimits } from "./restore-limits.ts";

const batchLength = 100;

export const savedObjectsSchema = z.object({
  objects: z.array(savedObjectSchema).optional(),
  /** The content of large ConfigMaps and Secrets in base64, by digest. */
  objectBlobs: z.record(z.string(), z.string()).optional(),
});

export type SavedObjects = z.infer<typeof savedObjectsSchema>;

export async function saveObjects(context: BackupContext, lock: PassphraseLock | undefined) {
  const { client, signal } = context;
  const warnOn = (code: string, what: string) => (error: unknown) => {
    if (codeOf(error) !== code) throw error;
    warnOfOmission(context, `the backup lacks ${what}. ${messageOf(error)}`);
  };
  const exported = await client
    .call("backupObjects", { body: { publicKey: lock?.publicKey }, signal })
    .catch((error: unknown) => {
      // With a passphrase, the user expects a complete backup.
      if (lock) throw error;
      warnOn("forbidden", "all Kubernetes objects")(error);
    });
  if (exported === undefined) return {};
  const { omitted, storage, groups } = exported;
  warnNotSaved(context, omitted);
  const objectBlobs: Record<string, string> = {};
  for (const saved of exported.objects) {
    for (const blob of blobsOf(saved)) {
      const bytes = await buffer(client.download(blob, { signal })).catch(
        warnOn("not_found", describeObject(saved.object)),
      );
      if (bytes) objectBlobs[blob.digest] = bytes.toString("base64");
    }
  }
  const objects = exported.objects.filter((each) =>
    blobsOf(each).every(({ digest }) => digest in objectBlobs),
  );
  return { objects, objectBlobs, storage, groups, ...(lock && { lock }) };
}

/** Checks for conflicts. Nothing changes until `store` is called, which needs the storage records. */
export async function prepareObjectRestore(
  context: RestoreContext,
  { objects = [], objectBlobs = {} }: SavedObjects,
  seed: Uint8Array | undefined,
) {
  const { client, signal, print, output } = context;
  const isLocked = ({ record }: SavedObject) =>
    !seed && record?.type === "values" && record.sealedKey;
  const locked = objects.filter(isLocked).map(({ object }) => describeObject(object));
  warnNotRestored(context, locked);
  const send = (batch: SavedObject[], dryRun: boolean) =>
    client.call("restoreObjects", { body: { objects: batch, dryRun }, signal });
  const batches = await Array.fromAsync(
    splitIntoBatches(
      objects.filter((each) => !isLocked(each)),
      batchLength,
    ),
    async (batch) => {
      const target = await send(batch, true);
      const publicKey = Buffer.from(target.publicKey, "base64url");
      return seed
        ? batch.map((each) => reseal(each, { seed, publicKey }, target.keyGeneration))
        : batch;
    },
  );
  const store = async () => {
    for (const batch of batches) {
      await restoreBlobs(context, batch.flatMap(blobsOf), objectBlobs);
      const { created } = await withRaisedLimits(context, () => send(batch, false));
      if (output !== "json") for (const name of created) print(`+ ${name}\n`);
    }
  };
  return { store };
}

function reseal(
  saved: SavedObject,
  keys: Parameters<typeof resealKey>[2],
  generation = 0,
): SavedObject {
  const { object, record } = saved;
  if (record?.type !== "values" || record.sealedKey === undefined) return saved;
  const resealed = resealKey(secretObjectKey(object), record.sealedKey, keys);
  return { ...saved, record: { ...record, sealedKey: formatSealedKey(resealed, generation) } };
}

function blobsOf({ record }: SavedObject): BlobRef[] {
  return record?.type === "values" && typeof record.content !== "string" ? [record.content] : [];
}
