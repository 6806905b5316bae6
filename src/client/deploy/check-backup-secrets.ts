// The deploy step that checks the secrets of `x-backup` before anything is stored.

import { type DeployContext, DeployError } from "../../api/client/deploy-context.ts";
import { messageOf } from "../../lib/index.ts";
import { decodeText } from "../../lib/text.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";

/** `local` has the secrets of the file by name. Any other must exist in the cluster. */
export async function checkBackupSecrets(
  { client, signal }: DeployContext,
  specs: readonly ServiceSpec[],
  local: ReadonlyMap<string, Buffer>,
): Promise<void> {
  for (const [volume, { backup }] of specs.flatMap(({ volumes = {} }) => Object.entries(volumes))) {
    if (backup === undefined) continue;
    const content = local.get(backup.secret);
    if (content === undefined) {
      await client.call("getValue", { params: { kind: "secret", name: backup.secret }, signal });
      continue;
    }
    const { parseCredentials } = await import("../../features/backups/credentials.ts");
    try {
      parseCredentials(decodeText(content, "Its content"), backup.repository);
    } catch (error) {
      throw new DeployError(
        "usage",
        `Volume ${volume} cannot use the secret ${backup.secret}. ${messageOf(error)}`,
      );
    }
  }
}
