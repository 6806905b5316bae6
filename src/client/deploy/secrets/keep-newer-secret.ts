// Keeps a deploy from putting back a value of a secret that has been rotated away.

import type { DeployContext } from "../../../api/client/deploy-context.ts";

type LocalSecret = {
  readonly name: string;
  /** In base64. */
  readonly data: string;
  /** For messages: `the variable DB_PASSWORD`. */
  readonly source: string;
};

/** Returns the deployed version if the local value is an earlier one, and says so. */
export async function findSecretVersionToKeep(
  { client, signal, note }: DeployContext,
  { name, data, source }: LocalSecret,
): Promise<number | undefined> {
  const { superseded } = await client.call("putValue", {
    params: { kind: "secret", name },
    body: { data, isStaged: true, dryRun: true },
    signal,
  });
  if (superseded === undefined) return undefined;
  const { version, deployedVersion } = superseded;
  // They are equal if the services were rolled back to the local value. Nothing is withheld then.
  if (version !== deployedVersion)
    note(
      `notice: the secret ${name} keeps version ${deployedVersion}, because ${source} holds the value of version ${version}, which was replaced. Get the new value; or, to go back to the old one, add --revert-secrets to up.\n`,
    );
  return deployedVersion;
}
