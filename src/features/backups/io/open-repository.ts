import { join } from "node:path";
import type { Abortable } from "../../../lib/index.ts";
import { decodeText } from "../../../lib/text.ts";
import { BackupError } from "../errors.ts";
import type { BackupDeps } from "./backup-deps.ts";
import { waitForMaintenance } from "./lock-repository.ts";
import { Repository } from "./repository.ts";

/** A repository with the name of its secret, or else the secret's content. */
export type RepositoryAccess = { readonly repository: string } & (
  | { readonly secret: string }
  | { readonly credentials: string }
);

export async function openRepository(
  deps: BackupDeps,
  access: RepositoryAccess,
  options: Abortable & { readonly isMaintainer?: boolean },
): Promise<Repository> {
  const { readSecret, dataDirectory, clock } = deps;
  const secret =
    "secret" in access
      ? decodeText(await readSecret(access.secret, options), `The secret ${access.secret}`, {
          toError: (message) => new BackupError("invalid", message),
        })
      : access.credentials;
  const cacheDirectory = join(dataDirectory, "restic-cache");
  const address = access.repository;
  const beforeLock = options.isMaintainer
    ? undefined
    : (waiting: Abortable) => waitForMaintenance(deps, address, waiting);
  return new Repository({ address, secret, cacheDirectory, clock, beforeLock });
}
