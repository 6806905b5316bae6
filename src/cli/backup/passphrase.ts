import { isUtf8 } from "node:buffer";
import { readSecretFile } from "../../client/deploy/secrets/read-secret-file.ts";
import { derivePassphraseKeys } from "../../features/secrets/io/passphrase.ts";
import { decodeText } from "../../lib/text.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { decodeLegacyPassphrase } from "./legacy-passphrase.ts";

export type PassphraseFlags = { readonly passphraseFile?: string };

const fileOptions = { what: "the passphrase", maxBytes: 4_096 };

/** What editors add unseen. It stays in the passphrase, because existing backups depend on it. */
const invisibleParts = [
  { pattern: /^[^\S\r\n\ufeff]/, description: "starts with a space" },
  { pattern: /[\r\n]/, description: "contains a line break" },
  { pattern: /[^\S\r\n][\r\n]*$/, description: "ends with a space" },
  {
    pattern: /\S[^\P{Zs} ]+\S|[\u200b\u2060\ufeff\0]/u,
    description: "contains an invisible character",
  },
];

export async function createLock(session: Session, flags: PassphraseFlags) {
  const passphrase = await readPassphraseToWrite(session, flags);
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

/** The passphrases to try on a backup, which does not record the release that read its file. */
export async function readPassphrasesToOpen(
  session: Session,
  { passphraseFile: file }: PassphraseFlags,
): Promise<readonly string[]> {
  if (file === undefined) {
    const passphrase = readVariable(session);
    return passphrase === undefined ? [] : [passphrase];
  }
  const bytes = await readSecretFile(session, file, fileOptions);
  const legacy = requireNonEmpty(decodeLegacyPassphrase(bytes), file);
  return isUtf8(bytes) ? [...new Set([decodePassphrase(bytes, file), legacy])] : [legacy];
}

async function readPassphraseToWrite(
  session: Session,
  { passphraseFile: file }: PassphraseFlags,
): Promise<string | undefined> {
  if (file === undefined) return readVariable(session);
  const bytes = await readSecretFile(session, file, fileOptions);
  return requireNonEmpty(decodePassphrase(bytes, file), file);
}

function readVariable({ environment }: Session): string | undefined {
  return environment["SKEIN_BACKUP_PASSPHRASE"] || undefined;
}

function decodePassphrase(bytes: Buffer, file: string): string {
  // Converting the file in place would destroy the passphrase of earlier backups.
  const toError = () =>
    new CliError(
      "usage",
      `The passphrase file ${file} is not UTF-8 text. Put a passphrase in a new UTF-8 file. Keep this one unchanged, to open any backup that was made with it.`,
    );
  return decodeText(bytes, file, { toError }).replace(/\r?\n$/, "");
}

function requireNonEmpty(passphrase: string, file: string): string {
  if (passphrase !== "") return passphrase;
  throw new CliError(
    "usage",
    `The passphrase file ${file} is empty. Put the passphrase in it, or name another file.`,
  );
}
