import { join } from "node:path";
import type { Abortable } from "../../../lib/index.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { Repository } from "./repository.ts";

/** A repository with the name of its secret, or else the secret's content. */
export type RepositoryAccess = { readonly repository: string } & (
  | { readonly secret: string }
  | { readonly credentials: string }
);

export async function openRepository(
  { readSecret, dataDirectory, clock }: BackupDeps,
  access: RepositoryAccess,
  options: Abortable,
): Promise<Repository> {
  const secret =
    "secret" in access
      ? new TextDecoder().decode(await readSecret(access.secret, options))
      : access.credentials;
  const cacheDirectory = join(dataDirectory, "restic-cache");
  return new Repository({ address: access.repository, secret, cacheDirectory, clock });
}
