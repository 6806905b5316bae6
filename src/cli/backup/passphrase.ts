import { isUtf8 } from "node:buffer";
import { readSecretFile } from "../../features/secrets/io/deploy/read-secret-file.ts";
import { derivePassphraseKeys } from "../../features/secrets/io/passphrase.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

export type PassphraseFlags = { readonly passphraseFile?: string };

export async function createLock(session: Session, flags: PassphraseFlags) {
  const passphrase = await readPassphrase(session, flags);
  return passphrase === undefined ? undefined : derivePassphraseKeys(passphrase).lock;
}

export async function readPassphrase(
  session: Session,
  { passphraseFile: file }: PassphraseFlags,
): Promise<string | undefined> {
  if (file === undefined) return session.environment["SKEIN_BACKUP_PASSPHRASE"] || undefined;
  const bytes = await readSecretFile(session, file, { what: "the passphrase", maxBytes: 4_096 });
  // Invalid UTF-8 bytes would all decode to U+FFFD, so use hex for binary files.
  const passphrase = isUtf8(bytes) ? bytes.toString().replace(/\r?\n$/, "") : bytes.toString("hex");
  if (passphrase !== "") return passphrase;
  throw new CliError(
    "usage",
    `The passphrase file ${file} is empty. Put the passphrase in it, or name another file.`,
  );
}
