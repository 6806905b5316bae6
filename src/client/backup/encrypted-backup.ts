// Encrypts a whole backup file, since variables, commands and configs may hold passwords too.

import { z } from "zod";
import { openEnvelope, sealEnvelope } from "../../features/secrets/io/envelope.ts";
import type { PassphraseLock } from "../../features/secrets/io/passphrase.ts";
import {
  type BackupContent,
  maxBackupBytes,
  parseBackup,
  parseContent,
  parseDocument,
  restoreError,
  serializeDocument,
} from "./backup-format.ts";
import { passphraseRemedy, savedValuesSchema } from "./backup-secrets.ts";
import { deriveSeed } from "./restore-secrets.ts";

/** Base64 adds a third to an encrypted backup. The rest is room for the other fields. */
export const maxFileBytes = Math.ceil(maxBackupBytes / 3) * 4 + 2 ** 20;

const sealedName = { kind: "backup", name: "file" } as const;

/** The file's checksum covers the ciphertext, so damage is not mistaken for a wrong passphrase. */
const encryptedSchema = z.object({
  lock: savedValuesSchema.shape.lock.unwrap(),
  encrypted: z.object({ key: z.string(), box: z.string() }),
});

/** Returns the text of a file that holds the serialized backup `text`. */
export function encryptBackup(text: string, lock: PassphraseLock): string {
  const publicKey = Buffer.from(lock.publicKey, "base64url");
  const encrypted = sealEnvelope(sealedName, Buffer.from(text), publicKey);
  return serializeDocument({ lock, encrypted });
}

/**
 * Opens a file of any format. Up to format 6, a passphrase sealed only the secrets. `seed` opens
 * those, and is absent without a passphrase.
 *
 * @throws CodedError if it is corrupt or too new, or the passphrase is wrong or missing
 */
export function openBackup(
  bytes: Buffer,
  name: string,
  passphrases: readonly string[],
): { readonly content: BackupContent; readonly seed: Uint8Array | undefined } {
  const document = parseDocument(bytes, name);
  const file = encryptedSchema.safeParse(document);
  if (!file.success) {
    const content = parseContent(document, name);
    return { content, seed: deriveSeed(content, passphrases) };
  }
  const seed = deriveSeed(file.data, passphrases);
  if (seed === undefined)
    throw restoreError(name, "it is encrypted", `Give its passphrase: ${passphraseRemedy}.`);
  let plain: Buffer;
  try {
    plain = openEnvelope(sealedName, file.data.encrypted, seed);
  } catch {
    throw restoreError(name, "it was changed after it was encrypted");
  }
  return { content: parseBackup(plain, name), seed };
}
