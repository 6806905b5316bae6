import { readSecretText } from "../../client/deploy/secrets/read-secret-file.ts";
import { requiredKeys } from "../../features/backups/credentials.ts";
import { systemClock } from "../../lib/io/system.ts";
import { askHidden } from "../session/ask-hidden.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

export type RepositoryFlags = { readonly from: string; readonly secretFile?: string };

/** Reads the `--secret-file` of a backup repository. */
export async function readRepositorySecret(session: Session, file: string): Promise<string> {
  return await readSecretText(session, file, { what: "the secret", maxBytes: 65_536 });
}

/** The repository of `--from`, which this process reads itself. `given` lets the nodes read it too. */
export async function openGivenRepository(session: Session, flags: RepositoryFlags) {
  const { from } = flags;
  const credentials = await readCredentials(session, flags);
  const { Repository } = await import("../../features/backups/io/repository.ts");
  const repository = new Repository({ address: from, secret: credentials, clock: systemClock });
  return { given: { from, credentials }, repository };
}

async function readCredentials(
  session: Session,
  { from, secretFile }: RepositoryFlags,
): Promise<string> {
  if (secretFile !== undefined) return await readRepositorySecret(session, secretFile);
  // A private key has several lines.
  if (session.ask === undefined || from.startsWith("sftp:"))
    throw new CliError(
      "usage",
      "The repository's secret is missing. Add --secret-file FILE, with - for standard input.",
    );
  const lines = await Array.fromAsync(requiredKeys(from), async (key) => {
    const value = (await askHidden(session, `${key}: `, "Cancelled. Nothing was changed.")).trim();
    const quote = ['"', "'"].find((each) => !value.includes(each)) ?? "";
    return `${key}=${quote}${value}${quote}`;
  });
  return lines.join("\n");
}
