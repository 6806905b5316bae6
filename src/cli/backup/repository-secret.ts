import { readSecretFile } from "../../features/secrets/io/deploy/read-secret-file.ts";
import type { Session } from "../session/session.ts";

/** Reads the `--secret-file` of a backup repository. */
export async function readRepositorySecret(session: Session, file: string): Promise<string> {
  return String(await readSecretFile(session, file, { what: "the secret", maxBytes: 65_536 }));
}
