import { isUtf8 } from "node:buffer";
import { readSecretFile } from "../../features/secrets/io/deploy/read-secret-file.ts";
import { derivePassphraseKeys } from "../../features/secrets/io/passphrase.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

export type PassphraseFlags = { readonly passphraseFile?: string };

/** What editors add unseen. It stays in the passphrase, because existing backups depend on it. */
const invisibleParts = [
  { pattern: /^\ufeff/, description: "starts with a byte-order mark" },
  { pattern: /^\ufeff?[^\S\r\n\ufeff]/, description: "starts with a space" },
  { pattern: /[\r\n]/, description: "contains a line break" },
  { pattern: /[^\S\r\n][\r\n]*$/, description: "ends with a space" },
  { pattern: /\S[^\P{Zs} ]+\S|[\u200b\u2060\0]/u, description: "contains an invisible character" },
];

export async function createLock(session: Session, flags: PassphraseFlags) {
  const passphrase = await readPassphrase(session, flags);
  if (passphrase === undefined) return undefined;
  const found = invisibleParts.filter(({ pattern }) => pattern.test(passphrase));
  if (found.length > 0) {
    const source = flags.passphraseFile ?? "SKEIN_BACKUP_PASSPHRASE";
    const problems = found.map(({ description }) => description).join(" and ");
    session.note(
      `warning: the passphrase in ${source} ${problems}, so a retyped one will not open this backup. Keep an exact copy, or correct it and back up again.\n`,
    );
  }
  return derivePassphraseKeys(passphrase).lock;
}

export async function readPassphrase(
  session: Session,
  { passphraseFile: file }: PassphraseFlags,
): Promise<string | undefined> {
  if (file === undefined) return session.environment["SKEIN_BACKUP_PASSPHRASE"] || undefined;
  const bytes = await readSecretFile(session, file, { what: "the passphrase", maxBytes: 4_096 });
  if (bytes[0] === 0xff && bytes[1] === 0xfe)
    session.note(
      `warning: ${file} looks like UTF-16, so its bytes are the passphrase, and not its text. Keep an exact copy, or save it as UTF-8 for new backups.\n`,
    );
  // Invalid UTF-8 bytes would all decode to U+FFFD, so use hex for binary files.
  const passphrase = isUtf8(bytes) ? bytes.toString().replace(/\r?\n$/, "") : bytes.toString("hex");
  if (passphrase !== "") return passphrase;
  throw new CliError(
    "usage",
    `The passphrase file ${file} is empty. Put the passphrase in it, or name another file.`,
  );
}
